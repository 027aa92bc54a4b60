/**
 * Bundles the code of the tests in workerd. Otherwise Vite transforms about 240 modules for each project and sends
 * them to each isolate one by one, which takes a third of an isolate's startup time.
 */
import { globSync } from "node:fs";
import { join, normalize } from "node:path";
import { build } from "esbuild";
import type { Plugin } from "vitest/config";
import { ROOT } from "../scripts/entries.ts";
import { HONO_PACKAGE } from "./hono-package.ts";

/**
 * The files that Vitest requests by name. All other code is in shared chunks, so an isolate has one copy of each
 * module.
 */
const ENTRIES = [
  "worker/index.ts",
  "test/workerd/{capture-console,vitest-patches,log-budget,end-of-test}.ts",
  "test/workerd/**/*.test.ts",
];
/** As entry points, these move into chunks. Otherwise they are part of a test file, and of its source map. */
const LARGE_IMPORTS = ["fast-check", "./schema/openapi.json"];
const CHUNK = /\bchunk-[A-Z\d]{8}\.ts$/;

/** Returns code and source maps by path. An entry point has the path of its source. Nothing is written to disk. */
async function bundle(): Promise<ReadonlyMap<string, string>> {
  const { outputFiles } = await build({
    absWorkingDir: ROOT,
    entryPoints: [...globSync(ENTRIES, { cwd: ROOT }), ...LARGE_IMPORTS],
    outbase: ROOT,
    outdir: ROOT,
    outExtension: { ".js": ".ts" },
    write: false,
    allowOverwrite: true,
    bundle: true,
    splitting: true,
    format: "esm",
    conditions: ["workerd", "worker", "browser"],
    alias: { hono: HONO_PACKAGE },
    external: ["vitest", "cloudflare:*", "node:*"],
    sourcemap: "external",
    sourcesContent: false,
  });
  return new Map(outputFiles.map(({ path, text }) => [path, text]));
}

let files: ReturnType<typeof bundle> | undefined;

/**
 * @param mapsChunks whether stack traces show the product's files and lines as well as its functions. The source
 * maps are two thirds of the data sent to an isolate.
 */
export function bundled(mapsChunks: boolean): Plugin {
  /** In watch mode Vitest must load the sources itself, so that it can rerun a test when one changes. */
  let isWatching = false;
  const getFile = async (path: string): Promise<string | undefined> => {
    if (isWatching) {
      return undefined;
    }
    files ??= bundle();
    // Vite's ids have slashes on Windows too.
    return (await files).get(normalize(path));
  };
  return {
    name: "bundled",
    enforce: "pre",
    config: () => ({
      // Vitest's cache key covers only the test file, so it would miss a change in an imported module.
      test: { fsModuleCache: false },
      // Chunks are JavaScript already.
      oxc: { exclude: [/\.js$/, CHUNK] },
    }),
    configureVitest({ vitest }) {
      isWatching = vitest.config.watch;
    },
    resolveId(id) {
      const [chunk] = CHUNK.exec(id) ?? [];
      return chunk && join(ROOT, chunk);
    },
    async load(id) {
      const code = await getFile(id);
      if (code === undefined) {
        return undefined;
      }
      if (CHUNK.test(id) && !mapsChunks) {
        return { code, map: { mappings: "" } };
      }
      return { code, map: (await getFile(`${id}.map`)) ?? null };
    },
  };
}
