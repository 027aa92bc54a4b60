/** The package of version 0.12.0, built from the Git history, for comparisons with the packed one. */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { inject } from "vitest";
import { CACHE, NO_HISTORY, PREVIOUS_RELEASE, releasedSource } from "../../loadtest/tools/released.ts";
import { runScript } from "./manual-steps.ts";
import { ROOT } from "./tools.ts";

/** It is `undefined` without Git history. */
export const RELEASED_SOURCE = releasedSource(PREVIOUS_RELEASE);
if (RELEASED_SOURCE === undefined) {
  console.warn(NO_HISTORY);
}

/** Builds the package with its own script, unless an earlier run has. Returns the package's folder. */
export function buildReleasedPackage(): string {
  const built = join(CACHE, `${PREVIOUS_RELEASE}-package`);
  if (existsSync(built)) {
    return built;
  }

  const checkout = mkdtempSync(join(CACHE, "new-"));
  try {
    cpSync(RELEASED_SOURCE ?? "", checkout, { recursive: true });
    symlinkSync(join(ROOT, "node_modules"), join(checkout, "node_modules"));
    execFileSync(process.execPath, ["scripts/build.ts"], { cwd: checkout });
    rmSync(join(checkout, "node_modules"));
    // Another test file may have built it meanwhile.
    if (!existsSync(built)) {
      renameSync(checkout, built);
    }
  } finally {
    rmSync(checkout, { recursive: true, force: true });
  }
  return built;
}

/** Makes a folder of test projects use version 0.12.0. Its other packages stay the same. Returns the folder's path. */
export function installReleasedPackage(name: string): string {
  const folder = join(inject("projects"), name);
  for (const path of ["package.json", "dist"]) {
    cpSync(join(buildReleasedPackage(), path), join(folder, "node_modules/onecount", path), {
      recursive: true,
    });
  }
  return folder;
}

/** Packs version 0.12.0. Returns the tarball's path. */
export async function packReleasedPackage(): Promise<string> {
  const folder = mkdtempSync(join(inject("projects"), "released-"));
  const pack = `npm pack --ignore-scripts --silent --pack-destination ${folder}`;
  return join(folder, await runScript(buildReleasedPackage(), pack));
}
