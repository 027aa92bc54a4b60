/** What tests write is gone at their end. Where Linux keeps files in memory, no write of an object waits for a disk. */
import { accessSync, constants, mkdtempSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const MEMORY = "/dev/shm";
const BYTES_MIN = 2 ** 31;

/** Gives this process, and all that it starts, a temporary folder there, unless `TMPDIR` names another. */
export function keepFilesInMemory(): void {
  if (process.env.TMPDIR !== undefined) return;
  try {
    const { bavail, bsize } = statfsSync(MEMORY);
    if (bavail * bsize < BYTES_MIN) return;
    const folder = mkdtempSync(join(MEMORY, "onecount-"));
    process.once("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
    // Tests install commands there, and some systems let nothing run from it.
    const command = join(folder, "command");
    writeFileSync(command, "", { mode: 0o700 });
    accessSync(command, constants.X_OK);
    process.env.TMPDIR = folder;
  } catch {
    // The usual folder does as well, only slower.
  }
}
