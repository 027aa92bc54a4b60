/** Tells a project what its existing tests need once the Worker has a limiter. */
import { join } from "node:path";
import { findInstalledPackage, readManifest } from "../terminal/manifest.ts";
import { isAtLeast } from "../terminal/wrangler-version.ts";
import { readTextIfExists } from "./files.ts";

const POOL = "@cloudflare/vitest-pool-workers";

/** The first version without the option `isolatedStorage`. See testing/isolated-storage.ts. */
const UNAFFECTED_POOL = "0.13";

const CONFIGS: readonly string[] = ["ts", "mts", "js", "mjs"].map(
  (extension) => `vitest.config.${extension}`,
);

export function getTestSetupNotes(folder: string): readonly string[] {
  const installed = findInstalledPackage(folder, POOL);
  const range =
    installed === undefined ? readManifest(folder).packages[POOL] : readManifest(installed).version;
  const [, version] = /^[\^~]?(\d+\.\d+)/.exec(String(range)) ?? [];
  if (version === undefined || isAtLeast(version, UNAFFECTED_POOL)) return [];
  if (CONFIGS.some((name) => readTextIfExists(join(folder, name))?.includes("onecount/testing"))) return [];
  return [
    `On ${POOL} ${version}, your tests need a setup file. Otherwise they abort with "Isolated storage failed". Add this to \`test\` in your Vitest configuration, before any setup files of your own:
  setupFiles: ["onecount/testing"],`,
  ];
}
