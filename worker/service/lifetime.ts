/** Keeps the application running while it talks to the limiter. */
import { getNativeWorkers } from "../../platform/workers.ts";

/** Keeps the runtime from cancelling the current invocation, until the returned function is called. */
export function keepAlive(ctx?: Partial<ExecutionContext>): () => void {
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  try {
    (ctx ?? getNativeWorkers())?.waitUntil?.(released);
  } catch {
    // There is no invocation during startup. The call itself reports that.
  }
  return release;
}

/** Also calls the listener if the signal is already aborted. */
export const onAbort = (signal: AbortSignal, listener: () => void): void =>
  signal.aborted ? listener() : signal.addEventListener("abort", listener);
