/** `onecount secrets`: generates the secrets that a deployed Worker lacks, and uploads them or writes them to a file. */
import { rmSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { quote } from "../../shared/quote.ts";
import { API_TOKEN_NAMES } from "../../shared/rules/variables/variable-table.ts";
import { type ConfigFile, readConfigFile } from "../config/config-file.ts";
import { type Deployment, listDeployments } from "../config/deployments.ts";
import { getValueAt } from "../config/edit/config-change.ts";
import { isFile, readManifest } from "../config/manifest.ts";
import { appendPrivately, readOrGenerate } from "../config/saved-secrets.ts";
import { findScriptsFolder, listOwnCommands } from "../config/scripts.ts";
import { formatSecretsFileFlag, getBackupName, getUploadName } from "../config/secret-files.ts";
import { isDefaultConfig } from "../config/tool.ts";
import { hasSecret } from "../config/worker-config.ts";
import { findGeneratedConfig, getDefaultConfigFile } from "../config/wrangler-files.ts";
import { findLimiterConfig, listLimiterServices, tryReadConfigFile } from "../project/workers.ts";
import { fail, parseOptions } from "../terminal/run.ts";
import { listDeployedSecrets, listDeployedVariables, uploadSecrets } from "./deployed.ts";

const NAMES: readonly string[] = ["KEY_SECRET", ...API_TOKEN_NAMES];
const ACCOUNT_CHOICE = /CLOUDFLARE_ACCOUNT_ID|--env-file|--profile/;

const formatHelp = (usage: string): string => `Usage: ${usage} NAME... [options]

Generates the secrets that the limiter's deployed Worker does not have yet. NAME is an API token such
as ADMIN_TOKEN, or KEY_SECRET. The command asks Wrangler or cf for the Worker's secrets, so log in first.
It never replaces a secret. It writes these files in your home folder:

  WORKER.secrets           Your copy of the values. A value in this file is reused, and never changed
  WORKER.new-secrets.json  The missing secrets, for deploy --secrets-file. Each run without --upload rewrites it

Options:
  --upload       Add the missing secrets to the deployed Worker, and change nothing else
  --config FILE  The Worker's configuration (default: the one in this folder)
  --env NAME     The environment, or the mode of cf (default: the top level)
  --help         Show this help
`;

/** Call it only inside `runCli`. */
export function createSecrets(args: string[], usage: string): number {
  const { values, positionals: names } = parseOptions(
    { config: { type: "string" }, env: { type: "string" }, upload: { type: "boolean" } },
    formatHelp(usage),
    NAMES.length,
    args,
  );
  if (names.length === 0) {
    fail("missing the name of a secret, such as ADMIN_TOKEN (see --help)");
  }
  for (const name of names) {
    if (!NAMES.includes(name)) {
      fail(`expected one of ${NAMES.join(", ")}, got ${quote(name)}`);
    }
  }
  const limiter = findLimiterConfig(readConfigFile(values.config ?? getDefaultConfigFile(), values.env));
  const deployment = findDeployment(limiter, values.env);
  if (values.upload) {
    addToWorker(limiter, deployment, names);
  } else {
    writeSecretsFile(deployment, names);
  }
  return 0;
}

function writeSecretsFile(deployment: Deployment, names: readonly string[]): void {
  const file = join(homedir(), getUploadName(deployment));
  // If this run fails, a deployment must not find the file of an earlier run.
  if (isFile(file)) {
    rmSync(file);
  }
  requireSameWorker(deployment);
  requireSameBuild(deployment);
  const missing = generateMissing(deployment, names, listDeployedSecrets(deployment));
  appendPrivately(file, `${JSON.stringify(missing, undefined, 2)}\n`);
  if (Object.keys(missing).length > 0) {
    console.log(
      `Nothing is uploaded until you deploy with ${formatSecretsFileFlag(deployment)}, or run this command with --upload.`,
    );
  }
}

function addToWorker(limiter: ConfigFile, deployment: Deployment, names: readonly string[]): void {
  const { workerName, tool, env } = deployment;
  requireSameWorker(deployment);
  requireChosenAccount(deployment);
  // With an empty --env, Wrangler uses the top level even if a `.env` file sets CLOUDFLARE_ENV.
  const target = tool.name === "wrangler" ? { ...deployment, env: env ?? "" } : deployment;
  const advice = adviseDeployingFirst(limiter, deployment, names);
  const deployed = listDeployedSecrets(target);
  if (deployed === undefined) {
    fail(
      `the Worker ${quote(workerName)} was not found, so nothing was uploaded.
If you deploy to another account or ${tool.environmentNoun}, set CLOUDFLARE_ACCOUNT_ID or pass --env.
If the Worker is new, ${advice}`,
    );
  }
  const missing = generateMissing(target, names, deployed);
  if (Object.keys(missing).length === 0) {
    return;
  }
  if (uploadSecrets(target, missing) === "version-not-deployed") {
    fail(
      `the latest version of ${quote(workerName)} is not deployed, so Cloudflare refuses new secrets.\nTo add them, ${advice}`,
    );
  }
  console.log(`Added ${Object.keys(missing).join(" and ")} to ${workerName}.`);
}

/** A deployment fails without a secret that its configuration requires. */
function adviseDeployingFirst(
  { config }: ConfigFile,
  deployment: Deployment,
  names: readonly string[],
): string {
  const required = getValueAt(config, [...deployment.at.map(String), "secrets", "required"]);
  if (Array.isArray(required) && names.some((name) => required.includes(name))) {
    return `run this command without --upload. Then deploy as usual, and this once add: ${formatSecretsFileFlag(deployment)}`;
  }
  return "deploy as usual first, and run this command again right away.";
}

/** @param deployed the names of the Worker's secrets, or `undefined` if it does not exist */
function generateMissing(
  deployment: Deployment,
  names: readonly string[],
  deployed: readonly string[] | undefined,
): Readonly<Record<string, string>> {
  const { workerName } = deployment;
  const backup = join(homedir(), getBackupName(deployment));
  const needed = names.filter((name) => !deployed?.includes(name) && !hasSecret(deployment, name));
  if (deployed !== undefined && needed.length > 0) {
    requireUnusedNames(deployment, needed);
  }
  const missing = Object.fromEntries(needed.map((name) => [name, readOrGenerate(backup, name)]));
  for (const name of new Set(names)) {
    console.log(
      name in missing
        ? `${workerName} has no ${name} yet. Its value is in ${backup}.`
        : `${workerName} already has ${name}, and keeps it.`,
    );
  }
  if (needed.length > 0) {
    console.log("Keep that file, because Cloudflare never shows a secret again.");
  }
  return missing;
}

function findDeployment(limiter: ConfigFile, env: string | undefined): Deployment {
  const [service] = listLimiterServices(limiter);
  if (service !== undefined) {
    fail(`the limiter runs in the Worker ${quote(service)}. Name that Worker's configuration with --config`);
  }
  const deployment = listDeployments(limiter).find((each) => !each.isPreview && each.env === env);
  if (deployment === undefined) {
    fail(`there is no environment ${quote(env)} in ${limiter.file}`);
  }
  if (deployment.workerName === undefined) {
    fail(`${limiter.file} does not name a Worker`);
  }
  return deployment;
}

/** Ends the command if the project is known to deploy to another Worker. */
function requireSameWorker({ file, env, workerName, tool }: Deployment): void {
  const { CLOUDFLARE_ENV, WRANGLER_CI_OVERRIDE_NAME } = process.env;
  if (WRANGLER_CI_OVERRIDE_NAME && WRANGLER_CI_OVERRIDE_NAME !== workerName) {
    fail(`Workers Builds deploys to ${quote(WRANGLER_CI_OVERRIDE_NAME)} here, not to ${quote(workerName)}`);
  }
  if (tool.name === "cf") {
    return;
  }
  if (CLOUDFLARE_ENV && env === undefined) {
    fail(`CLOUDFLARE_ENV selects the environment ${quote(CLOUDFLARE_ENV)}. Unset it, or pass --env`);
  }
  const renamed = listOwnCommands(file).find(
    (each) => each.script === "deploy" && each.env === env,
  )?.workerName;
  if (renamed !== undefined && renamed !== workerName) {
    fail(
      `\`npm run deploy\` deploys to ${quote(renamed)}, not to ${quote(workerName)}. Set that name in ${file}`,
    );
  }
}

/** Ends the command if a deployment would upload the file to another Worker, whose secret it could replace. */
function requireSameBuild({ file, workerName, tool }: Deployment): void {
  if (tool.name === "cf") {
    return;
  }
  const generated = isDefaultConfig(".", file) ? findGeneratedConfig(dirname(file)) : undefined;
  const built = generated && tryReadConfigFile(generated)?.config.name;
  if (built !== undefined && built !== workerName) {
    fail(
      `the last build deploys to ${quote(built)}, not to ${quote(workerName)}. Pass that build's environment as --env, or build again with the right CLOUDFLARE_ENV`,
    );
  }
}

/** The default account may have another Worker of the same name, so finding the Worker does not prove the account. */
function requireChosenAccount({ file, accountId }: Deployment): void {
  if (accountId !== undefined || process.env.CLOUDFLARE_ACCOUNT_ID) {
    return;
  }
  for (const [name, text] of Object.entries(readManifest(findScriptsFolder(file)).scripts)) {
    if (/\bdeploy\b/.test(`${name} ${text}`) && ACCOUNT_CHOICE.test(String(text))) {
      fail(
        `the script ${quote(name)} may choose its own account. Set CLOUDFLARE_ACCOUNT_ID to that account, and run this command again`,
      );
    }
  }
}

/** Ends the command if a new secret would replace a plain variable, which the list of secrets does not show. */
function requireUnusedNames(deployment: Deployment, names: readonly string[]): void {
  const used = listDeployedVariables(deployment).find((name) => names.includes(name));
  if (used !== undefined) {
    fail(
      `${deployment.workerName} has ${used} as a variable or binding that is not in ${deployment.file}, and a new secret would replace it. In Cloudflare's dashboard, make it a secret with the same value. Then run this command again`,
    );
  }
}
