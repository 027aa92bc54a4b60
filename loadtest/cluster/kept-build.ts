/** What the source was built into, kept beside the packages: a cluster of the same source starts without building. */
import { createHash } from "node:crypto";
import { cp, mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ROOT } from "../../scripts/entries.ts";

const KEPT = join("node_modules", ".cache", "onecount-cluster");
/** All that a build reads: the source, how it is read, and the packages, of which npm writes this list at each change. */
const READ = [
  "coordinator",
  "loadtest/cluster",
  "platform",
  "plugins",
  "presets",
  "scripts",
  "shared",
  "worker",
];
const READ_BESIDES = [
  "package.json",
  "tsconfig.base.json",
  "tsconfig.json",
  "node_modules/.package-lock.json",
];
/** After so long nobody still copies what another source was built into. */
const OTHERS_KEPT_MS = 3_600_000;

/**
 * Fills an empty folder with what `build` writes there, or wrote for the same source.
 * @param variant what else the build depends on
 * @param root where the source is
 */
export async function buildOnce(
  folder: string,
  variant: string,
  build: () => Promise<unknown>,
  root = ROOT,
): Promise<void> {
  const stamp = `${await stampOfSource(root)}\n${variant}`;
  const kept = join(root, KEPT, createHash("sha256").update(stamp).digest("hex"));
  const isThere = await cp(kept, folder, { recursive: true }).then(
    () => true,
    () => false,
  );
  if (isThere) return;
  await build();
  // Where nothing can be kept, the next start builds again.
  await keep(folder, kept).catch(() => undefined);
}

/** Changes with each file that is written, added or removed: no program can set back when a file was changed. */
async function stampOfSource(root: string): Promise<string> {
  const listed = await Promise.all(
    READ.map(async (folder) => {
      const entries = await readdir(join(root, folder), { recursive: true, withFileTypes: true });
      return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
    }),
  );
  const files = [...listed.flat(), ...READ_BESIDES.map((file) => join(root, file))].sort();
  const stamps = files.map(async (file) => {
    const found = await stat(file).catch(() => undefined);
    return `${file} ${found?.size} ${found?.ctimeMs}`;
  });
  return (await Promise.all(stamps)).join("\n");
}

async function keep(folder: string, kept: string): Promise<void> {
  const all = dirname(kept);
  await mkdir(all, { recursive: true });
  for (const name of await readdir(all)) {
    const other = join(all, name);
    if (Date.now() - (await stat(other)).mtimeMs > OTHERS_KEPT_MS) await rm(other, { recursive: true });
  }
  // Whole or not at all, whoever else keeps the same at this moment.
  const written = `${kept}-${process.pid}-${performance.now()}`;
  try {
    await cp(folder, written, { recursive: true });
    await rename(written, kept);
  } finally {
    await rm(written, { recursive: true, force: true });
  }
}
