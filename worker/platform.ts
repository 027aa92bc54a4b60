/**
 * The two things that only the platform's own module, `cloudflare:workers`, provides: the Worker's exports
 * and `waitUntil`.
 */
import type { WorkerExports } from "../coordinator/objects.ts";
import type { WaitUntilContext } from "./owners/wait-until.ts";

export interface Platform {
  /** The Worker's exports, or `undefined` if the platform does not provide them. */
  readonly exported?: WorkerExports;
  /**
   * Returns the context that runs a request's background work, given the request's own execution context. In
   * production the two are equivalent. In a test the execution context belongs to the test, and
   * `waitOnExecutionContext` would wait for the hub connection until it closes after 26 s.
   */
  readonly getBackgroundContext: (ctx: WaitUntilContext) => WaitUntilContext;
}

/**
 * The first request imports the module dynamically, because routers with a limiter are also tested in Node,
 * which has no such module. In Node, and in older runtimes whose module has no `waitUntil`, the execution
 * context runs the background work.
 */
export async function loadPlatform(): Promise<Platform> {
  try {
    const { exports, waitUntil } = await import("cloudflare:workers");
    return {
      exported: exports as WorkerExports,
      // Each request gets its own object, because the object is the key under which its wake-up callback is
      // stored.
      getBackgroundContext: typeof waitUntil === "function" ? () => ({ waitUntil }) : (ctx) => ctx,
    };
  } catch {
    return { getBackgroundContext: (ctx) => ctx };
  }
}
