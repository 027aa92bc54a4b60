/** Lets a command clean up its processes and files in its `finally` blocks when it is interrupted. */

import { fail } from "../../cli/terminal/run.ts";

/**
 * Runs `work` with a signal that Ctrl-C aborts.
 * @param ExpectedError errors of this class are printed without a stack trace
 */
export async function stoppable<T>(
  work: (signal: AbortSignal) => Promise<T>,
  ExpectedError?: new () => Error,
): Promise<T> {
  const stopped = new AbortController();
  const stop = (): void => stopped.abort();
  const signals = ["SIGINT", "SIGTERM"] as const;
  for (const signal of signals) {
    process.on(signal, stop);
  }
  try {
    return await work(stopped.signal);
  } catch (error) {
    if (stopped.signal.aborted) {
      fail("stopped");
    }
    if (ExpectedError !== undefined && error instanceof ExpectedError) {
      fail(error.message);
    }
    throw error;
  } finally {
    for (const signal of signals) {
      process.off(signal, stop);
    }
  }
}
