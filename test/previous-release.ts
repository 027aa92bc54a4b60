/** Version 0.10.0, which runs beside the current code, and ways to run its programs and its CLI. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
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

/** Rewrites a program's imports of the package, so that they load the source files in the folder `source`. */
export const importFromSource = (source: string, code: string): string =>
  code.replace(/(?<=from )"onecount(?:\/([\w/-]+))?"/g, (_, entry = "index") =>
    JSON.stringify(join(source, ENTRIES[entry.replace("/", "-") as keyof typeof ENTRIES])),
  );

export interface ConvertedVariables {
  readonly RULES: object;
  readonly RULE_IDS: object;
}

/** Runs its `onecount convert` in a project with this program and this list in `RULES`. Returns the new variables. */
export function convertList(list: readonly object[], program: string): ConvertedVariables {
  const folder = mkdtempSync(join(tmpdir(), "onecount-convert-"));
  const config = join(folder, "wrangler.json");
  try {
    writeFileSync(join(folder, "index.ts"), program);
    writeFileSync(config, JSON.stringify({ name: "site", main: "index.ts", vars: { RULES: list } }, null, 2));
    execFileSync(process.execPath, [join(`${PREVIOUS}`, "cli/main.ts"), "convert"], { cwd: folder });
    return JSON.parse(readFileSync(config, "utf8")).vars;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
