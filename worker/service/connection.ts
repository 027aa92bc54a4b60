/** The client's calls to the limiter's Worker. Each has a timeout, also while a request waits in a queue. */
import { getTestHooks } from "../../platform/test-hooks.ts";
import { startTimer, stopTimer } from "../../platform/timer.ts";
import { loadWorkers } from "../../platform/workers.ts";
import { dispose, type LimiterService, PROTOCOL_VERSION, type Reply, type Send } from "./protocol.ts";

/** The limiter's Worker replies at once, unless it has to start or is overloaded. It does not wait for an owner. */
const TIMEOUT_MS = 5_000;

/** Each poll is held for twice as long as the previous one, so a wait of 15 minutes takes 10 calls. */
const FIRST_POLL_MS = 1_000;

/** An outage is logged once. It has ended when no call has failed for this long. */
const OUTAGE_GAP_MS = 60_000;

/** Also calls the listener if the signal is already aborted. */
export const onAbort = (signal: AbortSignal, listener: () => void): void =>
  signal.aborted ? listener() : signal.addEventListener("abort", listener);

/** Rejects if the reply is more than TIMEOUT_MS late. */
export const awaitReply = (sent: Promise<Reply>, holdMs = 0): Promise<Reply> =>
  new Promise((resolve, reject) => {
    const timer = startTimer(() => {
      reject(new Error("timeout"));
      // The limiter then releases what it has reserved for a reply that comes too late.
      sent.then(({ next }) => dispose(next), reject);
    }, TIMEOUT_MS + holdMs);
    sent.then(resolve, reject).then(() => stopTimer(timer));
  });

/**
 * Waits for the result of `enter` or `call`.
 * @param request its client's disconnect ends the wait in a queue
 */
export async function awaitResult(sent: Promise<Reply>, request: Request | undefined): Promise<Reply> {
  let reply = await awaitReply(sent);
  if (!reply.isPending) return reply;
  const next = reply.next as Send;
  let end: () => void = () => {};
  const ended = new Promise<void>((resolve) => {
    end = () => resolve();
  });
  if (request) onAbort(request.signal, end);
  try {
    for (let holdMs = FIRST_POLL_MS; reply.isPending; holdMs *= 2)
      reply = await awaitReply(
        next("poll", holdMs, () => ended),
        holdMs,
      );
    return { ...reply, next };
  } catch (error) {
    dispose(next);
    throw error;
  } finally {
    end();
  }
}

export interface Connection {
  /** False if requests are rejected while the limiter is unreachable. */
  readonly isOpen: boolean;
  /** The middlewares that have functions, as in `Entry.route`. */
  readonly routes: Set<string>;
  /** The number of middlewares. */
  middlewareCount: number;
  /** @param env the bindings that a middleware was given */
  open(env?: object): Promise<Send>;
  report(error: unknown): undefined;
}

/** @param ownEnv the option `env` */
export function createConnection(binding: string, isOpen: boolean, ownEnv: object | undefined): Connection {
  let lastEnv: object | undefined;
  let failedAt = 0;
  return {
    isOpen,
    routes: new Set(),
    middlewareCount: 0,
    async open(env) {
      // The limiter's methods get no bindings, and a test may pass them only to the handler.
      lastEnv = ownEnv ?? env ?? lastEnv;
      const service: LimiterService | undefined =
        Object(lastEnv ?? (await loadWorkers())?.env)[binding] ?? (await getTestHooks()?.getService?.());
      if (service === undefined) throw new Error("no binding");
      return (...message) => service.exchange(PROTOCOL_VERSION, ...message);
    },
    report(error) {
      if (Date.now() - failedAt > OUTAGE_GAP_MS)
        console.error(JSON.stringify({ event: "service-unreachable", binding, error: String(error) }));
      failedAt = Date.now();
    },
  };
}
