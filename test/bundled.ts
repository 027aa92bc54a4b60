/**
 * Tests in workerd get their code bundled. Otherwise Vite transforms some 240 modules for each project and sends them
 * to each isolate one by one, which takes a third of an isolate's start.
 */
import { globSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import type { Plugin } from "vitest/config";
import { ROOT } from "../scripts/entries.ts";

/** All that Vitest asks for by name. The rest is in chunks that these share, so an isolate has one copy of each module. */
const ENTRIES = ["worker/index.ts", "test/workerd/{quiet,pace,log-budget}.ts", "test/workerd/**/*.test.ts"];
const CHUNK = /\bchunk-[A-Z\d]{8}\.ts$/;

/** Code and source maps by their paths. An entry has the path of its source, and nothing is written there. */
async function bundle(): Promise<ReadonlyMap<string, string>> {
  const { outputFiles } = await build({
    absWorkingDir: ROOT,
    entryPoints: globSync(ENTRIES, { cwd: ROOT }),
    outbase: ROOT,
    outdir: ROOT,
    outExtension: { ".js": ".ts" },
    write: false,
    allowOverwrite: true,
    bundle: true,
    splitting: true,
    format: "esm",
    conditions: ["workerd", "worker", "browser"],
    external: ["vitest", "cloudflare:*", "node:*"],
    sourcemap: "external",
    sourcesContent: false,
  });
  return new Map(outputFiles.map(({ path, text }) => [path, text]));
}

let files: ReturnType<typeof bundle> | undefined;

/**
 * @param mapsChunks whether a stack names the product's files and lines, not only its functions. The maps are two thirds of what
 * an isolate is sent.
 */
export function bundled(mapsChunks: boolean): Plugin {
  /** To run a test again when a source changes, Vitest has to see the sources themselves. */
  let isWatching = false;
  const fileAt = async (path: string): Promise<string | undefined> => {
    if (isWatching) return undefined;
    files ??= bundle();
    return (await files).get(path);
  };
  return {
    name: "bundled",
    enforce: "pre",
    // Vitest's cache looks at a test's own text alone, and would miss a change in what the test imports.
    config: () => ({ test: { fsModuleCache: false } }),
    configureVitest({ vitest }) {
      isWatching = vitest.config.watch;
    },
    resolveId(id) {
      const [chunk] = CHUNK.exec(id) ?? [];
      return chunk && join(ROOT, chunk);
    },
    async load(id) {
      const code = await fileAt(id);
      if (code === undefined) return undefined;
      if (CHUNK.test(id) && !mapsChunks) return { code, map: { mappings: "" } };
      return { code, map: (await fileAt(`${id}.map`)) ?? null };
    },
  };
}
