/** Finds out whether Cloudflare's Vite plugin builds a Worker. */
import { dirname, join, relative, resolve, sep } from "node:path";
import { decodeText, readBytes } from "../terminal/text.ts";
import { isFile, readManifest } from "./manifest.ts";
import { listEntries } from "./project-files.ts";

export const VITE_PLUGIN = "@cloudflare/vite-plugin";

/** The first version of the plugin that can leave an auxiliary Worker out of the build. */
export const DEV_ONLY_SINCE = "1.39";

const hasPluginInConfig = (folder: string, ...texts: string[]): boolean =>
  listEntries(folder).some(({ name }) => {
    const file = join(folder, name);
    if (!/^vite\.config\.[cm]?[jt]s$/.test(name) || !isFile(file)) {
      return false;
    }
    const config = decodeText(readBytes(file));
    return [VITE_PLUGIN, ...texts].every((text) => config.includes(text));
  });

/**
 * Returns the path from a Worker's folder to the Vite project that builds it. A workspace may list the plugin only at
 * its root, and a Vite project in a parent folder names the Worker's configuration in `configPath`.
 */
export function findViteRoot(folder: string): string | undefined {
  if (VITE_PLUGIN in readManifest(folder).packages || hasPluginInConfig(folder)) {
    return ".";
  }
  for (let inner = resolve(folder); dirname(inner) !== inner; inner = dirname(inner)) {
    const parent = dirname(inner);
    const configPath = `${relative(parent, folder).split(sep).join("/")}/wrangler.`;
    if (hasPluginInConfig(parent, configPath)) {
      return relative(folder, parent);
    }
  }
  return undefined;
}

export const usesVitePlugin = (folder: string): boolean => findViteRoot(folder) !== undefined;
