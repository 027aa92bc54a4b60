/** Creates the files with which `cf` builds a second Worker. It builds one Worker for each package. */
import { join } from "node:path";
import type { FileChange } from "../edit/files.ts";
import { findInstalledPackage, isFile, readManifest } from "../manifest.ts";
import { usesVitePlugin, VITE_PLUGIN } from "../vite.ts";

/** `cf dev` takes the port only from a file. */
export const CF_COMPANION_PORT = 8790;
/** Two development servers that start together could otherwise choose the same port. */
const INSPECTOR_PORT = 9290;

const VITE_CONFIG = [
  `import { cloudflare } from "${VITE_PLUGIN}";`,
  "",
  "export default {",
  `\tplugins: [cloudflare({ inspectorPort: ${INSPECTOR_PORT} })],`,
  `\tserver: { port: ${CF_COMPANION_PORT} },`,
  "\tbuild: { minify: true },",
  "};",
  "",
].join("\n");

const BUNDLER_CONFIG = `export default {
\tminify: true,
\tkeepNames: false,
\tdev: { port: ${CF_COMPANION_PORT}, inspectorPort: ${INSPECTOR_PORT} },
};
`;

/** @param root the application's folder */
export function planCfPackage(root: string, folder: string): readonly FileChange[] {
  // The tools must agree on the format of a build, which the application's versions do.
  const findVersion = (name: string): unknown => {
    const installed = findInstalledPackage(root, name);
    const declared = readManifest(root).packages[name] ?? "latest";
    // The template of cf installs a part of Vite+ under the name vite. It has no command, so the plugin chooses a real Vite.
    if (String(declared).startsWith("npm:")) {
      return "*";
    }
    return installed === undefined ? declared : readManifest(installed).version;
  };
  const tools = usesVitePlugin(root) ? [VITE_PLUGIN, "cf", "vite"] : ["cf", "wrangler"];
  const devDependencies = Object.fromEntries(tools.map((name) => [name, findVersion(name)]));
  const files = {
    "package.json": `${JSON.stringify({ private: true, type: "module", devDependencies }, undefined, "\t")}\n`,
    ".gitignore": "node_modules\n.cloudflare\n.wrangler\n",
    ...(usesVitePlugin(root) ? { "vite.config.ts": VITE_CONFIG } : { "wrangler.config.ts": BUNDLER_CONFIG }),
  };
  return Object.entries(files)
    .map(([name, after]) => ({ file: join(folder, name), before: undefined, after }))
    .filter(({ file }) => !isFile(file));
}
