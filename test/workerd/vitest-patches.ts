/** Patches Vitest, so that calls to Durable Objects are faster, polling tolerates a slow machine, and timers stay real. */
import { vi } from "vitest";

interface Runner {
  import(id: string, options?: object): Promise<unknown>;
}

/**
 * Cloudflare's plug-in imports the Worker again for each call to a Durable Object. For each import, Vitest asks its main
 * process to resolve the path. That round trip takes longer than the call, and its result never changes.
 */
function importWorkerOnce(runner: Runner): void {
  const load = runner.import.bind(runner);
  let worker: unknown;
  runner.import = async (id, options) => {
    if (!id.endsWith("/worker/index.ts")) return load(id, options);
    worker ??= await load(id, options);
    return worker;
  };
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
    if (options?.toFake?.join() !== "Date")
      throw new Error(
        'In workerd, only { toFake: ["Date"] } is safe. A test of timers belongs in test/virtual.',
      );
    return useFakeTimers(options);
  };
}

// Vitest runs this before each file, and files share an isolate.
if (!Reflect.has(globalThis, "isPatched")) {
  Reflect.set(globalThis, "isPatched", true);
  // The runner is private to Vitest. If an update moves it, the tests only become slower.
  const runner: Runner | undefined = Reflect.get(globalThis, "__vitest_mocker__")?.moduleRunner;
  if (runner !== undefined) importWorkerOnce(runner);
  extendPollTimeouts();
  refuseFakeTimers();
}
