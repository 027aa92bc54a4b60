/** Deliberate bugs in the product. Each is packed like a release, and the checker has to find it from the outside. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { cp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Violation } from "../../cli/probe/checker.ts";
import { ROOT } from "../../scripts/entries.ts";
import type { Edit } from "../../test/unit/mutants/mutant.ts";
import type { Scope } from "../bench/scope.ts";
import type { Program } from "./member.ts";
import { buildWorker } from "./worker.ts";

export interface PlantedBug {
  readonly name: string;
  readonly edit: Edit;
  readonly check: Violation["check"];
}

export const PLANTED_BUGS: readonly PlantedBug[] = [
  {
    name: "an owner replies before it writes",
    edit: {
      file: "coordinator/owner/owner-role.ts",
      find: "this.#ctx.storage.kv.put(ROW_PREFIX + name, row);",
      replace: "setTimeout(() => this.#ctx.storage.kv.put(ROW_PREFIX + name, row), 3_000);",
    },
    check: "overshoot",
  },
  {
    name: "an owner leases the same quota twice",
    edit: { file: "shared/owner/leases/leases.ts", find: "add(unused, last);", replace: "" },
    check: "overshoot",
  },
  {
    name: "a ban is lost when its owner restarts",
    edit: {
      file: "shared/owner/commands/steps.ts",
      find: "store: true, announcement:",
      replace: 'store: command.action.kind !== "block", announcement:',
    },
    check: "ban",
  },
];

/** Returns the source with the bug. Throws if the text to replace does not occur exactly once. */
export async function applyEdit({ file, find, replace }: Edit): Promise<string> {
  const parts = (await readFile(join(ROOT, file), "utf8")).split(find);
  if (parts.length !== 2) {
    throw new Error(`${file} has ${parts.length - 1} occurrences of ${find}`);
  }
  return parts.join(replace);
}

export async function buildPlantedBug(scope: Scope, { edit }: PlantedBug): Promise<Program> {
  const copy = await scope.folder();
  const listed = execFileSync("git", ["ls-files", "-z", "--cached", "--others", "--exclude-standard"], {
    cwd: ROOT,
    encoding: "utf8",
  });
  for (const file of listed.split("\0")) {
    if (file !== "" && existsSync(join(ROOT, file))) {
      await cp(join(ROOT, file), join(copy, file));
    }
  }
  await writeFile(join(copy, edit.file), await applyEdit(edit));
  return buildWorker(scope, copy);
}
