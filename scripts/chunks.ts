/**
 * Decides where the package's bundles are split, so that a user's bundler can drop what a Worker does not import.
 *
 * Bundlers drop whole files of a package that declares `sideEffects: false`. Within a file they keep every top-level statement that might
 * have a side effect, such as building a schema. esbuild puts two modules into the same chunk only if the same entry points reach them.
 * A part that a Worker can do without therefore becomes an additional, temporary entry point.
 *
 * Do not split further than that. Each chunk reuses the same short names, and a bundler that does not minify has to number them.
 */
import { readFile } from "node:fs/promises";
import { basename } from "node:path";
import type { Plugin } from "esbuild";

/** The folder in dist/ for the temporary entry points. The build deletes it. */
export const TEMPORARY_FOLDER = "temporary";

/** The parts that a Worker may import without the other exports of their entry. */
const SEPARATE_PARTS = [
  "presets/objects.ts",
  "presets/core-objects.ts",
  "worker/library/create-limiter.ts",
  "worker/service/client.ts",
  ...["accuracy", "api", "dashboard", "metrics", "usage"].flatMap((plugin) => [
    `plugins/${plugin}/isolate.ts`,
    `plugins/${plugin}/object.ts`,
  ]),
];

/** The temporary entry points, by output name. */
export const TEMPORARY_ENTRIES: Readonly<Record<string, string>> = Object.fromEntries(
  SEPARATE_PARTS.map((source, index) => [`${TEMPORARY_FOLDER}/${index}`, source]),
);

/** The part of the core that each half of a plug-in runs in. */
const HOSTS: Readonly<Record<string, string>> = {
  "isolate.ts": "../../worker/library/build-limiter.ts",
  "object.ts": "../../coordinator/compose.ts",
};

/**
 * Lets each half of a plug-in reach its whole host, without which no Worker has it. Otherwise the core would be split by
 * the modules that each plug-in happens to import.
 */
export const joinPluginsToCore: Plugin = {
  name: "join-plugins-to-core",
  setup({ onLoad }) {
    onLoad({ filter: /[/\\]plugins[/\\]\w+[/\\](?:isolate|object)\.ts$/ }, async ({ path }) => ({
      contents: `${await readFile(path, "utf8")}export {} from "${HOSTS[basename(path)]}";`,
      loader: "ts",
    }));
  },
};
