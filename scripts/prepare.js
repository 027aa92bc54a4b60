/**
 * `prepare`: npm runs it for whoever installs this repository by its URL or its folder, and then takes what `files` of
 * package.json names. JavaScript, as the Node of a linked folder may read no types.
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = resolve(fileURLToPath(new URL("..", import.meta.url)));

// `npm ci` in the repository itself runs it, too, where nobody imports the package; `npm pack` has `prepack`.
const isInstalledElsewhere = process.env.npm_config_local_prefix !== ROOT;

if (isInstalledElsewhere) {
  if (existsSync(`${ROOT}/node_modules/esbuild`)) await import("./build.ts");
  else {
    console.error(
      `onecount: cannot be built in ${ROOT}, which has no node_modules; run \`npm ci\` there first`,
    );
    process.exitCode = 1;
  }
}
