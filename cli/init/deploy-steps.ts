/** Tells the user how to deploy each environment: the first time with its secrets, and later without. */

import { dirname } from "node:path";
import { quote } from "../../shared/quote.ts";
import { type ConfigFile, readConfigFile } from "../config/config-file.ts";
import { type Deployment, listDeployments } from "../config/deployments.ts";
import { formatSecretsCommand, formatUploadPath } from "../config/secret-files.ts";
import { formatDeploy, quoteForScript } from "../config/tool.ts";
import type { Scope } from "../config/worker-config.ts";
import { detectWranglerFeatures } from "../config/wrangler-version.ts";
import { getObjectsWorker } from "../project/workers.ts";
import { findDeployScript, findScriptWithSettings, findSiteScript } from "./deploy-scripts.ts";
import { detectBuildTool, findBuildCommand } from "./dev.ts";
import { isPages } from "./pages.ts";
import { findProxyReason } from "./placement.ts";

/** A secret that one deployment of the limiter's Worker needs. */
export interface DeployedSecret extends Pick<Scope, "env"> {
  readonly name: string;
}

export interface DeployPlan {
  readonly secrets: readonly DeployedSecret[];
  /** The command that builds the limiter's Worker. */
  readonly build?: string | undefined;
  /** The configuration of the Worker that has the limiter's Durable Objects. */
  readonly objects?: string | undefined;
  /** The configuration of the application behind the limiter's proxy. */
  readonly origin?: string;
  /** The configuration of the application that calls the limiter through a service binding. */
  readonly client?: string;
}

/** What one environment deploys. A Worker comes after the Workers that it binds. */
interface Rollout {
  readonly environment: Deployment | undefined;
  readonly before: readonly string[];
  readonly limiters: readonly Deployment[];
  readonly after: readonly string[];
}

/** @param file the configuration of the Worker that runs the limiter, which must be written already */
export function formatDeploySteps(root: string, file: string, plan: DeployPlan): readonly string[] {
  const steps = listRollouts(root, file, plan).flatMap(({ environment, before, limiters, after }) => {
    // Bash, zsh and PowerShell all continue a line that ends in `&&`, and stop at the first failure.
    const formatCommands = (secrets: readonly DeployedSecret[]): string =>
      [
        ...before,
        ...limiters.flatMap((each) => listLimiterCommands(root, each, { ...plan, secrets })),
        ...after,
      ]
        .map((command) => `\n      ${command}`)
        .join(" &&");
    const [first, later] = [formatCommands(plan.secrets), formatCommands([])];
    const scope =
      environment?.env === undefined
        ? ""
        : ` of the ${environment.tool.environmentNoun} ${quote(environment.env)}`;
    return first === later
      ? `Every deployment${scope}:${later}`
      : [
          `The first deployment${scope} adds the missing secrets, and keeps existing ones:${first}`,
          `Later deployments${scope}:${later}`,
        ];
  });
  return (plan.objects ?? plan.origin ?? plan.client) === undefined
    ? steps
    : [
        ...steps,
        "In Workers Builds, each Worker needs its own build. See docs/operations/deployments.md#workers-builds.",
      ];
}

const listDeployed = (config: ConfigFile | undefined): readonly Deployment[] =>
  config === undefined ? [] : listDeployments(config).filter(({ isPreview }) => !isPreview);

/** Workers are paired by their bindings, because their environments may have different names. */
function listRollouts(root: string, file: string, plan: DeployPlan): readonly Rollout[] {
  const limiters = listDeployed(readConfigFile(file));
  if (plan.client !== undefined) return listServiceRollouts(readConfigFile(plan.client), limiters);
  const [objects, origin] = [plan.objects, plan.origin].map((each) =>
    each === undefined ? undefined : readConfigFile(each),
  );
  return limiters.map((limiter) => {
    const owner = findWorker(listDeployed(objects), getObjectsWorker(limiter), limiter);
    const site = findWorker(listDeployed(origin), limiter.origin, limiter);
    const before = [
      owner ? formatDeploy(root, owner) : [],
      origin && site ? listSiteCommands(origin, site) : [],
    ];
    return { environment: limiter, before: before.flat(), limiters: [limiter], after: [] };
  });
}

function listServiceRollouts(site: ConfigFile, limiters: readonly Deployment[]): readonly Rollout[] {
  const findLimiter = (client: Deployment): Deployment | readonly never[] =>
    findWorker(limiters, client.limiterService?.service, client) ?? [];
  const clients = listDeployed(site);
  // Pages chooses the environment by the Git branch, so the limiters of all environments must exist.
  if (isPages(site)) {
    const after = [findDeployScript(site) ?? afterBuild(site, "npx wrangler pages deploy")];
    return [
      { environment: undefined, before: [], limiters: [...new Set(clients.flatMap(findLimiter))], after },
    ];
  }
  return clients.map((client) => ({
    environment: client,
    before: [],
    limiters: [findLimiter(client)].flat(),
    after: listSiteCommands(site, client),
  }));
}

/** If several environments deploy the Worker `name`, the caller's own environment wins. */
function findWorker(workers: readonly Deployment[], name: unknown, caller: Scope): Deployment | undefined {
  const named = workers.filter(({ workerName }) => workerName === name);
  return named.find(({ env }) => env === caller.env) ?? named[0];
}

function listLimiterCommands(root: string, limiter: Deployment, plan: DeployPlan): readonly string[] {
  const build = listBuildCommands(plan.build, limiter);
  const names = plan.secrets.filter(({ env }) => env === limiter.env).map(({ name }) => name);
  const script = findScriptWithSettings(root, limiter);
  const deploy = script ?? formatDeploy(root, limiter);
  if (names.length === 0) return [...build, deploy];
  const path = formatUploadPath(limiter);
  return [
    // The build comes first, so that `secrets` can check which Worker it is for.
    ...build,
    formatSecretsCommand(root, limiter, names),
    // Unlike a separate upload, the flag also works for a Worker whose latest version is not deployed.
    ...(script === undefined && detectWranglerFeatures(root).secretsFile
      ? [formatDeploy(root, limiter, ` --secrets-file ${path}`)]
      : [limiter.tool.uploadSecrets(root, limiter, path), deploy]),
  ];
}

/**
 * Cloudflare's Vite plugin chooses the environment during the build. After a build without one, Wrangler ignores
 * `--env`, and deploys the top level. Node sets the variable, because the shells share no syntax for that.
 */
function listBuildCommands(build: string | undefined, { file, env }: Deployment): readonly string[] {
  if (build === undefined) return [];
  if (env === undefined || detectBuildTool(dirname(file)) === undefined) return [build];
  return [
    `node -e "process.env.CLOUDFLARE_ENV = ${quoteForScript(env)}; child_process.execSync(${quoteForScript(build)}, { stdio: 'inherit' })"`,
  ];
}

/** Lists the commands that deploy an application whose limiter is in another Worker. */
function listSiteCommands(site: ConfigFile, deployment: Deployment): readonly string[] {
  const script = findSiteScript(site, deployment);
  return script === undefined
    ? [
        ...listBuildCommands(findSiteBuild(site), deployment),
        findScriptWithSettings(dirname(site.file), deployment) ??
          formatDeploy(dirname(site.file), deployment),
      ]
    : [script];
}

function findSiteBuild(site: ConfigFile): string | undefined {
  const folder = dirname(site.file);
  if (site.format === "cf") return undefined;
  const needsBuild =
    site.config.main === undefined ||
    detectBuildTool(folder) !== undefined ||
    findProxyReason(site) !== undefined;
  return needsBuild ? findBuildCommand(folder) : undefined;
}

/** Puts the application's build before a command of Wrangler, if it needs one. */
export const afterBuild = (site: ConfigFile, command: string): string =>
  [findSiteBuild(site) ?? [], command].flat().join(" && ");
