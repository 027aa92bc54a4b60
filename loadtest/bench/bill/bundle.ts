/** Bundles the package, so that each simulated isolate can evaluate its own copy with its own globals. */
import { join } from "node:path";
import { type BuildOptions, build } from "esbuild";

const GLOBALS = [
  "require",
  "AbortSignal",
  "Date",
  "FixedLengthStream",
  "Request",
  "Response",
  "WebSocketPair",
  "console",
  "crypto",
  "fetch",
  "setTimeout",
  "clearTimeout",
  "virtualNow",
  "virtualRandom",
] as const;

export type Globals = Readonly<Record<(typeof GLOBALS)[number], unknown>>;

/** Evaluates the bundle, and returns its exports. */
export type Bundle = (globals: Globals) => unknown;

/**
 * @param source the root folder of this repository or of a release, by default the former
 * @param input what to bundle, by default the package's main entry
 */
export async function buildBundle(
  source: string = join(import.meta.dirname, "../../.."),
  input: BuildOptions = { entryPoints: [join(source, "presets/library.ts")] },
): Promise<Bundle> {
  const { outputFiles } = await build({
    ...input,
    bundle: true,
    write: false,
    format: "cjs",
    platform: "neutral",
    mainFields: ["module", "main"],
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:workers"],
    supported: { "dynamic-import": false },
    define: { ...input.define, "Date.now": "virtualNow", "Math.random": "virtualRandom" },
    logLevel: "silent",
  });
  const evaluate = new Function("module", "exports", ...GLOBALS, `"use strict";${outputFiles[0]?.text}`);
  return (globals) => {
    const module = { exports: {} };
    evaluate(module, module.exports, ...GLOBALS.map((name) => globals[name]));
    return module.exports;
  };
}
