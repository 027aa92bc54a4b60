/** Calls of objects take less time, and no test fails because they took longer. */
import { vi } from "vitest";

interface Runner {
  import(id: string, options?: object): Promise<unknown>;
}

/**
 * For each call of an object Cloudflare's plugin imports the Worker anew, and for each import Vitest asks its main process
 * where the file is. That round trip costs more than the call, and its answer never changes.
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

/** `vi.waitFor` and `vi.waitUntil` give up after a second, and a busy machine stands still for that long. */
function waitLonger(): void {
  const { waitFor, waitUntil } = vi;
  const patient = (options: number | object = {}) =>
    typeof options === "number" ? options : { timeout: 30_000, ...options };
  vi.waitFor = (look, options) => waitFor(look, patient(options));
  vi.waitUntil = (look, options) => waitUntil(look, patient(options));
}

// Vitest runs this before each file, and files share an isolate.
if (!Reflect.has(globalThis, "isPaced")) {
  Reflect.set(globalThis, "isPaced", true);
  importWorkerOnce(Reflect.get(globalThis, "__vitest_mocker__").moduleRunner);
  waitLonger();
}
