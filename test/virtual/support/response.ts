/** Carries a response from a Worker to the test, as an HTTP connection does. */
import type { Driver } from "./driver.ts";
import type { Invocation } from "./invocation.ts";

/** The connection takes this many chunks that the test has not read. */
const BUFFERED_CHUNKS = 256;

/**
 * Starts to receive the body, whether or not the test reads it. Reading it advances the clock.
 * @param signal is aborted when the client has disconnected
 */
export function receiveResponse(
  response: Response,
  invocation: Invocation,
  driver: Driver,
  signal: AbortSignal,
  disconnect: () => void,
): Response {
  if (response.body === null) {
    invocation.finishResponse();
    return response;
  }
  const reader = response.body.getReader();
  const chunks: Uint8Array[] = [];
  let end: { readonly error?: unknown } | undefined;
  let wakeClient = (): void => {};
  let wakeWorker = (): void => {};
  const finish = (outcome: { readonly error?: unknown }): void => {
    end ??= outcome;
    invocation.finishResponse();
    wakeClient();
  };
  const cancel = (): void => {
    finish({ error: signal.reason });
    reader.cancel(signal.reason).catch(() => {});
  };
  async function pump(): Promise<void> {
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      chunks.push(chunk.value);
      wakeClient();
      if (chunks.length >= BUFFERED_CHUNKS) {
        await new Promise<void>((resolve) => {
          wakeWorker = resolve;
        });
      }
    }
  }
  async function pull(controller: ReadableStreamDefaultController): Promise<void> {
    if (chunks.length === 0 && end === undefined) {
      const arrival = new Promise<void>((resolve) => {
        wakeClient = resolve;
      });
      await driver.wait(arrival, "The response body");
    }
    if (chunks.length > 0) {
      controller.enqueue(chunks.shift());
    } else if (end?.error === undefined) {
      controller.close();
    } else {
      controller.error(end.error);
    }
    wakeWorker();
  }

  if (signal.aborted) {
    cancel();
  } else {
    signal.addEventListener("abort", cancel);
  }
  invocation.onEnd(() => end ?? finish({ error: new Error("The isolate was evicted") }));
  pump()
    .then(
      () => finish({}),
      (error: unknown) => finish({ error }),
    )
    // Node keeps a request's signal until it collects the request, so the listener would keep the whole deployment in memory.
    .finally(() => signal.removeEventListener("abort", cancel));
  return new Response(new ReadableStream({ pull, cancel: disconnect }, { highWaterMark: 0 }), response);
}
