/** Puts temporary files on tmpfs where Linux offers it, so that Durable Objects never wait for a disk. */
import { accessSync, constants, mkdtempSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const TMPFS = "/dev/shm";
const BYTES_MIN = 2 ** 31;

/** Sets `TMPDIR` to a new folder on tmpfs, for this process and its children. Does nothing if it is already set. */
export function keepFilesInMemory(): void {
  if (process.env.TMPDIR !== undefined) {
    return;
  }
  try {
    const { bavail, bsize } = statfsSync(TMPFS);
    if (bavail * bsize < BYTES_MIN) {
      return;
    }
    const folder = mkdtempSync(join(TMPFS, "onecount-"));
    process.once("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
    // Tests install executables there, and some systems mount it with `noexec`.
    const command = join(folder, "command");
    writeFileSync(command, "", { mode: 0o700 });
    accessSync(command, constants.X_OK);
    process.env.TMPDIR = folder;
  } catch {
    // The default temporary folder works too, but is slower.
  }
}
