/** Tells the user how to create the secrets, and how to deploy each Worker. */

import { dirname } from "node:path";
import { quote } from "../../shared/quote.ts";
import type { ConfigFile } from "../config/config-file.ts";
import { readManifest } from "../config/manifest.ts";
import { formatCommand, getTool, isDefaultConfig } from "../config/tool.ts";
import type { Scope } from "../config/worker-config.ts";
import { detectWranglerFeatures } from "../config/wrangler-version.ts";
import { detectBuildTool, findBuildCommand } from "./dev.ts";
import { isPages } from "./pages.ts";
import { findProxyReason } from "./placement.ts";

/** A secret that one deployment of the limiter's Worker needs. */
export interface DeployedSecret extends Pick<Scope, "env" | "workerName"> {
  readonly name: string;
}

export interface DeployPlan {
  readonly secrets: readonly DeployedSecret[];
  /** True if the project had a limiter before. Its files do not show which secrets the deployed Worker has. */
  readonly mayHaveSecret: boolean;
  /** The commands to run before and after the deployment of the Worker that runs the limiter. */
  readonly before?: string | undefined;
  readonly after?: string | undefined;
  /** The command that builds that Worker. */
  readonly build?: string | undefined;
}

/** The file is outside the project, so that it is neither committed nor published as a static asset. */
const getSecretsFile = ({ workerName, env }: DeployedSecret): string =>
  `~/${(workerName ?? env ?? "worker").replace(/[^\w-]/g, "-")}.secrets`;

/** Running the command again keeps the value, because a new KEY_SECRET would reset all counters. */
const formatCreation = (secret: DeployedSecret): string =>
  `grep -qs "^${secret.name}=" ${getSecretsFile(secret)} || (umask 077; echo ${secret.name}=$(openssl rand -hex 32) >> ${getSecretsFile(secret)})`;

const formatStep = (text: string, commands: readonly string[]): string =>
  [text, ...commands].join("\n      ");

/** @param file the configuration of the Worker that runs the limiter */
export function formatDeploySteps(root: string, file: string, plan: DeployPlan): readonly string[] {
  const { secrets, before, after, build } = plan;
  // Unlike `secret put`, a file also works for a Worker whose latest version is not deployed.
  const usesFile = detectWranglerFeatures(root).secretsFile;
  const flags = new Map(
    usesFile ? secrets.map((each) => [each.env, ` --secrets-file ${getSecretsFile(each)}`]) : [],
  );
  const deploy = formatCommand(root, file, "deploy", flags.get(undefined));
  const commands = [before ?? [], build === undefined ? deploy : `${build} && ${deploy}`, after ?? []].flat();
  const keySecret = plan.mayHaveSecret ? secrets.find(({ name }) => name === "KEY_SECRET") : undefined;
  return [
    keySecret === undefined ? [] : formatSecretWarning(root, file, keySecret),
    secrets.length === 0 ? [] : formatSecretStep(root, file, secrets, usesFile),
    formatStep(
      commands.length > 1 ? "Deploy both Workers in this order, to the same environment:" : "Deploy:",
      commands,
    ),
    [...flags].flatMap(([env, flag]) =>
      flag === flags.get(undefined)
        ? []
        : `For the ${getTool(file).environmentNoun} ${quote(env)}, use${flag}`,
    ),
    commands.length > 1
      ? "In Workers Builds, each Worker needs its own build. See docs/operations/deployments.md#workers-builds."
      : [],
  ].flat();
}

function formatSecretStep(
  root: string,
  file: string,
  secrets: readonly DeployedSecret[],
  usesFile: boolean,
): string {
  const advice = "Keep a copy, because Cloudflare never shows a secret again.";
  if (usesFile) return formatStep(`Create the secrets. ${advice}`, [...new Set(secrets.map(formatCreation))]);
  return formatStep(
    `Print each secret, and paste it when Wrangler asks. If Wrangler offers to create the Worker, accept.\n    ${advice}`,
    secrets.flatMap((secret) => [
      "openssl rand -hex 32",
      getTool(file).putSecret(root, { ...secret, file }, secret.name),
    ]),
  );
}

function formatSecretWarning(root: string, file: string, secret: DeployedSecret): string {
  const command = getTool(file).listSecrets(root, { ...secret, file });
  return `Warning: if you have already set KEY_SECRET, do not set it again: skip its command below. A new value resets all
    counters, bans and overrides. To see whether it is set, run: ${command}`;
}

/** Returns the command that deploys an application whose limiter is in another Worker. */
export function formatSiteDeploy(site: ConfigFile): string {
  const folder = dirname(site.file);
  // After `cf migrate`, the script may still run Wrangler.
  if (site.format !== "cf" && isDefaultConfig(folder, site.file) && "deploy" in readManifest(folder).scripts)
    return "npm run deploy";
  return afterBuild(
    site,
    isPages(site) ? "npx wrangler pages deploy" : formatCommand(folder, site.file, "deploy"),
  );
}

/** Puts the application's build before a command of Wrangler, if it needs one. */
export function afterBuild(site: ConfigFile, command: string): string {
  const folder = dirname(site.file);
  if (site.format === "cf") return command;
  const needsBuild =
    site.config.main === undefined ||
    detectBuildTool(folder) !== undefined ||
    findProxyReason(site) !== undefined;
  const build = needsBuild ? findBuildCommand(folder) : undefined;
  return build === undefined ? command : `${build} && ${command}`;
}
