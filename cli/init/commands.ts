/** Formats the commands of the project's own tool, which is Wrangler or `cf`. They are run in the folder `root`. */
import { basename, dirname, relative, resolve } from "node:path";
import { usesVitePlugin } from "../check/vite.ts";
import { isFile } from "../terminal/manifest.ts";
import { CONFIG_NAMES, findWranglerConfig, isCfConfig } from "../terminal/wrangler-files.ts";
import { quoteForShell } from "./locate.ts";

export const formatConfigFlag = (root: string, file: string): string =>
  ` -c ${quoteForShell(relative(root, file))}`;

/** Whether the tool reads this configuration, or will once it is written, without being told to. */
export function isDefaultConfig(root: string, file: string): boolean {
  if (relative(root, dirname(file)) !== "") return false;
  if (isCfConfig(file)) return true;
  return isFile(file) ? findWranglerConfig(root) === resolve(file) : CONFIG_NAMES.includes(basename(file));
}

/**
 * @param file the configuration of the Worker that the command is for
 * @param flags appended to the command, with a leading space
 */
export function formatCommand(root: string, file: string, command: string, flags = ""): string {
  const isDefault = isDefaultConfig(root, file);
  if (!isCfConfig(file))
    return `npx wrangler ${command}${isDefault ? "" : formatConfigFlag(root, file)}${flags}`;
  if (isDefault) return `npx cf ${command}${flags}`;
  // cf finds Vite in a parent folder, but looks for Wrangler only in the Worker's own package.
  const install = usesVitePlugin(root) ? "" : "npm install && ";
  return `(cd ${quoteForShell(relative(root, dirname(file)))} && ${install}npx cf ${command}${flags})`;
}
