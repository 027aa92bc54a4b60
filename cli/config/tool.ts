/** How the project's tool, which is Wrangler or `cf`, names its settings and its commands. All advice gets them here. */
import { basename, dirname, relative, resolve } from "node:path";
import { escapeUnsafe } from "../../shared/quote.ts";
import { toCamelCase } from "./cf/settings.ts";
import { isFile } from "./manifest.ts";
import { usesVitePlugin } from "./vite.ts";
import { CONFIG_NAMES, findWranglerConfig, isCfConfig } from "./wrangler-files.ts";

/** The Worker that a command acts on. */
export interface Target {
  readonly file: string;
  readonly env: string | undefined;
  readonly workerName: string | undefined;
}

/** Commands are run in the folder `root`. */
export interface Tool {
  readonly environmentNoun: string;
  readonly environmentFlag: string;
  /** @param name Wrangler's name of the setting */
  setting(name: string): string;
  command(root: string, file: string, command: string, flags: string): string;
  putSecret(root: string, target: Target, name: string): string;
  listSecrets(root: string, target: Target): string;
}

const formatEnvFlag = ({ env }: Target): string => (env === undefined ? "" : ` --env ${quoteForShell(env)}`);

const WRANGLER: Tool = {
  environmentNoun: "environment",
  environmentFlag: "--env",
  setting: (name) => name,
  command: (root, file, command, flags) =>
    `npx wrangler ${command}${isDefaultConfig(root, file) ? "" : formatConfigFlag(root, file)}${flags}`,
  putSecret: (root, target, name) =>
    WRANGLER.command(root, target.file, `secret put ${name}`, formatEnvFlag(target)),
  listSecrets: (root, target) => WRANGLER.command(root, target.file, "secret list", formatEnvFlag(target)),
};

const CF: Tool = {
  environmentNoun: "mode",
  environmentFlag: "--mode",
  setting: toCamelCase,
  command(root, file, command, flags) {
    if (isDefaultConfig(root, file)) return `npx cf ${command}${flags}`;
    // cf finds Vite in a parent folder, but looks for Wrangler only in the Worker's own package.
    const install = usesVitePlugin(root) ? "" : "npm install && ";
    return `(cd ${quoteForShell(relative(root, dirname(file)))} && ${install}npx cf ${command}${flags})`;
  },
  // A shell refuses the placeholder, so that pasting the command cannot replace a secret.
  putSecret: (_root, { workerName }, name) =>
    `npx cf workers secrets update ${name} --worker ${workerName} --type secret_text --text <value>`,
  listSecrets: (_root, { workerName }) => `npx cf workers secrets list --worker ${workerName}`,
};

export const getTool = (file: string): Tool => (isCfConfig(file) ? CF : WRANGLER);

/**
 * @param file the configuration of the Worker that the command is for
 * @param flags appended to the command, with a leading space
 */
export const formatCommand = (root: string, file: string, command: string, flags = ""): string =>
  getTool(file).command(root, file, command, flags);

export const formatConfigFlag = (root: string, file: string): string =>
  ` -c ${quoteForShell(relative(root, file))}`;

/** Whether the tool reads this configuration, or will once it is written, without being told to. */
export function isDefaultConfig(root: string, file: string): boolean {
  if (relative(root, dirname(file)) !== "") return false;
  if (isCfConfig(file)) return true;
  return isFile(file) ? findWranglerConfig(root) === resolve(file) : CONFIG_NAMES.includes(basename(file));
}

export const quoteForShell = (path: string): string =>
  /^[\w./@:\\-]+$/.test(path) ? path : `'${escapeUnsafe(path).replaceAll("'", "'\\''")}'`;
