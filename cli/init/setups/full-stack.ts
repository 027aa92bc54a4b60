/** Plans the limiter inside the Worker that Next.js, SvelteKit or Nuxt builds. */
import { existsSync } from "node:fs";
import { basename, dirname, join, posix, relative, resolve, sep } from "node:path";
import type { ConfigFile } from "../../config/config-file.ts";
import { type ConfigChange, getValueAt } from "../../config/edit/config-change.ts";
import { type FileChange, readTextIfExists } from "../../config/edit/files.ts";
import {
  type Framework,
  findGenerator,
  findImplicitMain,
  hasWrapCommand,
  PRESET_PLUGINS,
  SITE_ENTRY,
  WRAP_FILE,
  WRAPPER,
} from "../../config/full-stack.ts";
import { readManifest } from "../../config/manifest.ts";
import { checksTypes } from "../../config/scripts.ts";
import { quotePath } from "../../config/tool.ts";
import { readScopes } from "../../config/worker-config.ts";
import { analyzeCode } from "../../source/analysis.ts";
import { choosePackageEntry, type EntryPlan, listClasses, listMainModules } from "../code/entries.ts";
import { LEAN_ENTRY, type PackageUse } from "../code/new-entry.ts";
import { planScripts, rejectUnlimitedScripts } from "../config/script-edit.ts";
import { PROXY_ADVICE, refuse } from "../refusal.ts";

/** Returns the framework whose output all environments deploy, if Wrangler can bundle a wrapper around it. */
export function findWrappableFramework({ file, format, config }: ConfigFile): Framework | undefined {
  const [first, other] = listMainModules(config);
  const isSuitable = readScopes(config).every(
    ({ isBundled, limiterService }) => isBundled && limiterService === undefined,
  );
  return format !== "cf" && other === undefined && isSuitable
    ? findGenerator(dirname(file), first?.main ?? findImplicitMain(dirname(file)))
    : undefined;
}

export function planFullStack(
  source: ConfigFile,
  framework: Framework,
  hasSeparateObjects: boolean,
): EntryPlan {
  const { file, config } = source;
  const folder = dirname(file);
  const { output, movedOutput } = framework;
  rejectUnlimitedScripts(source);
  const modules = planModules(source, framework, {
    classes: listClasses(config, hasSeparateObjects),
    from: choosePackageEntry(config, { files: [] }),
  });
  if (movedOutput === undefined) {
    const wrappers = new Map([[resolve(folder, output), resolve(folder, WRAPPER)]]);
    return {
      ...modules,
      changes: [...modules.changes, ...planScripts(file, wrappers)],
      config: listMainModules(config).flatMap(({ places }) => places.map((at) => ({ at, value: WRAPPER }))),
    };
  }
  const commands = planBuildCommands(source, framework);
  const reason = `Wrangler runs ${WRAP_FILE} before it starts or deploys the Worker, because ${framework.name} cannot use ${WRAPPER} as "main".`;
  return {
    changes: [...modules.changes, ...planWrapFile(folder, framework, movedOutput)],
    config: [...(listMainModules(config).length === 0 ? [{ at: ["main"], value: output }] : []), ...commands],
    reasons: [...modules.reasons, ...(commands.length === 0 ? [] : [reason])],
  };
}

const createFile = (file: string, after: string): FileChange => ({ file, before: undefined, after });

const refuseTakenName = (name: string): never =>
  refuse(
    `init needs to create ${name}, but the project already uses that name`,
    `Rename yours, and run init again.\n\n${PROXY_ADVICE}`,
  );

/** Plans the module that creates the limiter, and the wrapper that imports it. */
function planModules(
  source: ConfigFile,
  { name, output, movedOutput: site = output, sharedFolder }: Framework,
  use: PackageUse,
): { readonly changes: readonly FileChange[]; readonly reasons: readonly string[] } {
  const folder = dirname(source.file);
  const exists = (path: string): boolean => existsSync(join(folder, path));
  if (exists(WRAPPER)) {
    const { usesPackage, uncalled, wrapsBuild } = analyzeCode(source, WRAPPER);
    const importsSite = wrapsBuild && readTextIfExists(join(folder, WRAPPER))?.includes(site);
    return importsSite && usesPackage && uncalled === undefined
      ? { changes: [], reasons: [] }
      : refuseTakenName(WRAPPER);
  }
  // An import without an extension could resolve to the new module.
  if (exists("worker.ts")) {
    refuseTakenName(`${WRAPPER} beside worker.ts`);
  }
  const root = name === "Next.js" && ["src/app", "src/pages"].some(exists) ? "src" : "";
  const stems = ["limiter", "onecount"].map((stem) => posix.join(root, sharedFolder, stem));
  const stem =
    stems.find((each) => !["", ".ts", ".tsx", ".js", ".mjs"].some((ending) => exists(each + ending))) ??
    refuseTakenName(stems.join(" or "));
  const limiter = `${stem}.${exists("tsconfig.json") ? "ts" : "js"}`;
  return {
    changes: [
      createFile(join(folder, limiter), renderLimiterModule(use)),
      createFile(join(folder, WRAPPER), renderTypesDirective(folder) + renderWrapper(limiter, site, use)),
    ],
    reasons: [
      `${WRAPPER} wraps the Worker that ${name} builds. Your routes can import the limiter from ${limiter}.`,
    ],
  };
}

function renderLimiterModule({ from }: PackageUse): string {
  const plugins = from === LEAN_ENTRY ? [] : PRESET_PLUGINS;
  return `// Wrangler also bundles this module for ${WRAPPER}, so it cannot import your framework's own modules.
import { ${["createLimiter", ...plugins].sort().join(", ")} } from ${JSON.stringify(SITE_ENTRY)};

export const limiter = createLimiter(${plugins.length === 0 ? "" : `{ plugins: [${plugins.join(", ")}] }`});
`;
}

/** Linters object to the directive, so only a project that may check the types of JavaScript files gets it. */
function renderTypesDirective(folder: string): string {
  const mayCheck = (name: string): boolean =>
    /"checkJs"\s*:\s*true|"extends"/.test(readTextIfExists(join(folder, name)) ?? "");
  const directive = "// @ts-nocheck: The build creates the site's module.\n";
  // Naming the rule would be an error in a project without typescript-eslint.
  if (mayCheck("tsconfig.json")) {
    return `// eslint-disable-next-line\n${directive}`;
  }
  return mayCheck("jsconfig.json") ? directive : "";
}

/** A comment between blank lines keeps Biome from sorting the imports. */
const renderWrapper = (limiter: string, site: string, { classes, from }: PackageUse): string =>
  `import { limiter } from "./${limiter}";

// The limiter is imported first, because the site may use it while it loads.

import site from "./${site}";

${classes.length === 0 ? "" : `export { ${classes.join(", ")} } from "${from}";\n`}export * from "./${site}";

export default limiter.protect(site);
`;

function planWrapFile(
  folder: string,
  { output, lastOutput }: Framework,
  movedOutput: string,
): readonly FileChange[] {
  const file = join(folder, WRAP_FILE);
  const existing = readTextIfExists(file);
  if (existing !== undefined) {
    return existing.includes(movedOutput) ? [] : refuseTakenName(WRAP_FILE);
  }
  const wrapper = posix.relative(posix.dirname(output), WRAPPER);
  const last = lastOutput === undefined ? "" : `const last = new URL("${lastOutput}", import.meta.url);\n`;
  const orUnfinished = lastOutput === undefined ? "" : " || !fs.existsSync(last)";
  const text = `// Puts ${WRAPPER}, which applies the rate limits, in front of the build's output. Wrangler runs this script.
import fs from "node:fs";
import { argv, env } from "node:process";
import { setTimeout } from "node:timers/promises";

const main = new URL("${output}", import.meta.url);
const site = new URL("${movedOutput}", import.meta.url);
${last}const wrapper = \`export * from "${wrapper}";\\nexport { default } from "${wrapper}";\\n\`;

// A new build deletes the main module. \`wrangler dev\` then stops watching it, until its configuration is touched.
const isDev = env.WRANGLER_COMMAND === "dev";
const config = isDev && argv[1] && new URL(argv[1], import.meta.url);
if (config && !fs.existsSync(main)) {
  console.warn("Waiting for a build of the site");
  while (!fs.existsSync(main)${orUnfinished}) await setTimeout(500);
}

// \`wrangler types\` runs this script before the first build. Other commands report a missing main module.
if (fs.existsSync(main) && !fs.readFileSync(main, "utf8").includes(wrapper)) {
  fs.mkdirSync(new URL(".", site), { recursive: true });
  fs.renameSync(main, site);
  fs.writeFileSync(main, wrapper);
  const now = new Date();
  if (config && fs.existsSync(config)) fs.utimesSync(config, now, now);
}
`;
  return [createFile(file, text)];
}

/** Returns the outermost of the folder's repository and its workspace. Without either, returns the package around it. */
function findMonorepo(folder: string): string | undefined {
  const folders = [folder];
  for (let each = folder; dirname(each) !== each; each = dirname(each)) {
    folders.push(dirname(each));
  }

  const repository = folders.findIndex((each) => existsSync(join(each, ".git")));
  const workspace = folders.findIndex(
    (each) => readManifest(each).hasWorkspaces || existsSync(join(each, "pnpm-workspace.yaml")),
  );
  const parentPackage = folders.slice(1).find((each) => existsSync(join(each, "package.json")));
  return folders[Math.max(repository, workspace)] ?? parentPackage;
}

/** Returns the site's folder within its monorepo, or else within the current folder. */
const getSitePath = (folder: string): string =>
  relative(findMonorepo(resolve(folder)) ?? "", folder)
    .split(sep)
    .join("/");

const SAFE_IN_SHELL = /^[\p{L}\p{N} @+._/-]*$/u;

/**
 * Wrangler runs the command in its own working folder, and does not tell it where the configuration is. So the command
 * searches upwards: `module.paths` has a `node_modules` for that folder and for each parent. In a monorepo, it looks
 * for the site's folder first.
 */
function renderWrapCommand(folder: string): string {
  const site = getSitePath(folder);
  const script =
    site !== "" && SAFE_IN_SHELL.test(site)
      ? `'./${WRAP_FILE}', { paths: ['../${site}', '..'].flatMap((to) => module.paths.map((from) => path.join(from, to))) }`
      : `'../${WRAP_FILE}', { paths: module.paths }`;
  return `node -e "import(url.pathToFileURL(require.resolve(${script})))"`;
}

/** A step in the script `build` would be skipped by `vite build`. Wrangler's build command runs in every deploy. */
function planBuildCommands({ file, config }: ConfigFile, framework: Framework): readonly ConfigChange[] {
  const command = renderWrapCommand(dirname(file));
  return readScopes(config)
    .filter((scope) => !hasWrapCommand(scope))
    .flatMap(({ buildCommand }): readonly ConfigChange[] => {
      const at = buildCommand.at.map(String);
      const cwdAt = [...at.slice(0, -1), "cwd"];
      const watchAt = [...at.slice(0, -1), "watch_dir"];
      if (resolve(String(getValueAt(config, cwdAt) ?? ".")) !== resolve(".")) {
        refuse(
          `with ${cwdAt.join(".")}, Wrangler's build command might not find ${WRAP_FILE}`,
          `Make the command work without that setting, and run init again.\n\n${PROXY_ADVICE}`,
        );
      }
      if (!buildCommand.value) {
        return [
          { at, value: `${command} ${quotePath(basename(file))}` },
          { at: watchAt, value: listWatchedPaths(framework, true) },
        ];
      }
      // The project's own command may write the output, so watching that would rebuild forever.
      const own = getValueAt(config, watchAt) ?? "src";
      const added = listWatchedPaths(framework, false).filter((path) => ![own].flat().includes(path));
      return [
        { at, value: `${buildCommand.value} && ${command}` },
        ...(Array.isArray(own)
          ? added.map((value) => ({ at: watchAt, value, isItem: true }))
          : [{ at: watchAt, value: [own, ...added] }]),
      ];
    });
}

/** With a build command, `wrangler dev` reloads only after a change in these paths, which are relative to the configuration. */
function listWatchedPaths(
  { output, sharedFolder, copiesConfig }: Framework,
  hasOutput: boolean,
): readonly string[] {
  const list = (built: string): readonly string[] => [...(hasOutput ? [built] : []), WRAPPER, sharedFolder];
  // A build deletes its copy of the configuration, and ends by naming the new one in .wrangler/deploy.
  const fromCopy = list(".wrangler/deploy").map((path) => posix.relative(posix.dirname(output), path));
  return [...list(output), ...(copiesConfig ? fromCopy : [])];
}

/** Returns what the project's own tools need or print after the changes. */
export function getFullStackNotes(
  { file, config }: ConfigFile,
  { name, output, movedOutput }: Framework,
  hasSeparateObjects: boolean,
): readonly string[] {
  const folder = dirname(file);
  return [
    movedOutput !== undefined && checksTypes(folder) && existsSync(join(folder, output))
      ? `Delete ${output} before you generate the types. Otherwise they differ from those of a fresh checkout.`
      : [],
    movedOutput !== undefined && !SAFE_IN_SHELL.test(getSitePath(folder))
      ? `Run Wrangler in the site's folder, or pass that folder as --cwd. Otherwise it does not find ${WRAP_FILE}.`
      : [],
    hasSeparateObjects
      ? []
      : `The development server and the build of ${name} may warn that the class KeyOwner is not exported. That is harmless.`,
    "format" in readManifest(folder).scripts ? "To format the changed files, run: npm run format" : [],
    listMainModules(config).length === 0
      ? `${name} may warn that "main" is overridden. That is harmless.`
      : [],
  ].flat();
}
