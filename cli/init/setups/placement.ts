/** Decides whether the limiter can go into a project's Worker, must run in front of it, or cannot be added. */

import { dirname, join } from "node:path";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import { VARIABLE_TABLE } from "../../../shared/rules/variables/variable-table.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { findFramework, findNuxtTarget } from "../../config/full-stack.ts";
import { isFile, readManifest } from "../../config/manifest.ts";
import { GENERATED_PATH, listConfigsBelow } from "../../config/project-files.ts";
import { getTool } from "../../config/tool.ts";
import { usesVitePlugin, VITE_PLUGIN } from "../../config/vite.ts";
import { type Config, readScopes } from "../../config/worker-config.ts";
import { findCfConfig, isCfConfig } from "../../config/wrangler-files.ts";
import { listWranglerCopies, MIN_WRANGLER } from "../../config/wrangler-version.ts";
import { type CodeAnalysis, listApplicationModules } from "../../source/analysis.ts";
import { recognizeHandler } from "../../source/default-export.ts";
import { isBuildOutput } from "../../source/own-bundle.ts";
import { listMainModules } from "../code/entries.ts";
import { formatWorkerList } from "../locate.ts";
import { INIT_COMMAND, PROXY_ADVICE, refuse } from "../refusal.ts";
import { queryGit } from "../secrets/local-secret.ts";
import { hasAstroEntry } from "./new-project.ts";

/** Refuses if a tool of the project would run the Worker on a runtime that is too old for the limiter. */
export function requireWrangler(folder: string): void {
  const old = listWranglerCopies(folder).find(({ isTooOld }) => isTooOld);
  if (old === undefined) {
    return;
  }
  const owner = old.package === "wrangler" ? "this project" : old.package;
  // Version 2 of the Vite plugin reads only the configuration of cf.
  const version = old.package === VITE_PLUGIN && findCfConfig(folder) === undefined ? "1" : "latest";
  refuse(
    `Onecount needs Wrangler ${MIN_WRANGLER} or later, and ${owner} uses ${old.version}`,
    `Upgrade it, and run init again:\n\n  npm install --save-dev ${old.package}@${version}`,
  );
}

const PAGES_COMMAND = /\bwrangler\s+pages\b|\bnext-on-pages\b/;

/** Refuses Pages projects, which cannot define Durable Objects. */
export function rejectPages(folder: string, config: Config = {}): void {
  const isNuxtPages = findNuxtTarget(folder) === "pages";
  const deploysPages =
    isNuxtPages ||
    Object.values(readManifest(folder).scripts).some((script) => PAGES_COMMAND.test(String(script)));
  if (
    config.pages_build_output_dir === undefined &&
    !(deploysPages && listMainModules(config).length === 0)
  ) {
    return;
  }
  const workers = listConfigsBelow(folder);
  const prepare =
    isNuxtPages && Object.keys(config).length > 0
      ? `  Set "pages_build_output_dir" to "dist" in Wrangler's configuration, and then run:`
      : "  npx wrangler pages download config PROJECT_NAME";
  refuse(
    "this is a Pages project, and Pages projects cannot define Durable Objects",
    [
      "Put the limiter in its own Worker, which the project calls through a service binding:",
      "",
      ...(config.pages_build_output_dir === undefined ? [prepare] : []),
      `  ${INIT_COMMAND} --service`,
      ...(workers.length === 0 ? [] : ["", formatWorkerList(workers)]),
    ].join("\n"),
  );
}

/** Refuses a Worker whose build already includes the limiter. A proxy would be a second one. */
export function rejectOwnBundle({ bundle }: CodeAnalysis): void {
  if (bundle !== undefined) {
    refuse(
      `${bundle} is the output of a build that already includes Onecount, and init cannot read its source`,
      'To add a rule, write it in your source or in RULES. To let init edit the source, name a configuration whose "main" is\nthe source with --config.',
    );
  }
}

const SOURCE_EXTENSION = /\.(?:[cm]?[jt]s|[jt]sx)$/;

/** Returns why the Worker's code must not be edited, as a clause, or `undefined` if it can be. */
export function findProxyReason(source: ConfigFile): string | undefined {
  const { file, config } = source;
  const folder = dirname(file);
  const mains = listMainModules(config).map(({ main }) => main);
  if (mains.length === 0) {
    return findReasonWithoutMain(file, config);
  }
  const foreign = mains.find((main) => /\.(?:py|rs|wasm)$/.test(main));
  if (foreign !== undefined) {
    return `${foreign} is not JavaScript`;
  }
  const generated = mains.find(
    (main) =>
      GENERATED_PATH.test(main) ||
      isBuildOutput(source, main) ||
      (SOURCE_EXTENSION.test(main) && config.build !== undefined && !isFile(join(folder, main))) ||
      (queryGit(folder, "check-ignore", "--quiet", "--", main) === true && !isInIgnoredFolder(file)),
  );
  if (generated !== undefined) {
    return `${generated} is generated`;
  }
  // The Vite plugin bundles the Worker itself.
  const skipsBundling = readScopes(config).some(({ isBundled }) => !isBundled) && !usesVitePlugin(folder);
  const hasRequests = (): boolean =>
    mains.every((main) => recognizeHandler(join(folder, main), folder) !== "no-fetch");
  return skipsBundling && hasRequests()
    ? `with ${getTool(file).setting("no_bundle")} the Worker cannot import packages`
    : undefined;
}

/** A whole project may be ignored by a repository around it. That says nothing about its main module. */
const isInIgnoredFolder = (file: string): boolean =>
  queryGit(dirname(file), "check-ignore", "--quiet", "--", "package.json") === true;

function findReasonWithoutMain(file: string, config: Config): string | undefined {
  if (hasAstroEntry(dirname(file))) {
    return undefined;
  }
  const framework = findFramework(readManifest(dirname(file)).packages);
  if (framework !== undefined) {
    return `${framework} generates the main module`;
  }
  if (isCfConfig(file) && usesVitePlugin(dirname(file))) {
    return undefined;
  }
  if (isTable(config.assets) && (config.assets.directory !== undefined || usesVitePlugin(dirname(file)))) {
    return undefined;
  }
  return refuse(
    `${file} has neither "main" nor static assets, so init cannot find the Worker's code`,
    `If you name the main module on Wrangler's command line, set it as "main" instead, and run init again.\n\n${PROXY_ADVICE}`,
  );
}

/** Refuses if Wrangler could not deploy one more class with this configuration. */
export function requireDeclaredClasses({ file, config }: ConfigFile): void {
  for (const { declared, objects } of readScopes(config)) {
    if (declared.by.length > 1) {
      refuse(
        `${file} has both "migrations" and "exports", which Wrangler rejects`,
        'Declare all classes in "exports", remove "migrations", and run init again.',
      );
    }
    const undeclared = objects.find(
      ({ className, scriptName }) =>
        scriptName === undefined && className !== "KeyOwner" && className !== "RegionHub",
    );
    if (declared.by.length === 0 && undeclared !== undefined) {
      refuse(
        `${file} binds the class ${undeclared.className}, but has neither "migrations" nor "exports"`,
        "A new declaration could conflict with the one that is deployed. Add the deployed migrations to the file,\nand run init again.",
      );
    }
  }
}

/** Variables that only an optional part of the limiter reads, or that mean the same to an application. */
const HARMLESS_VARIABLE =
  /^(?:ORIGIN|ASSETS|ANALYTICS|ADMIN_TOKEN|VIEW_TOKEN|API_PREFIX|KEY_SECRET|CORS_ORIGINS|TRUSTED_PROXIES|ONECOUNT_ALLOW)$/;
const LIMITER_VARIABLES = Object.keys(VARIABLE_TABLE).filter((name) => !HARMLESS_VARIABLE.test(name));
/** These clash even if the configuration does not set them, because the application may have them as secrets. */
const RESERVED_VARIABLES: readonly string[] = ["RULES", "RULE_IDS", "HEADERS", "KEY_OWNER"];

/** Whether the Worker's code reads a variable of this name. */
export const readsVariable = (code: CodeAnalysis, name: string): boolean =>
  listApplicationModules(code).some(({ text }) => new RegExp(`\\benv\\??\\.${name}\\b`).test(text));

/** Refuses if a Worker that does not use Onecount yet has its own variable under a name that Onecount uses. */
export function rejectNameClashes({ file, config }: ConfigFile, code: CodeAnalysis): void {
  if (code.usesPackage === true) {
    return;
  }
  const scopes = readScopes(config);
  const isPrepared = scopes.some(({ vars }) => vars.RULES !== undefined);
  const isSet = (name: string): boolean =>
    scopes.some(({ vars, bindings }) => name in vars || bindings.some((binding) => binding.name === name));
  const clash = LIMITER_VARIABLES.find(
    (name) =>
      (RESERVED_VARIABLES.includes(name) || isSet(name)) &&
      (readsVariable(code, name) || (!isPrepared && /^(?:DEBUG_HEADERS|SERVER_TIMING)$/.test(name))),
  );
  if (clash === undefined) {
    return;
  }
  refuse(
    `the Worker of ${file} has its own variable ${clash}, and Onecount reads a variable of that name`,
    `Rename yours, and run init again.\n\n${PROXY_ADVICE}`,
  );
}
