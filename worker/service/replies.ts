/** Waits for the limiter's replies. Each has a timeout, also while a request waits in a queue. */
import { startTimer, stopTimer } from "../../platform/timer.ts";
import { onAbort } from "./lifetime.ts";
import {
  DISPOSE,
  dispose,
  type FirstReply,
  type MethodResult,
  type MiddlewareVerdict,
  type Pending,
  type RunTask,
  type Send,
} from "./protocol.ts";

/** The limiter's Worker replies at once, unless it has to start or is overloaded. It does not wait for an owner. */
const TIMEOUT_MS = 5_000;

/** The end of a timeout has its own timer, so that a reply still counts if it arrived while the application was computing. */
const GRACE_MS = 100;

/** Each poll is held for twice as long as the previous one, so a wait of 15 minutes takes 10 calls. */
const FIRST_POLL_MS = 1_000;

const PROXY_POLL_INTERVAL_MS = 10;

/** A function from `getPlatformProxy` is no RPC stub. It blocks Node during a call, and accepts no functions. */
export const isProxied = (next: Send): boolean => Object(next)[DISPOSE] === undefined;

/** Rejects if the reply is more than TIMEOUT_MS late. */
export function awaitReply<Reply>(send: () => Reply | PromiseLike<Reply>, holdMs = 0): Promise<Reply> {
  return new Promise((resolve, reject) => {
    let isLate = false;
    const giveUp = (): void => {
      isLate = true;
      reject(new Error("timeout"));
    };
    let timer = startTimer(
      () => {
        timer = startTimer(giveUp, GRACE_MS);
      },
      TIMEOUT_MS + holdMs - GRACE_MS,
    );
    const receive = async (): Promise<void> => {
      try {
        const reply = await send();
        // The limiter then releases what it has reserved.
        if (isLate) {
          dispose(Object(reply).next);
        }
        resolve(reply);
      } catch (error) {
        reject(error);
      }
      stopTimer(timer);
    };
    void receive();
  });
}

/**
 * Waits for the result of `enter` or `call`. If this rejects, it has disposed of `next`.
 * @param request its client's disconnect ends the wait in a queue
 */
export async function awaitResult<Result extends MiddlewareVerdict | MethodResult>(
  first: FirstReply<Result>,
  request: Request | undefined,
  runTask?: RunTask,
): Promise<Result> {
  if (first.kind !== "pending") {
    return first;
  }
  const next = first.next as Send;
  const poller = new Poller(next, request?.signal);
  try {
    return await new Promise<Result>((resolve, reject) => {
      const startTasks = ({ tasks }: Pending): void => {
        for (const [id, task] of tasks) {
          runTask?.(task)
            .then((result) => next("resolve", id, result))
            .catch(reject);
        }
      };
      poller.run<Result>(first, startTasks).then(resolve, reject);
    });
  } catch (error) {
    dispose(next);
    throw error;
  } finally {
    poller.stop();
  }
}

class Poller {
  readonly #next: Send;
  readonly #signal: AbortSignal | undefined;
  #isStopped = false;
  readonly #ended = Promise.withResolvers<void>();
  readonly #end = (): void => this.#ended.resolve();

  constructor(next: Send, signal: AbortSignal | undefined) {
    this.#next = next;
    this.#signal = signal;
    if (signal) {
      onAbort(signal, this.#end);
    }
  }

  async run<Result>(first: Pending, onPending: (reply: Pending) => void): Promise<Result> {
    let reply: MiddlewareVerdict | MethodResult | Pending = first;
    let holdMs = FIRST_POLL_MS;
    while (reply.kind === "pending" && !this.#isStopped) {
      onPending(reply);
      reply = await (isProxied(this.#next) ? this.#pollProxy() : this.#poll(holdMs));
      if (reply.kind === "pending" && reply.tasks.length === 0) {
        holdMs *= 2;
      }
    }
    return reply as Result;
  }

  stop(): void {
    this.#isStopped = true;
    this.#signal?.removeEventListener("abort", this.#end);
    this.#end();
  }

  #poll(holdMs: number): Promise<MiddlewareVerdict | MethodResult | Pending> {
    const next = this.#next;
    return awaitReply(() => next("poll", holdMs, () => this.#ended.promise), holdMs);
  }

  async #pollProxy(): Promise<MiddlewareVerdict | MethodResult | Pending> {
    const next = this.#next;
    await new Promise<void>((resolve) => startTimer(resolve, PROXY_POLL_INTERVAL_MS));
    if (this.#signal?.aborted) {
      await awaitReply(() => next("abort"));
    }
    return awaitReply(() => next("poll", 0));
  }
}
