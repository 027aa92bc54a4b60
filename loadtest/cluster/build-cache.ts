/** Caches builds in `node_modules/.cache`, so that a cluster starts without building if the source has not changed. */
import { createHash } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { cp, mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ROOT } from "../../scripts/entries.ts";

const CACHE_FOLDER = join("node_modules", ".cache", "onecount-cluster");
/** The inputs of a build: the source, its configuration, and the package list that npm rewrites at each install. */
const INPUT_FOLDERS = [
  "coordinator",
  "loadtest/cluster",
  "platform",
  "plugins",
  "presets",
  "scripts",
  "shared",
  "worker",
];
const INPUT_FILES = [
  "package.json",
  "tsconfig.base.json",
  "tsconfig.json",
  "node_modules/.package-lock.json",
];
/** Older entries are deleted. No process is still copying one after this time. */
const MAX_AGE_MS = 3_600_000;

/**
 * Fills an empty folder with the output of `build`, or with its cached output for the same source.
 * @param variant any other input of the build
 * @param root the folder that contains the source
 */
export async function buildOnce(
  folder: string,
  variant: string,
  build: () => Promise<unknown>,
  root = ROOT,
): Promise<void> {
  const fingerprint = `${fingerprintSource(root)}\n${variant}`;
  const cached = join(root, CACHE_FOLDER, createHash("sha256").update(fingerprint).digest("hex"));
  const isCached = await cp(cached, folder, { recursive: true }).then(
    () => true,
    () => false,
  );
  if (isCached) {
    return;
  }
  await build();
  // If the cache is not writable, the next start builds again.
  await saveToCache(folder, cached).catch(() => undefined);
}

/** Changes whenever a file is written, added or removed. It uses `ctime`, which no program can set back. */
function fingerprintSource(root: string): string {
  const listed = INPUT_FOLDERS.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name)),
  );
  const files = [...listed, ...INPUT_FILES.map((file) => join(root, file))].sort();
  const fingerprints = files.map((file) => {
    const found = statSync(file, { throwIfNoEntry: false });
    return `${file} ${found?.size} ${found?.ctimeMs}`;
  });
  return fingerprints.join("\n");
}

async function saveToCache(folder: string, cached: string): Promise<void> {
  const cacheFolder = dirname(cached);
  await mkdir(cacheFolder, { recursive: true });
  for (const name of await readdir(cacheFolder)) {
    const other = join(cacheFolder, name);
    if (Date.now() - (await stat(other)).mtimeMs > MAX_AGE_MS) {
      await rm(other, { recursive: true });
    }
  }
  // The rename is atomic, so an entry is never incomplete, even if another process saves the same one.
  const temporary = `${cached}-${process.pid}-${performance.now()}`;
  try {
    await cp(folder, temporary, { recursive: true });
    await rename(temporary, cached);
  } finally {
    await rm(temporary, { recursive: true, force: true });
  }
}
