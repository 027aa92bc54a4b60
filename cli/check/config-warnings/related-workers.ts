import { basename, dirname, resolve } from "node:path";
import { quote } from "../../../shared/quote.ts";
import { type ConfigFile, readConfigFile } from "../../config/config-file.ts";
import { OBJECTS_FOLDER, PROXY_FOLDER } from "../../config/project-files.ts";
import { getTool } from "../../config/tool.ts";
import { DEV_ONLY_SINCE, VITE_PLUGIN } from "../../config/vite.ts";
import { readScopes, type Scope } from "../../config/worker-config.ts";
import { BUILD_NAME_VARIABLE, formatGuardCommand, isWorkerName } from "../../config/workers-builds.ts";
import { findObjectsConfig, getObjectsWorker, getOrigin, readNeighbors } from "../../project/workers.ts";
import { findAuxiliaryBuild } from "../../source/vite-plugin.ts";
import type { Check, Findings } from "../context/check-types.ts";
import type { Warning } from "../context/findings.ts";

/** Whether a Wrangler configuration in a subfolder of the application lacks the guard for Workers Builds. */
export const isUnguarded = (site: ConfigFile, { file, format, config }: ConfigFile): boolean =>
  format !== "cf" &&
  resolve(dirname(file), "..") === resolve(dirname(site.file)) &&
  isWorkerName(config.name) &&
  !String(Object(config.build).command).includes(BUILD_NAME_VARIABLE);

/** @param limiter the Worker that has the application's rules, which may be the application itself */
function getUnguardedNotes(site: ConfigFile, limiter: ConfigFile): readonly string[] {
  const objects = findObjectsConfig(limiter);
  const workers = [limiter, ...(objects === undefined ? [] : [readConfigFile(objects)])];
  const viteNotes = workers.flatMap(({ file }) => {
    const vite = file === site.file ? undefined : findAuxiliaryBuild(dirname(site.file), file);
    return vite === undefined
      ? []
      : `Vite's build of ${file} has no guard, so Workers Builds could upload it over the application. Add devOnly: true to its entry in ${vite}, which needs ${VITE_PLUGIN} ${DEV_ONLY_SINCE} or later`;
  });
  const configNotes = workers
    .filter((other) => isUnguarded(site, other))
    .map(({ file, config }) => {
      const advice = [PROXY_FOLDER, OBJECTS_FOLDER].includes(basename(dirname(file)))
        ? "run: npx --no-install onecount init"
        : `add this to its build.command: ${formatGuardCommand(String(config.name))}`;
      return `in Workers Builds, your application's build would upload ${file} over the application. To make such a build fail instead, ${advice}`;
    });
  return [...configNotes, ...viteNotes];
}

/** The paths of the warnings are relative to the top level of the configuration. */
function checkRelatedWorkers(source: ConfigFile, scopes: readonly Scope[]): Findings {
  const linked = scopes.filter((scope) => (getOrigin(scope) ?? getObjectsWorker(scope)) !== undefined);
  const neighbors = linked.length === 0 ? [] : readNeighbors(source.file);
  const warnings: Warning[] = [];
  const notes: string[] = [];
  for (const scope of linked) {
    const warn = (text: string): number =>
      warnings.push({ kind: "unlimited", rule: "RULES", field: "", text, at: scope.at });
    for (const { file, config } of neighbors) {
      for (const other of readScopes(config)) {
        const { workerName, isPreview, routes, hasWorkersDev, enablesPreviewUrls, declared, vars } = other;
        if (isPreview || workerName === undefined) {
          continue;
        }
        if (workerName === getOrigin(scope)) {
          if (routes.length > 0 && scope.routes.length === 0) {
            warn(
              `${quote(workerName)} has routes (${routes.join(", ")}) and the limiter in front of it has none, so those requests are not limited. Add routes for the paths that you want to limit`,
            );
          } else if (!scope.hasWorkersDev && scope.routes.length === 0) {
            warn(
              `the limiter in front of ${quote(workerName)} has no routes and no workers.dev URL, so no request reaches it. Add routes`,
            );
          }
          if (hasWorkersDev) {
            notes.push(
              `clients can bypass the limiter at the workers.dev URL of ${quote(workerName)}. Set ${getTool(file).setting("workers_dev")} to false in ${file}`,
            );
          }
          // A Worker with a Durable Object class has no Version URLs.
          if (enablesPreviewUrls && declared.classes.size === 0) {
            notes.push(
              `clients can bypass the limiter at the Version URLs of ${quote(workerName)}. Set ${getTool(file).setting("preview_urls")} to false in ${file}`,
            );
          }
        }
        if (workerName !== getObjectsWorker(scope)) {
          continue;
        }
        if (!declared.classes.has("KeyOwner")) {
          warn(
            `KEY_OWNER refers to the Worker ${quote(workerName)}, but ${file} does not declare the class KeyOwner`,
          );
        }
        if (vars.JURISDICTION !== scope.vars.JURISDICTION) {
          warn(`JURISDICTION must have the same value in ${file}, which has the Durable Objects`);
        }
      }
    }
  }
  return { warnings, notes };
}

export const relatedWorkerCheck: Check = {
  codes: {},
  run: ({ source, checked }) => checkRelatedWorkers(source, checked),
};

export const buildGuardCheck: Check = {
  codes: {},
  run: ({ source, project }) => ({
    notes: project === undefined ? [] : getUnguardedNotes(project.site, source),
  }),
};
