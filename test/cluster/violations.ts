/** The violations of production's rules that Workers of this process have reported. */
import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export const VIOLATIONS_FILE = join(tmpdir(), `onecount-violations-${process.pid}`);

/** Returns the violations since the last call. A test that provokes one takes it, and so does not fail. */
export function takeViolations(): readonly string[] {
  if (!existsSync(VIOLATIONS_FILE)) {
    return [];
  }
  // Another process may append at any moment. After the rename it begins a new file.
  const taken = `${VIOLATIONS_FILE}.taken`;
  renameSync(VIOLATIONS_FILE, taken);
  const lines = readFileSync(taken, "utf8").trimEnd().split("\n");
  rmSync(taken);
  return lines;
}
