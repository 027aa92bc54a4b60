/** Installs the packed package, and the pinned third-party packages in the folder `third-party` below it. */
import { spawnSync } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import type { TestProject } from "vitest/node";
import { setup as installPackage } from "../package/setup.ts";

declare module "vitest" {
  interface ProvidedContext {
    /** False if the third-party packages could not be installed. */
    isInstalled: boolean;
  }
}

export async function setup(project: TestProject): Promise<() => void> {
  const cleanUp = await installPackage(project);
  const cwd = join(project.getProvidedContext().projects, "third-party");
  cpSync(new URL("packages", import.meta.url), cwd, { recursive: true });
  const args = ["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline"];
  const { status, stderr } = spawnSync("npm", args, { cwd, encoding: "utf8", timeout: 300_000 });
  // npm reports a lockfile that does not match package.json as EUSAGE. That is our mistake, not an outage.
  if (stderr.includes("EUSAGE")) {
    cleanUp();
    throw new Error(stderr);
  }
  if (status !== 0) {
    console.log(`SKIPPED: the integration tests (their packages could not be installed)\n${stderr}`);
  }
  project.provide("isInstalled", status === 0);
  return cleanUp;
}
