/** `onecount secrets`: writes the secrets that a deployed Worker lacks to a file, for the next deployment. */
import { randomBytes } from "node:crypto";
import { appendFileSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { quote } from "../../shared/quote.ts";
import { API_TOKEN_NAMES } from "../../shared/rules/variable-table.ts";
import { readConfigFile } from "../config/config-file.ts";
import { type Deployment, listDeployments } from "../config/deployments.ts";
import { isFile } from "../config/manifest.ts";
import { listOwnCommands } from "../config/scripts.ts";
import { formatUploadPath, getBackupName, getUploadName } from "../config/secret-files.ts";
import { readUtf8 } from "../config/text.ts";
import { isDefaultConfig } from "../config/tool.ts";
import { hasSecret } from "../config/worker-config.ts";
import { findGeneratedConfig, getDefaultConfigFile } from "../config/wrangler-files.ts";
import { findLimiterConfig, listLimiterServices, tryReadConfigFile } from "../project/workers.ts";
import { fail, getErrorMessage, parseOptions } from "../terminal/run.ts";
import { listDeployedSecrets, listDeployedVariables } from "./deployed.ts";

const NAMES: readonly string[] = ["KEY_SECRET", ...API_TOKEN_NAMES];

const formatHelp = (usage: string): string => `Usage: ${usage} NAME... [options]

Generates the secrets that the limiter's deployed Worker does not have yet. NAME is KEY_SECRET, or an
API token such as ADMIN_TOKEN. The command asks Wrangler or cf for the Worker's secrets, so log in first.
It uploads nothing, and writes two files in your home folder:

  WORKER.new-secrets.json  The missing secrets, for deploy --secrets-file. Each run rewrites this file
  WORKER.secrets           Your copy of the values. A value in this file is reused, and never changed

Options:
  --config FILE  The Worker's configuration (default: the one in this folder)
  --env NAME     The environment, or the mode of cf (default: the top level)
  --help         Show this help
`;

/** Call it only inside `runCli`. */
export function createSecrets(args: string[], usage: string): number {
  const { values, positionals: names } = parseOptions(
    { config: { type: "string" }, env: { type: "string" } },
    formatHelp(usage),
    NAMES.length,
    args,
  );
  if (names.length === 0) fail("missing the name of a secret, such as KEY_SECRET (see --help)");
  for (const name of names)
    if (!NAMES.includes(name)) fail(`expected one of ${NAMES.join(", ")}, got ${quote(name)}`);
  const deployment = findDeployment(values.config ?? getDefaultConfigFile(), values.env);
  const { workerName, tool } = deployment;
  const upload = join(homedir(), getUploadName(deployment));
  const backup = join(homedir(), getBackupName(deployment));
  // If this run fails, a deployment must not find the file of an earlier run.
  if (isFile(upload)) rmSync(upload);
  requireSameWorker(deployment);

  const deployed = listDeployedSecrets(deployment);
  const needed = names.filter((name) => !deployed?.includes(name) && !hasSecret(deployment, name));
  if (deployed !== undefined && needed.length > 0) requireUnusedNames(deployment, needed);
  const missing: Record<string, string> = {};
  for (const name of new Set(names)) {
    if (!needed.includes(name)) {
      console.log(`${workerName} already has ${name}, and keeps it.`);
      continue;
    }
    missing[name] = readOrGenerate(backup, name);
    console.log(`${workerName} has no ${name} yet. Its value is in ${backup}.`);
  }
  appendPrivately(upload, `${JSON.stringify(missing, undefined, 2)}\n`);
  if (Object.keys(missing).length === 0) return 0;
  console.log("Keep that file, because Cloudflare never shows a secret again.");
  if (deployed !== undefined && "KEY_SECRET" in missing)
    console.log("If that Worker already runs Onecount, adding KEY_SECRET resets its counters and bans once.");
  console.log(
    `Unless your next command uploads the secrets, run: ${tool.uploadSecrets(".", deployment, formatUploadPath(deployment))}`,
  );
  return 0;
}

function findDeployment(file: string, env: string | undefined): Deployment {
  const limiter = findLimiterConfig(readConfigFile(file, env));
  const [service] = listLimiterServices(limiter);
  if (service !== undefined)
    fail(`the limiter runs in the Worker ${quote(service)}. Name that Worker's configuration with --config`);
  const deployment = listDeployments(limiter).find((each) => !each.isPreview && each.env === env);
  if (deployment === undefined) fail(`there is no environment ${quote(env)} in ${limiter.file}`);
  if (deployment.workerName === undefined) fail(`${limiter.file} does not name a Worker`);
  return deployment;
}

/** Ends the command if a deployment would upload the file to another Worker, whose secret it could replace. */
function requireSameWorker({ file, env, workerName, tool }: Deployment): void {
  const { CLOUDFLARE_ENV, WRANGLER_CI_OVERRIDE_NAME } = process.env;
  if (WRANGLER_CI_OVERRIDE_NAME && WRANGLER_CI_OVERRIDE_NAME !== workerName)
    fail(`Workers Builds deploys to ${quote(WRANGLER_CI_OVERRIDE_NAME)} here, not to ${quote(workerName)}`);
  if (tool.name === "cf") return;
  if (CLOUDFLARE_ENV && env === undefined)
    fail(`CLOUDFLARE_ENV selects the environment ${quote(CLOUDFLARE_ENV)}. Unset it, or pass --env`);
  const renamed = listOwnCommands(file).find(
    (each) => each.script === "deploy" && each.env === env,
  )?.workerName;
  if (renamed !== undefined && renamed !== workerName)
    fail(
      `\`npm run deploy\` deploys to ${quote(renamed)}, not to ${quote(workerName)}. Set that name in ${file}`,
    );
  const generated = isDefaultConfig(".", file) ? findGeneratedConfig(dirname(file)) : undefined;
  const built = generated && tryReadConfigFile(generated)?.config.name;
  if (built !== undefined && built !== workerName)
    fail(
      `the last build deploys to ${quote(built)}, not to ${quote(workerName)}. Pass that build's environment as --env, or build again with the right CLOUDFLARE_ENV`,
    );
}

/** Ends the command if a new secret would replace a plain variable, which the list of secrets does not show. */
function requireUnusedNames(deployment: Deployment, names: readonly string[]): void {
  const used = listDeployedVariables(deployment).find((name) => names.includes(name));
  if (used !== undefined)
    fail(
      `${deployment.workerName} has ${used} as a variable or binding that is not in ${deployment.file}, and a new secret would replace it. In Cloudflare's dashboard, make it a secret with the same value. Then run this command again`,
    );
}

/** An empty value counts as missing. Of several lines for one name, the last applies, as in Wrangler. */
function readOrGenerate(backup: string, name: string): string {
  const text = isFile(backup) ? readUtf8(backup) : "";
  const saved = [...text.matchAll(new RegExp(`^${name}=(["']?)(.*)\\1$`, "gm"))].at(-1)?.[2]?.trim();
  if (saved) return saved;
  const value = randomBytes(32).toString("hex");
  appendPrivately(backup, `${text === "" || text.endsWith("\n") ? "" : "\n"}${name}=${value}\n`);
  return value;
}

function appendPrivately(file: string, text: string): void {
  try {
    appendFileSync(file, text, { mode: 0o600 });
  } catch (error) {
    fail(`cannot write ${file}: ${getErrorMessage(error)}`);
  }
}
