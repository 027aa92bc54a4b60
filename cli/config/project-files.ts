/** Finds the other Wrangler configurations of a project: those in subfolders, and those next to a given one. */
import { type Dirent, readdirSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { isFile } from "./manifest.ts";
import { CONFIG_NAMES, findCfConfig } from "./wrangler-files.ts";

/** The subfolders in which `init` creates a second Worker. */
export const PROXY_FOLDER = "limiter";
export const OBJECTS_FOLDER = "limiter-objects";

/** Folders that hold dependencies, caches or build output. */
const GENERATED_FOLDER = /^(?:\..*|node_modules|dist|build|out|target|coverage|vendor)$/;
const DEPTH_MAX = 6;
/** Bounds the search if a command is run in a large folder, such as a home directory. */
const FOLDERS_MAX = 5_000;

export function listEntries(folder: string): readonly Dirent[] {
  try {
    return readdirSync(folder, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1));
  } catch {
    return [];
  }
}

/** Lists a folder and its subfolders, the shallowest first. Skips generated folders and symbolic links. */
export function listFolders(root: string, depthMax: number = DEPTH_MAX): readonly string[] {
  const found = [{ folder: root, depth: 0 }];
  for (const { folder, depth } of found) {
    if (depth === depthMax || found.length > FOLDERS_MAX) {
      break;
    }
    for (const entry of listEntries(folder)) {
      if (entry.isDirectory() && !GENERATED_FOLDER.test(entry.name)) {
        found.push({ folder: join(folder, entry.name), depth: depth + 1 });
      }
    }
  }
  return found.map(({ folder }) => folder);
}

/** Returns the default configuration file of a folder, without looking in its parents. */
export const findOwnConfig = (folder: string): string | undefined =>
  findCfConfig(folder) ?? CONFIG_NAMES.map((name) => join(folder, name)).find(isFile);

/** Returns the configuration file of each subfolder that has one. */
export const listConfigsBelow = (root: string, depthMax?: number): readonly string[] =>
  listFolders(root, depthMax)
    .slice(1)
    .flatMap((folder) => findOwnConfig(folder) ?? [])
    .sort();

const NAMED_CONFIG = /^wrangler[._-].+\.(?:toml|jsonc?)$|^wrangler\.(?:toml|jsonc?)\.\w+$/;

/**
 * Lists the files in a folder that Wrangler reads only with `--config`, such as wrangler.production.toml, or
 * only after they are copied, such as wrangler.toml.example.
 */
export const listNamedConfigs = (folder: string): readonly string[] =>
  listEntries(folder)
    .filter(({ name }) => NAMED_CONFIG.test(name))
    .map(({ name }) => join(folder, name));

/** Lists the other configurations in the folder of `file` that `wrangler --config` can deploy. */
export const listSiblingConfigs = (file: string): readonly string[] =>
  listNamedConfigs(dirname(file)).filter(
    (other) => basename(other) !== basename(file) && /\.(?:toml|jsonc?)$/.test(other),
  );

/** Matches the usual output directories of builds, and installed packages. */
export const GENERATED_PATH: RegExp = /(?:^|\/)(?:\.[\w-]+|dist|build|out|target|node_modules)\//;
