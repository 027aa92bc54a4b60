/** Version 0.12.0, which runs beside the current code, and ways to run its programs. */
import { join } from "node:path";
import { NO_HISTORY, PREVIOUS_RELEASE, releasedSource } from "../loadtest/tools/released.ts";
import { ENTRIES } from "../scripts/entries.ts";

/** The folder with its source, or `undefined` in a copy of the repository that has no history. */
export const PREVIOUS: string | undefined = releasedSource(PREVIOUS_RELEASE);
if (PREVIOUS === undefined) {
  console.warn(NO_HISTORY);
}

/** Imports one of its source files, such as `client/index.ts`. */
export const importPrevious = <Module>(file: string): Promise<Module> => import(join(`${PREVIOUS}`, file));

/** Returns the id of a rule that either release has parsed. */
export const readRuleId = (rule: { ruleId?: string; version?: string }): string =>
  (rule.ruleId ?? rule.version) as string;

/** Rewrites a program's imports of the package, so that they load the source files in the folder `source`. */
export const importFromSource = (source: string, code: string): string =>
  code.replace(/(?<=from )"onecount(?:\/([\w/-]+))?"/g, (_, entry = "index") =>
    JSON.stringify(join(source, ENTRIES[entry.replace("/", "-") as keyof typeof ENTRIES])),
  );
