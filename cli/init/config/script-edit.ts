/** Keeps the scripts in package.json from running the Worker without its limiter. */
import { dirname, join, relative, resolve, sep } from "node:path";
import type { ConfigFile } from "../../config/config-file.ts";
import { type FileChange, readTextIfExists } from "../../config/edit/files.ts";
import { editJson } from "../../config/edit/json-edit.ts";
import { readManifest } from "../../config/manifest.ts";
import { findScriptsFolder, listOwnCommands } from "../../config/scripts.ts";
import { readScopes } from "../../config/worker-config.ts";
import { listScriptMains } from "../../project/main-modules.ts";
import { refuse } from "../refusal.ts";

/** Refuses if a script deploys a module that has no limiter, and that `init` does not edit. */
export function rejectUnlimitedScripts(source: ConfigFile): void {
  const toPath = (main: unknown): string => resolve(dirname(source.file), String(main));
  const configured = readScopes(source.config).map(({ main }) => toPath(main));
  for (const { command, main, hasLimiter } of listScriptMains(source)) {
    if (command.action === "deploy" && hasLimiter === false && !configured.includes(toPath(main))) {
      refuse(
        `\`npm run ${command.script}\` deploys ${main} instead of the "main" of ${source.file}, so it would have no limiter`,
        'Remove the module from that script, make sure that "main" names the module to deploy, and run init again.',
      );
    }
  }
}

/** @param wrappers the new main module for each old one, as absolute paths */
export function planScripts(config: string, wrappers: ReadonlyMap<string, string>): readonly FileChange[] {
  const folder = findScriptsFolder(config);
  const file = relative("", join(folder, "package.json"));
  const before = readTextIfExists(file) ?? "";
  const scripts = { ...readManifest(folder).scripts };
  let after = before;
  // Editing from the end keeps the offsets of a script's earlier commands valid.
  for (const { script, cwd, main } of [...listOwnCommands(config)].reverse()) {
    const wrapper = main && wrappers.get(main.path);
    if (main === undefined || wrapper === undefined) {
      continue;
    }
    const text = String(scripts[script]);
    const path = relative(cwd, wrapper).split(sep).join("/");
    scripts[script] = text.slice(0, main.start) + path + text.slice(main.start + main.text.length);
    after =
      editJson(after, { at: ["scripts", script], value: scripts[script] }) ??
      refuse(
        `${file} cannot be edited`,
        `Remove ${main.text} from the script "${script}", and run init again.`,
      );
  }
  return after === before ? [] : [{ file, before, after }];
}
