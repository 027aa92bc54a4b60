/** Lists a deployed Worker's secrets and variables, and adds secrets, with the project's own Wrangler or `cf`. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import * as v from "valibot";
import type { Deployment } from "../config/deployments.ts";
import { findInstalledPackage } from "../config/manifest.ts";
import { fail } from "../terminal/run.ts";

const TIMEOUT_MS = 120_000;

/** `cf` and older versions of Wrangler print the API's error code. Newer ones print a sentence instead. */
const WORKER_NOT_FOUND = /(?:\[|code: |"code": ?)10007\b|Worker "[^"]+"(?: \(env: .+\))? not found/;
const VERSION_NOT_DEPLOYED =
  /(?:\[|code: |"code": ?)1021[45]\b|latest version of your Worker isn't currently deployed/;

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
  if (last === undefined) {
    return [];
  }
  const version = queryWorker(
    deployment,
    "variables",
    tool.latestVersionArgs(deployment, last.id),
    versionSchema,
  );
  return (version?.resources ?? version)?.bindings ?? [];
}

/** The Worker must exist. Otherwise Wrangler creates a placeholder. */
export function uploadSecrets(
  deployment: Deployment,
  secrets: Readonly<Record<string, string>>,
): "uploaded" | "version-not-deployed" {
  const { tool, workerName } = deployment;
  // Other users of the machine can read a process's arguments, but not this folder.
  const folder = mkdtempSync(join(tmpdir(), "onecount-"));
  try {
    const path = join(folder, "secrets.json");
    writeFileSync(path, JSON.stringify(tool.encodeSecrets(secrets)));
    const { status, output } = runTool(deployment, tool.uploadSecretsArgs(deployment, path));
    if (status === 0) {
      return "uploaded";
    }
    // Wrangler's output advises deploying that version, which may be a branch's, or one that was rolled back.
    if (VERSION_NOT_DEPLOYED.test(output)) {
      return "version-not-deployed";
    }
    console.error(output.trim());
    return fail(`cannot add the secrets to ${workerName}. Fix the error above, and run this command again`);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Returns `undefined` if the Worker does not exist. Ends the command after any other failure. */
function queryWorker<Result>(
  deployment: Deployment,
  subject: string,
  args: readonly string[],
  schema: v.GenericSchema<unknown, Result>,
): Result | undefined {
  const { tool, workerName } = deployment;
  const { status, stdout, output } = runTool(deployment, args);
  if (status !== 0 && WORKER_NOT_FOUND.test(output)) {
    return undefined;
  }
  const result = status === 0 ? v.safeParse(schema, parseJson(stdout)) : undefined;
  if (result?.success) {
    return result.output;
  }
  // The output of a successful run can contain the values of variables.
  console.error(status === 0 ? `Cannot read the output of: ${tool.name} ${args.join(" ")}` : output.trim());
  return fail(
    `cannot list the ${subject} of ${workerName}, so no secret was created. If you are not logged in, run: ${tool.login}`,
  );
}

interface ToolResult {
  readonly status: number | null;
  readonly stdout: string;
  /** Both output streams, or the reason why the tool did not finish. */
  readonly output: string;
}

function runTool({ file, tool }: Deployment, args: readonly string[]): ToolResult {
  const installed = findInstalledPackage(dirname(file), tool.name);
  if (installed === undefined) {
    fail(`${tool.name} is needed to list the Worker's secrets. Run: npm install --save-dev ${tool.name}`);
  }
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
  return { status, stdout: stripVTControlCharacters(stdout ?? ""), output };
}

/** The tool may print notices around the JSON. */
function parseJson(output: string): unknown {
  try {
    return JSON.parse(/^(?:\[.*\]|\{.*\})$/ms.exec(output)?.[0] ?? "");
  } catch {
    return undefined;
  }
}
