/** Bundles the package, so that each simulated isolate can evaluate its own copy with its own globals. */
import { join, resolve } from "node:path";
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

/** esbuild starts each module with a comment that has its path. Comments that start with `@` are annotations. */
const MODULE_START = /^(?=\/\/ [^@])/m;
/**
 * These modules are pure, so they are evaluated once for all isolates. With a copy of each class for every isolate, V8
 * could not optimize any property access.
 */
const PURE_MODULE = /^\/\/ (shared|plugins\/\w+\/logic|.*node_modules\/(valibot|msgpackr))\//;

/**
 * @param source the root folder of this repository or of a release, by default the former
 * @param input what to bundle, by default the package's main entry
 */
export async function buildBundle(
  source: string = join(import.meta.dirname, "../.."),
  input: BuildOptions = { entryPoints: ["./presets/library.ts"] },
): Promise<Bundle> {
  const { outputFiles } = await build({
    ...input,
    absWorkingDir: resolve(source),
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
  const [helpers, ...modules] = `"use strict";\n${outputFiles[0]?.text}`.split(MODULE_START);
  const pure = modules.filter((text) => PURE_MODULE.test(text)).join("");
  const stateful = modules.filter((text) => !PURE_MODULE.test(text)).join("");
  const evaluate = new Function(
    `${helpers}${pure}return (function (module, exports, ${GLOBALS}) {\n${stateful}});`,
  )();
  return (globals) => {
    const module = { exports: {} };
    evaluate(module, module.exports, ...GLOBALS.map((name) => globals[name]));
    return module.exports;
  };
}
