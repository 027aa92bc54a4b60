/** Loads the installed package when a framework's build runs in Node, as in `next start` or during prerendering. */
import { getBuiltinModule, getProcess } from "../../testing/node/builtins.ts";
import type { Plugin } from "../../worker/engine/hooks/plugin.ts";
import { LimiterError } from "../../worker/library/error.ts";
import type { LimiterOptions } from "../../worker/library/types.ts";

type Require = (specifier: string) => Readonly<Record<string, unknown>>;

interface NodeModules {
  createRequire(from: string): Require;
}

const CORE = "onecount/core";

/** Returns `undefined` in the edge runtime of Next.js. An import would make the bundler include the engine. */
export function loadNodeLimiter(options: LimiterOptions): object | undefined {
  // Next.js defines this global in its sandbox, where every function of `process` throws.
  if ("EdgeRuntime" in globalThis) {
    return undefined;
  }
  const load = findPackageLoader();
  const plugins = options.plugins?.map((plugin) =>
    "kind" in plugin && plugin.kind === "built-in"
      ? (load(`onecount/${plugin.name}`)[plugin.name] as Plugin)
      : plugin,
  );
  const createLimiter = load(CORE).createLimiter as (options: LimiterOptions) => object;
  return createLimiter({ ...options, ...(plugins && { plugins }) });
}

/** A server may start outside its project, and a bundler may replace a module's URL, so both places are tried. */
function findPackageLoader(): Require {
  const modules = getBuiltinModule<NodeModules>("node:module");
  let reason: unknown = "this runtime cannot load it";
  for (const from of [(import.meta as { url?: string }).url, `${getProcess()?.cwd?.()}/`]) {
    try {
      const load = modules?.createRequire(String(from));
      if (load?.(CORE) !== undefined) {
        return load;
      }
    } catch (error) {
      reason = error;
    }
  }
  throw new LimiterError(
    "invalid-config",
    `Outside Cloudflare Workers, a built site needs the installed package onecount: ${reason}`,
  );
}
