/** Asks the project's own Wrangler or `cf` which secrets a deployed Worker has. */
import { spawnSync } from "node:child_process";
import { dirname, join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import type { Deployment } from "../config/deployments.ts";
import { findInstalledPackage } from "../config/manifest.ts";
import { fail } from "../terminal/run.ts";

const TIMEOUT_MS = 120_000;

/** `cf` and older versions of Wrangler print the API's error code. Newer ones print a sentence instead. */
const WORKER_NOT_FOUND = /\[(?:code: )?10007\]|Worker "[^"]+"(?: \(env: .+\))? not found/;

/** Returns their names, or `undefined` if the Worker does not exist. Ends the command if that is unknown. */
export function listDeployedSecrets(deployment: Deployment): readonly string[] | undefined {
  const { file, tool, workerName } = deployment;
  const installed = findInstalledPackage(dirname(file), tool.name);
  if (installed === undefined)
    fail(`${tool.name} is needed to list the Worker's secrets. Run: npm install --save-dev ${tool.name}`);
  const { status, stdout, stderr, error } = spawnSync(
    process.execPath,
    [join(installed, tool.executable), ...tool.listSecretsArgs(deployment)],
    {
      // Wrangler must see the same `.env` as in the deployment, and cf runs in the Worker's folder.
      cwd: tool.name === "cf" ? dirname(file) : ".",
      encoding: "utf8",
      timeout: TIMEOUT_MS,
      // Wrangler prints the list at this log level.
      env: { ...process.env, WRANGLER_LOG: "log" },
    },
  );
  const output = stripVTControlCharacters(error?.message ?? stdout + stderr);
  if (status !== 0 && WORKER_NOT_FOUND.test(output)) return undefined;
  const names = status === 0 ? parseNames(stripVTControlCharacters(stdout)) : undefined;
  if (names !== undefined) return names;
  console.error(output.trim());
  return fail(
    `cannot list the secrets of ${workerName}, so none was created. If you are not logged in, run: ${tool.login}`,
  );
}

/** The tool may print notices around the JSON. */
function parseNames(output: string): readonly string[] | undefined {
  try {
    const secrets: readonly { name?: unknown }[] = JSON.parse(/^\[.*\]$/ms.exec(output)?.[0] ?? "");
    const names = secrets.map(({ name }) => name);
    return names.every((name) => typeof name === "string") ? names : undefined;
  } catch {
    return undefined;
  }
}
