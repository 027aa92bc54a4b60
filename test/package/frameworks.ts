/**
 * `npm run frameworks`: creates projects with each framework's generator, runs `onecount init`, and checks for a 429.
 *
 * It installs the newest packages that each project allows, so it needs a registry. `npm test` does not run it.
 */
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fail, getErrorMessage, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { quote } from "../../shared/quote.ts";
import { copyTemplates, LOGIN_PROJECTS, type LoginProject, testLogin } from "./framework-logins.ts";
import type { Generator } from "./framework-scaffolds.ts";
import { pasteEdits, runShell, tryCommands } from "./init-output.ts";
import { ROOT, replaceInFile, run } from "./tools.ts";
import { testViteDashboard } from "./vite-dashboard.ts";

interface Project {
  readonly generator?: Generator | undefined;
  /** Whether the project has its own `node_modules`, for example because its generator installs the packages. */
  readonly isInstalled?: true;
  /** Set if the project tests the manual's login recipe. */
  readonly login?: LoginProject;
  /** The flags of `init`. */
  readonly flags?: string;
  /** The folder in `templates/`, if it has another name than the project. */
  readonly template?: string;
  /** Further steps of the manual, which follow the first 429. */
  readonly nextSteps?: (folder: string) => Promise<void>;
  /** Commands that must succeed after the limiter is added. */
  readonly checks: readonly string[];
}

const WRANGLER = "npx --no-install wrangler";
const TYPES = `${WRANGLER} types && npx --no-install tsc --noEmit`;
const BUILD = `npm run build && ${WRANGLER} deploy --dry-run`;

/** Projects without a generator are copied from `templates/`, because their generators need more than a package registry. */
const PROJECTS: Readonly<Record<string, Project>> = {
  plain: {
    generator: {
      packageSpec: "create-cloudflare@2.74.0",
      command:
        "create-cloudflare plain --type hello-world --lang ts --no-deploy --no-git --no-auto-update --no-agents",
    },
    isInstalled: true,
    checks: [TYPES, `${WRANGLER} deploy --dry-run`, "npm test -- --run"],
  },
  "tanstack-start": {
    generator: {
      packageSpec: "@tanstack/cli@0.71.0",
      command:
        "tanstack create tanstack-start --deployment cloudflare --framework react --no-install --no-git --no-intent",
    },
    checks: [TYPES, BUILD],
  },
  "react-router": { checks: ["npm run typecheck", BUILD] },
  astro: { checks: [TYPES, BUILD] },
  "hono-vite": { checks: ["npm run cf-typegen && npx --no-install tsc --noEmit", BUILD] },
  "vite-spa": {
    nextSteps: testViteDashboard,
    checks: ["npm run cf-typegen && npx --no-install tsc --noEmit", BUILD],
  },
  "vite-client": {
    template: "vite-spa",
    flags: "--service",
    checks: [
      "npm run cf-typegen && npx --no-install tsc --noEmit",
      BUILD,
      `${WRANGLER} deploy --dry-run -c limiter/wrangler.jsonc`,
    ],
  },
  "vite-service": {
    template: "vite-spa",
    flags: "--service --dashboard",
    checks: [
      "npm run cf-typegen && npx --no-install tsc --noEmit",
      BUILD,
      `${WRANGLER} deploy --dry-run -c limiter/wrangler.jsonc`,
    ],
  },
  ...Object.fromEntries(
    Object.entries(LOGIN_PROJECTS).map(([name, login]) => [
      name,
      { login, generator: login.scaffold?.generator, isInstalled: true, checks: [] },
    ]),
  ),
};

type Outcome = "passed" | "failed" | "skipped";

/** Runs a command that depends on third-party packages. Its error skips the project. A timeout says nothing about them, and fails it. */
async function runOrSkip(what: string, cwd: string, line: string): Promise<Outcome> {
  const { code, stdout, stderr, isKilled } = await run(cwd, "sh", "-ec", line);
  if (code === 0) {
    return "passed";
  }
  const summary = isKilled
    ? `FAILED: ${what} (timed out)`
    : `SKIPPED: ${what} (its packages are unavailable)`;
  console.log(`${summary}\n${line}\n${stdout}${stderr}`);
  return isKilled ? "failed" : "skipped";
}

/** Creates a project in a folder. */
async function generateProject(
  folder: string,
  name: string,
  { generator, template, login }: Project,
): Promise<Outcome> {
  const outcome = generator === undefined ? "passed" : await runGenerator(folder, name, generator);
  if (login !== undefined) {
    copyTemplates(join(folder, name), login.templates);
  } else if (generator === undefined) {
    copyTemplates(join(folder, name), [template ?? name]);
    if (template !== undefined) {
      replaceInFile(join(folder, name, "package.json"), template, name);
    }
  }
  return outcome;
}

async function runGenerator(
  folder: string,
  name: string,
  { packageSpec, command, fallback }: Generator,
): Promise<Outcome> {
  const tools = mkdtempSync(join(dirname(folder), "generator-"));
  const installed = await runOrSkip(
    name,
    tools,
    `npm install --prefix ${tools} --ignore-scripts ${packageSpec}`,
  );
  if (installed !== "passed") {
    return installed;
  }
  const what =
    fallback === undefined
      ? name
      : `the generator of ${name}, which starts from templates/${fallback} instead`;
  const outcome = await runOrSkip(what, folder, `${tools}/node_modules/.bin/${command}`);
  if (outcome !== "skipped" || fallback === undefined) {
    return outcome;
  }
  copyTemplates(join(folder, name), [fallback]);
  return "passed";
}

/** Runs `onecount init`, follows its instructions, and prints the time to the first 429. */
async function testInit(
  created: string,
  name: string,
  { flags = "", nextSteps, checks }: Project,
): Promise<void> {
  const startedAt = performance.now();
  const output = await runShell(created, `npx --no-install onecount init ${flags}`);
  if (flags !== "") {
    pasteEdits(created, output);
  }
  // Otherwise Vite creates this folder, which makes a running `wrangler dev` restart.
  mkdirSync(join(created, "node_modules"), { recursive: true });
  await tryCommands(created, output);
  const seconds = ((performance.now() - startedAt) / 1_000).toFixed(1);
  console.log(`${name}: ${seconds} s to the first 429`);
  await nextSteps?.(created);
  for (const line of checks) {
    await runShell(created, line);
  }
}

/** Copies a project, and links its installed packages into the copy. */
function copyProject(folder: string, name: string): string {
  const copy = join(`${folder}-before`, name);
  const isSource = (path: string): boolean => basename(path) !== "node_modules";
  cpSync(join(folder, name), copy, { recursive: true, filter: isSource });
  for (const packages of ["node_modules", join(name, "node_modules")]) {
    const link = join(`${folder}-before`, packages);
    if (existsSync(join(folder, packages)) && !existsSync(link)) {
      symlinkSync(join(folder, packages), link);
    }
  }
  return copy;
}

/** Adds the limiter to a project and tests it. Skips the project if it also fails without the limiter. */
async function testProject(folder: string, name: string, project: Project): Promise<Outcome> {
  const before = copyProject(folder, name);
  try {
    if (project.login === undefined) {
      await testInit(join(folder, name), name, project);
    } else {
      await testLogin(join(folder, name), name, project.login);
    }
    return "passed";
  } catch (error) {
    try {
      for (const line of project.checks) {
        await runShell(before, line);
      }
    } catch (baselineError) {
      console.log(`SKIPPED: ${name} (it fails without the limiter, too): ${getErrorMessage(baselineError)}`);
      return "skipped";
    }
    console.error(`FAILED: ${name}: ${getErrorMessage(error)}`);
    return "failed";
  }
}

type NamedProject = readonly [name: string, project: Project];

/** Creates, installs and tests projects in a folder: either one with its own `node_modules`, or several that share it. */
async function testProjects(
  folder: string,
  projects: readonly NamedProject[],
  tarball: string,
): Promise<Outcome[]> {
  mkdirSync(folder);
  const created: NamedProject[] = [];
  const outcomes: Outcome[] = [];
  for (const [name, project] of projects) {
    const outcome = await generateProject(folder, name, project);
    if (outcome === "passed") {
      created.push([name, project]);
    } else {
      outcomes.push(outcome);
    }
  }
  const [first] = created;
  if (first === undefined) {
    return outcomes;
  }
  const [name, { isInstalled, login }] = first;
  let installFolder = join(folder, name);
  let install = `npm install --no-audit --no-fund ${tarball} ${login?.scaffold?.packages ?? ""}`;
  if (!isInstalled) {
    // As npm workspaces, the projects share their dependencies.
    writeFileSync(join(folder, "package.json"), JSON.stringify({ private: true, workspaces: ["*"] }));
    installFolder = folder;
    install += " --workspaces";
  }
  const installed = await runOrSkip(created.map(([name]) => name).join(", "), installFolder, install);
  if (installed !== "passed") {
    return [...outcomes, ...created.map(() => installed)];
  }
  // Each test spends much of its time waiting, so two run concurrently.
  const testRemaining = async (): Promise<void> => {
    for (let next = created.shift(); next !== undefined; next = created.shift()) {
      outcomes.push(await testProject(folder, ...next));
    }
  };
  await Promise.all([testRemaining(), testRemaining()]);
  return outcomes;
}

async function pack(folder: string): Promise<string> {
  const output = await runShell(ROOT, `npm pack --silent --pack-destination ${folder}`);
  return join(folder, output.trim().split("\n").at(-1) ?? "");
}

const HELP = `npm run frameworks -- [PROJECT...]

Adds the limiter to a new project of each framework, or only to the named projects, and tests it. It needs a package registry.
A named project that has to be skipped is an error.
`;

// The commands have their own process groups, which get no Ctrl-C. They end when this process exits in the usual way.
for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, () => process.exit(1));
}

await runCli(async () => {
  const names = Object.keys(PROJECTS);
  const { positionals } = parseOptions({}, HELP, names.length);
  const unknown = positionals.find((name) => !names.includes(name));
  if (unknown !== undefined) {
    fail(`unknown project ${quote(unknown)}; expected one of ${names.join(", ")}`);
  }
  const folder = mkdtempSync(join(tmpdir(), "onecount-frameworks-"));
  try {
    const tarball = process.env.TEST_TARBALL ?? (await pack(folder));
    const all = Object.entries(PROJECTS).filter(
      ([name]) => positionals.length === 0 || positionals.includes(name),
    );
    const standalone = all.filter(([, { isInstalled }]) => isInstalled);
    const others = all.filter(([, { isInstalled }]) => !isInstalled);
    const testStandalone = async (): Promise<Outcome[]> => {
      const outcomes: Outcome[] = [];
      for (const one of standalone) {
        outcomes.push(...(await testProjects(join(folder, `alone-${one[0]}`), [one], tarball)));
      }
      return outcomes;
    };
    const runs = [testStandalone(), testProjects(join(folder, "together"), others, tarball)];
    const outcomes = (await Promise.all(runs)).flat();
    const count = (of: Outcome): number => outcomes.filter((outcome) => outcome === of).length;
    console.log(`${count("passed")} passed, ${count("failed")} failed, ${count("skipped")} skipped`);
    return count("failed") > 0 || (positionals.length > 0 && count("skipped") > 0) ? 1 : 0;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
