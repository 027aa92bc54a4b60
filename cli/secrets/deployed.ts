/** Asks the project's own Wrangler or `cf` which secrets and variables a deployed Worker has. */
import { spawnSync } from "node:child_process";
import { dirname, join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import * as v from "valibot";
import type { Deployment } from "../config/deployments.ts";
import { findInstalledPackage } from "../config/manifest.ts";
import { fail } from "../terminal/run.ts";

const TIMEOUT_MS = 120_000;

/** `cf` and older versions of Wrangler print the API's error code. Newer ones print a sentence instead. */
const WORKER_NOT_FOUND = /\[(?:code: )?10007\]|Worker "[^"]+"(?: \(env: .+\))? not found/;

const namesSchema = v.pipe(
  v.array(v.object({ name: v.string() })),
  v.mapItems(({ name }) => name),
);
const versionsSchema = v.array(v.object({ id: v.string() }));
const bindingsSchema = v.object({ bindings: v.nullish(namesSchema) });
/** Wrangler prints the bindings under `resources`, and `cf` at the top level. */
const versionSchema = v.object({ ...bindingsSchema.entries, resources: v.optional(bindingsSchema) });

/** Returns their names, or `undefined` if the Worker does not exist. */
export const listDeployedSecrets = (deployment: Deployment): readonly string[] | undefined =>
  queryWorker(deployment, "secrets", deployment.tool.listSecretsArgs(deployment), namesSchema);

/** Returns the names of all variables and bindings in the Worker's latest version. */
export function listDeployedVariables(deployment: Deployment): readonly string[] {
  const { tool } = deployment;
  const last = queryWorker(deployment, "versions", tool.listVersionsArgs(deployment), versionsSchema)?.at(-1);
  if (last === undefined) return [];
  const version = queryWorker(
    deployment,
    "variables",
    tool.latestVersionArgs(deployment, last.id),
    versionSchema,
  );
  return (version?.resources ?? version)?.bindings ?? [];
}

/** Returns `undefined` if the Worker does not exist. Ends the command after any other failure. */
function queryWorker<Result>(
  deployment: Deployment,
  subject: string,
  args: readonly string[],
  schema: v.GenericSchema<unknown, Result>,
): Result | undefined {
  const { file, tool, workerName } = deployment;
  const installed = findInstalledPackage(dirname(file), tool.name);
  if (installed === undefined)
    fail(`${tool.name} is needed to list the Worker's secrets. Run: npm install --save-dev ${tool.name}`);
  const { status, stdout, stderr, error } = spawnSync(
    process.execPath,
    [join(installed, tool.executable), ...args],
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
  const result = status === 0 ? v.safeParse(schema, parseJson(stripVTControlCharacters(stdout))) : undefined;
  if (result?.success) return result.output;
  // The output of a successful run can contain the values of variables.
  console.error(status === 0 ? `Cannot read the output of: ${tool.name} ${args.join(" ")}` : output.trim());
  return fail(
    `cannot list the ${subject} of ${workerName}, so no secret was created. If you are not logged in, run: ${tool.login}`,
  );
}

/** The tool may print notices around the JSON. */
function parseJson(output: string): unknown {
  try {
    return JSON.parse(/^(?:\[.*\]|\{.*\})$/ms.exec(output)?.[0] ?? "");
  } catch {
    return undefined;
  }
}
