/**
 * Lets the calls of one request share an invocation of the limiter's Worker, because Cloudflare allows a request only 31.
 *
 * An RPC stub belongs to the request that has received it. Calls are known to come from one request if they name the same
 * `Request` or execution context, or if only microtasks run between them.
 */
import { RefusedError } from "./failures.ts";
import { keepAlive } from "./lifetime.ts";
import { PendingCalls } from "./pending-calls.ts";
import { type LimiterService, PROTOCOL_VERSION, type Reply, type Send } from "./protocol.ts";
import { awaitReply } from "./replies.ts";
import { SharedInvocation, type Work } from "./shared-invocation.ts";

/** Opening an invocation takes a further message, which most requests would not make up for. */
const DIRECT_CALLS = 2;

/** The first idle time of an invocation, and the first pause after a failure. Each doubles whenever it has run out. */
const FIRST_WAIT_MS = 1_000;
const WAIT_MAX_MS = 15 * 60_000;

/**
 * True if Cloudflare may refuse the next invocation of a request that has opened this many. Direct calls, middlewares and
 * other bindings use up an unknown part of the 31. Beyond that the limit evidently does not apply, as in a Durable Object.
 */
const isNearLimit = (invocations: number): boolean => invocations >= 20 && invocations + DIRECT_CALLS <= 31;

/** Long enough for a loop to get from one call's result to its next call. */
const ADJACENT_MICROTASKS = 32;

const doubleWait = (ms: number): number => Math.min(2 * ms, WAIT_MAX_MS);

/** The calls of one request to one binding. */
class CallGroup {
  readonly #direct: Send;
  #calls = 0;
  #invocations = 0;
  #idleMs = FIRST_WAIT_MS;
  #shared: SharedInvocation | undefined;
  /** A failed invocation counts too. Without a pause, an outage would end in refusals, which `onFailure` cannot allow. */
  #pause: { readonly error: unknown; readonly ms: number; readonly until: number } | undefined;

  constructor(service: LimiterService) {
    this.#direct = ((step, ...args) => service.exchange(PROTOCOL_VERSION, step, ...args)) as Send;
  }

  run<Result>(work: Work<Result>): Promise<Result> {
    this.#calls += 1;
    if (this.#calls <= DIRECT_CALLS) {
      return work(this.#direct);
    }
    if (this.#pause && Date.now() < this.#pause.until) {
      return Promise.reject(this.#pause.error);
    }
    if (!this.#shared?.isAvailable) {
      this.#shared = this.#replaceInvocation();
    }
    return this.#shared.run(work, this.#direct);
  }

  #replaceInvocation(): SharedInvocation {
    if (this.#shared?.isForeign) {
      this.#invocations = 0;
    }
    // Otherwise each pause between a WebSocket's messages would use up an invocation.
    if (this.#shared?.hasExpired) {
      this.#idleMs = doubleWait(this.#idleMs);
    }
    return new SharedInvocation(this.#openOrPause(), this.#idleMs);
  }

  async #openOrPause(): Promise<Send> {
    const release = keepAlive();
    try {
      const { next } = await awaitReply(() => this.#open());
      this.#invocations += 1;
      this.#pause = undefined;
      return next;
    } catch (error) {
      const ms = this.#pause ? doubleWait(this.#pause.ms) : FIRST_WAIT_MS;
      this.#pause = { error, ms, until: Date.now() + ms };
      throw error;
    } finally {
      release();
    }
  }

  async #open(): Promise<Reply<"open">> {
    try {
      return await this.#direct("open");
    } catch (error) {
      throw isNearLimit(this.#invocations) ? new RefusedError(String(error)) : error;
    }
  }
}

/** The calls of one request to all bindings. */
class RequestCalls {
  readonly pending: PendingCalls = new PendingCalls();
  readonly #groups = new Map<LimiterService, CallGroup>();

  run<Result>(service: LimiterService, work: Work<Result>): Promise<Result> {
    const group = this.#groups.get(service) ?? new CallGroup(service);
    this.#groups.set(service, group);
    return group.run(work);
  }
}

const CALLS: unique symbol = Symbol();

/** The request of the call that has just started or ended. No other request runs while microtasks are pending. */
let adjacent: { readonly calls: RequestCalls } | undefined;

async function offerToAdjacentCalls(calls: RequestCalls): Promise<void> {
  const offer = { calls };
  adjacent = offer;
  for (let turn = 0; turn < ADJACENT_MICROTASKS && adjacent === offer; turn += 1) {
    await undefined;
  }
  if (adjacent === offer) {
    adjacent = undefined;
  }
}

/** @param owner a `Request`, or an execution context that belongs to a single request */
export function findCalls(owner: object | undefined): RequestCalls {
  const holder: { [CALLS]?: RequestCalls } | undefined = owner;
  const calls = holder?.[CALLS] ?? adjacent?.calls ?? new RequestCalls();
  if (holder && Object.isExtensible(holder)) {
    holder[CALLS] = calls;
  }
  return calls;
}

/** @param length the size of the call's message, in characters */
export async function runMethodCall<Result>(
  service: Promise<LimiterService>,
  request: object | undefined,
  length: number,
  work: Work<Result>,
): Promise<Result> {
  const calls = findCalls(request);
  void offerToAdjacentCalls(calls);
  try {
    return await calls.pending.track(length, async () => calls.run(await service, work));
  } finally {
    void offerToAdjacentCalls(calls);
  }
}
