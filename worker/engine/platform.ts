/**
 * What only the platform's own module, `cloudflare:workers`, provides: the Worker's exports and bindings, and
 * `waitUntil`.
 */
import type { WorkerExports } from "../../coordinator/objects.ts";
import { getNativeWorkers, loadWorkers, type WorkersModule } from "../../platform/workers.ts";
import type { WaitUntilContext } from "./owners/wait-until.ts";

export interface Platform {
  /** The Worker's exports, or `undefined` if the platform does not provide them. */
  readonly exported?: WorkerExports;
  /**
   * The Worker's bindings and `waitUntil`, for code that was not given them. It is `undefined` if the
   * platform provides neither.
   */
  readonly ambient?: { readonly env: object } & WaitUntilContext;
  /**
   * Returns the context that runs a request's background work, given the request's own execution context. In
   * production the two are equivalent. In a test the execution context belongs to the test, and
   * `waitOnExecutionContext` would wait for the hub connection until it closes after 26 s.
   */
  readonly getBackgroundContext: (ctx: WaitUntilContext) => WaitUntilContext;
}

let loaded: Platform | undefined;

/** True if `loadPlatform` could not reach the module. */
export let lacksWorkersModule = false;

/** In older runtimes whose module has no `waitUntil`, the execution context runs the background work. */
export async function loadPlatform(): Promise<Platform> {
  // Only the value is shared, because a request must not await another request's promise.
  loaded ??= createPlatform(await loadWorkers());
  return loaded;
}

function createPlatform(workers: WorkersModule | undefined): Platform {
  lacksWorkersModule = workers === undefined;
  const { env, exports, waitUntil } = workers ?? { env: {} };
  return {
    exported: exports as WorkerExports,
    ...(typeof waitUntil === "function" && { ambient: { env, waitUntil } }),
    // Each request gets its own object, because the object is the key under which its wake-up callback is
    // stored.
    getBackgroundContext: typeof waitUntil === "function" ? () => ({ waitUntil }) : (ctx) => ctx,
  };
}

/** How many frames V8 records for an error. */
const RECORDED_FRAMES = 10;

/**
 * True while modules are evaluated: before any request, or when a handler imports one. The runtime has no flag for this,
 * but it generates random values only in a handler.
 *
 * The recursion keeps the module's top level out of that error's frames. To locate such a frame, V8 would
 * compile the whole Worker again, which takes about 14 ms.
 */
export function isStarting(frames: number = RECORDED_FRAMES): boolean {
  if (frames > 0) {
    return isStarting(frames - 1);
  }
  try {
    crypto.getRandomValues(new Uint8Array(1));
    return false;
  } catch {
    return true;
  }
}

export const hasFlag = (name: string): boolean =>
  typeof Cloudflare === "object" && Cloudflare.compatibilityFlags?.[name] === true;

/**
 * True if an error now makes the deployment fail, and cannot fail a visitor's request. The runtime fills in the Worker's
 * exports when the main module has ended, including any top-level `await`. So only a module that a handler imports finds them.
 * The flag `disallow_importable_env` hides them, as it hides the variables.
 */
export function canFailDeployment(): boolean {
  const workers = getNativeWorkers();
  if (workers === undefined || !isStarting() || hasFlag("disallow_importable_env")) {
    return false;
  }
  return (workers.exports as WorkerExports | undefined)?.default === undefined;
}
