/** Patches Vitest, so that calls to Durable Objects are faster, polling tolerates a slow machine, and timers stay real. */
// @ts-expect-error: this module of Cloudflare's plug-in has no types.
import { maybeHandleRunRequest } from "cloudflare:test-internal";
import { env } from "cloudflare:workers";
import { vi } from "vitest";

interface Runner {
  import(id: string, options?: object): Promise<unknown>;
  readonly transport: {
    invoke(method: string, args: [id?: string, importer?: string, options?: { cached?: boolean }]): unknown;
  };
}

/**
 * Cloudflare's plug-in sends each import as a request to the Durable Object that runs the tests, even if the module is
 * loaded. It also imports the Worker again for each call to a Durable Object, which takes longer than the call.
 * With this patch, loaded modules need no request.
 */
function reuseLoadedModules(runner: Runner): void {
  const load = runner.import.bind(runner);
  let worker: unknown;
  runner.import = async (id, options) => {
    if (!id.endsWith("/worker/index.ts")) {
      return load(id, options);
    }
    worker ??= await load(id, options);
    return worker;
  };

  const { invoke } = runner.transport;
  let isFetchingModule = false;
  runner.transport.invoke = (method, args) => {
    if (method === "fetchModule" && args[0]?.includes("/chunk-") && args[2]?.cached) {
      return { cache: true };
    }
    isFetchingModule = true;
    const result = invoke(method, args);
    isFetchingModule = false;
    return result;
  };

  // Every other request to that object imports the Worker, so it can run in the caller's context.
  const namespace: { get(name: string): object } = Reflect.get(env, "__VITEST_POOL_WORKERS_RUNNER_OBJECT");
  const getStub = namespace.get.bind(namespace);
  const localStub = { fetch: (_url: string, init: RequestInit): unknown => maybeHandleRunRequest(init) };
  namespace.get = (name) => (worker === undefined || isFetchingModule ? getStub(name) : localStub);
}

/** `vi.waitFor` and `vi.waitUntil` time out after a second by default, and a busy machine can stall for that long. */
function extendPollTimeouts(): void {
  const { waitFor, waitUntil } = vi;
  const withTimeout = (options: number | object = {}) =>
    typeof options === "number" ? options : { timeout: 30_000, ...options };
  vi.waitFor = (callback, options) => waitFor(callback, withTimeout(options));
  vi.waitUntil = (callback, options) => waitUntil(callback, withTimeout(options));
}

/**
 * Tests and Durable Objects share an isolate, and therefore `setTimeout`. A fake timer of an object would fire in the
 * test's context, where it fails with "Cannot perform I/O on behalf of a different Durable Object". Objects also
 * hibernate in real time, however far a fake clock has advanced.
 */
function refuseFakeTimers(): void {
  const { useFakeTimers } = vi;
  vi.useFakeTimers = (options) => {
    if (options?.toFake?.join() !== "Date") {
      throw new Error(
        'In workerd, only { toFake: ["Date"] } is safe. A test of timers belongs in test/virtual.',
      );
    }
    return useFakeTimers(options);
  };
}

// Vitest runs this before each file, and files share an isolate.
if (!Reflect.has(globalThis, "isPatched")) {
  Reflect.set(globalThis, "isPatched", true);
  // The runner is private to Vitest. If an update moves it, the tests only become slower.
  const runner: Runner | undefined = Reflect.get(globalThis, "__vitest_mocker__")?.moduleRunner;
  if (runner !== undefined) {
    reuseLoadedModules(runner);
  }
  extendPollTimeouts();
  refuseFakeTimers();
}
