/** Projects that had a list of rules still store their data under the ids that `onecount convert` has pinned. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { releasedSource } from "../loadtest/tools/released.ts";

/** Returns the source of version 0.10.0, the last one that reads a list, or `undefined` without Git history. */
export const getListRelease = (): string | undefined => releasedSource("cd78ee84");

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
    execFileSync(process.execPath, [join(`${getListRelease()}`, "cli/main.ts"), "convert"], { cwd: folder });
    return JSON.parse(readFileSync(config, "utf8")).vars;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
