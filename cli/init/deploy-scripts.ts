/** Finds the scripts in package.json that a printed deployment runs in place of a bare `wrangler deploy`. */
import { dirname, join, resolve } from "node:path";
import type { ConfigFile } from "../config/config-file.ts";
import { type Deployment, listDeployments } from "../config/deployments.ts";
import { readManifest } from "../config/manifest.ts";
import {
  findScriptsFolder,
  listOwnCommands,
  listScriptCommands,
  type ScriptCommand,
} from "../config/scripts.ts";
import { isSecretFile } from "../config/secret-files.ts";
import { isDefaultConfig, quoteForShell } from "../config/tool.ts";
import { detectBuildTool } from "./dev.ts";

const listUploads = (file: string, name: string): readonly ScriptCommand[] =>
  listScriptCommands(findScriptsFolder(file)).filter(
    ({ script, action }) => script === name && action === "deploy",
  );

/** The values in Onecount's files differ between machines, so such a script can replace KEY_SECRET. */
const replacesSecrets = (file: string, name: string): boolean =>
  listUploads(file, name).some(({ secretsFile }) => secretsFile !== undefined && isSecretFile(secretsFile));

/** After `cf migrate`, the script may still run Wrangler. */
export const findDeployScript = ({ file, format }: ConfigFile): string | undefined =>
  format !== "cf" &&
  isDefaultConfig(dirname(file), file) &&
  "deploy" in readManifest(dirname(file)).scripts &&
  !replacesSecrets(file, "deploy")
    ? "npm run deploy"
    : undefined;

/** Returns the script `deploy` if it deploys this environment of the application. */
export function findSiteScript(site: ConfigFile, { env }: Deployment): string | undefined {
  if (listDeployments(site).filter(({ isPreview }) => !isPreview).length === 1) return findDeployScript(site);
  // A build tool can choose the environment outside the script.
  if (detectBuildTool(dirname(site.file)) !== undefined) return undefined;
  const commands = listOwnCommands(site.file).filter(({ script }) => script === "deploy");
  return commands.length > 0 && commands.every((command) => command.env === env)
    ? findDeployScript(site)
    : undefined;
}

/**
 * Returns the script that deploys only this Worker, if it passes settings that a bare `wrangler deploy` would lose.
 * Without `--keep-vars`, for example, Wrangler deletes the variables that were set in Cloudflare's dashboard.
 */
export function findScriptWithSettings(
  root: string,
  { file, env, workerName }: Deployment,
): string | undefined {
  if (resolve(findScriptsFolder(file)) !== resolve(findScriptsFolder(join(root, "package.json"))))
    return undefined;
  const commands = listOwnCommands(file).filter(
    (each) => each.action === "deploy" && each.env === env && /^deploy\b/.test(each.script),
  );
  const command =
    commands.find(({ script }) => script === "deploy") ??
    (commands.length === 1
      ? commands.find((each) => (each.workerName ?? workerName) === workerName)
      : undefined);
  if (command === undefined || !command.hasSettings) return undefined;
  // A build tool can choose the environment outside the script, so only the script's name tells what it deploys.
  if (env === undefined && command.script !== "deploy" && detectBuildTool(dirname(file)) !== undefined)
    return undefined;
  return listUploads(file, command.script).length === 1 && !replacesSecrets(file, command.script)
    ? `npm run ${quoteForShell(command.script)}`
    : undefined;
}
