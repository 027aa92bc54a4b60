/**
 * Evaluates `cloudflare.config.ts`, the configuration of `cf`. It is a program, so it runs in a process of its own.
 * That also keeps the readers of a configuration synchronous.
 */
import { spawnSync } from "node:child_process";
import { dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { escapeUnsafe } from "../../../shared/quote.ts";
import { fail } from "../../terminal/run.ts";
import { isFile } from "../manifest.ts";
import type { Config } from "../worker-config.ts";
import { BUILD_NAME_VARIABLE } from "../workers-builds.ts";

/** The argument of a configuration that is a function. */
export interface CfContext {
  readonly mode: string | undefined;
  readonly isPreview: boolean;
}

export interface CfSettings {
  readonly accountId?: unknown;
  readonly worker?: Config;
  /** The contents of `wrangler.config.ts`, which has the settings of Wrangler's bundler. */
  readonly bundler?: Config;
}

const TIMEOUT_MS = 30_000;
const OUTPUT_MAX_BYTES = 64 * 1024 * 1024;

/** Replaces the helpers of cf and Wrangler in a project that has not installed them yet. */
const HELPERS = `
const same = (value) => value;
export { same as defineConfig, same as defineWorker, same as defineContainer, same as defineWranglerConfig };
const typed = new Proxy({}, { get: (_, name) => (value) => ({
  type: name.replace(/[A-Z]/g, "-$&").toLowerCase(),
  ...(name === "json" || name === "text" ? { value } : value),
}) });
export { typed as bindings, typed as exports, typed as triggers };`;

/** Reads its task from stdin. It writes the result to descriptor 3, because the configuration may print. */
const RUNNER = `
const { readFileSync, createWriteStream } = require("node:fs");
const { registerHooks } = require("node:module");
const { fileURLToPath } = require("node:url");
const { url, text, bundlerUrl, contexts, helpers } = JSON.parse(readFileSync(0, "utf8"));
const toModule = (source) => ({ url: "data:text/javascript," + encodeURIComponent(source), importAttributes: {}, shortCircuit: true });
const hooks = {
  resolve(specifier, context, next) {
    if (specifier === url) return { url, shortCircuit: true };
    // The import of a main module stands for its path. The Worker's code must not run here.
    if (context.importAttributes?.type === "cf-worker") {
      const path = specifier.startsWith(".") ? fileURLToPath(new URL(specifier, context.parentURL)) : specifier;
      return toModule("export default " + JSON.stringify(path));
    }
    try {
      return next(specifier, context);
    } catch (error) {
      if (specifier === "cf/config" || specifier === "wrangler/experimental-config") return toModule(helpers);
      throw error;
    }
  },
  load: (target, context, next) =>
    target === url ? { format: "module-typescript", source: text, shortCircuit: true } : next(target, context),
};
async function evaluate(context) {
  const unwrap = async (value) => (typeof value === "function" ? value(context) : value);
  const config = await unwrap((await import(url)).default);
  const worker = await unwrap(config?.worker);
  if (!worker) return {};
  const env = {};
  for (const [name, binding] of Object.entries(worker.env ?? {}))
    if (binding) env[name] = { ...binding, worker: (await unwrap(binding.worker))?.name ?? binding.worker };
  return {
    accountId: config.accountId,
    worker: { ...worker, env, entrypoint: worker.entrypoint?.default ?? worker.entrypoint },
    bundler: bundlerUrl && (await unwrap((await import(bundlerUrl)).default)),
  };
}
async function run() {
  registerHooks(hooks);
  const results = [];
  for (const context of contexts) results.push(await evaluate(context));
  return JSON.stringify({ results });
}
run()
  .catch((error) => JSON.stringify({ error: String(error?.message ?? error) }))
  .then((json) => createWriteStream("", { fd: 3 }).end(json, () => process.exit()));`;

/** A command reads one file many times. */
const outputs = new Map<string, string>();

/**
 * Returns the settings for each context. Ends the command if the program fails.
 * @param text the file's contents, which need not be written yet
 */
export function evaluateCfConfig(
  file: string,
  text: string,
  contexts: readonly CfContext[],
): readonly CfSettings[] {
  const bundlerFile = join(dirname(file), "wrangler.config.ts");
  const input = JSON.stringify({
    url: pathToFileURL(file).href,
    bundlerUrl: isFile(bundlerFile) ? pathToFileURL(bundlerFile).href : undefined,
    text,
    contexts,
    helpers: HELPERS,
  });
  const output = outputs.getOrInsertComputed(input, () => runProgram(file, input));
  const { results, error } = JSON.parse(output) as { results?: CfSettings[]; error?: string };
  return results ?? fail(`cannot evaluate ${file}: ${escapeUnsafe(String(error))}`);
}

function runProgram(file: string, input: string): string {
  const { output, error, status } = spawnSync(process.execPath, ["--eval", RUNNER], {
    cwd: isFile(file) ? dirname(resolve(file)) : undefined,
    input,
    encoding: "utf8",
    stdio: ["pipe", "ignore", "ignore", "pipe"],
    timeout: TIMEOUT_MS,
    maxBuffer: OUTPUT_MAX_BYTES,
    // Nothing is uploaded, so a second Worker has no reason to refuse the application's build.
    env: { ...process.env, [BUILD_NAME_VARIABLE]: undefined },
  });
  const result = error === undefined ? output[3] : undefined;
  return result || JSON.stringify({ error: error?.message ?? `it exited with code ${status}` });
}
