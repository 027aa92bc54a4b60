/** Finds the main modules that a Worker runs. A module on Wrangler's command line overrides the configuration's. */

import { dirname, relative, resolve, sep } from "node:path";
import type { ConfigFile } from "../config/config-file.ts";
import { findWrapper } from "../config/full-stack.ts";
import { isFile } from "../config/manifest.ts";
import { GENERATED_PATH } from "../config/project-files.ts";
import { listOwnCommands, type ScriptCommand } from "../config/scripts.ts";
import { readScopes, type Scope } from "../config/worker-config.ts";
import { analyzeCode, getModules } from "../source/analysis.ts";

export interface ScriptMain {
  readonly command: ScriptCommand;
  readonly scope: Scope;
  /** Relative to the configuration, like `main`. */
  readonly main: string;
  /** `undefined` for a build's output. */
  readonly hasLimiter: boolean | undefined;
}

/** Returns `undefined` if the module is not the project's own source. */
export function usesLimiter(
  source: ConfigFile,
  { limiterService }: Scope,
  main: unknown,
): boolean | undefined {
  if (typeof main !== "string") {
    return undefined;
  }
  const module = findWrapper(source, main) ?? main;
  if (GENERATED_PATH.test(module) || !isFile(resolve(dirname(source.file), module))) {
    return undefined;
  }
  const code = analyzeCode(source, main);
  return (
    (code.usesPackage === true && code.uncalled === undefined) ||
    (limiterService !== undefined &&
      getModules(code).some((module) => module.code.includes(limiterService.binding)))
  );
}

/** Lists the modules that scripts run in place of the application's `main`. */
export function listScriptMains(source: ConfigFile): readonly ScriptMain[] {
  const folder = dirname(source.file);
  const scopes = readScopes(source.config);
  return listOwnCommands(source.file).flatMap((command) => {
    const { script, action, workerName, main: { path } = {} } = command;
    const scope = scopes.find(({ env }) => env === command.env) ?? (scopes[0] as Scope);
    if (path === undefined || action === "dry-run" || path === resolve(folder, String(scope.main))) {
      return [];
    }
    // Other scripts may use the configuration for a tool, or for another Worker.
    const runsApplication =
      ["deploy", "dev", "start"].includes(script) ||
      (action === "deploy" && (workerName ?? scope.workerName) === scope.workerName) ||
      analyzeCode(source, scope.main).modules?.includes(path) === true;
    const main = relative(folder, path).split(sep).join("/");
    return runsApplication ? [{ command, scope, main, hasLimiter: usesLimiter(source, scope, main) }] : [];
  });
}

/** Lists the main modules whose rules a deployment may run. `findDeployDoubts` reports the scripts' other modules. */
export function listMains(source: ConfigFile, { env, main }: Scope): readonly unknown[] {
  const named = listScriptMains(source)
    .filter(({ scope, hasLimiter }) => scope.env === env && hasLimiter === true)
    .map((each) => each.main);
  return main === undefined && named.length > 0 ? named : [main, ...named];
}
