/**
 * Decides where the package's bundles are split, so that a user's bundler can drop what a Worker does not import.
 *
 * Bundlers drop whole files of a package that declares `sideEffects: false`. Within a file they keep every top-level statement that might
 * have a side effect, such as building a schema. esbuild puts two modules into the same chunk only if the same entry points reach them.
 * A part that a Worker can do without therefore becomes an additional, temporary entry point.
 *
 * Do not split further than that. Each chunk reuses the same short names, and a bundler that does not minify has to number them.
 */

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
