/**
 * Lets the calls of one request share an invocation of the limiter's Worker, because Cloudflare allows a request only 31.
 *
 * An RPC stub belongs to the request that has received it. Calls are known to come from one request if they name the same
 * `Request` or execution context, or if only microtasks run between them.
 */
import { startTimer, stopTimer } from "../../platform/timer.ts";
import { keepAlive } from "./lifetime.ts";
import { dispose, type LimiterService, PROTOCOL_VERSION, type Send } from "./protocol.ts";
import { awaitReply, isProxied } from "./replies.ts";

/** Opening an invocation takes a further message, which most requests would not make up for. */
const DIRECT_CALLS = 2;

/** An invocation has its own limit of 1,000 calls to Durable Objects, and a call can need several. */
const CALLS_PER_INVOCATION = 250;

/** An invocation without calls is closed after this time. */
const IDLE_MS = 1_000;

/** Long enough for a loop to get from one call's result to its next call. */
const ADJACENT_MICROTASKS = 32;

type Work<Result> = (send: Send) => Promise<Result>;

class SharedInvocation {
  #callsLeft = CALLS_PER_INVOCATION;
  #running = 0;
  #idleTimer: ReturnType<typeof startTimer> | undefined;
  #next: Send | undefined;
  readonly #opened: Promise<void>;

  constructor(direct: Send) {
    const release = keepAlive();
    this.#opened = awaitReply(() => direct("open"))
      .then(({ next }) => {
        this.#next = next;
      })
      .finally(release);
  }

  get isAvailable(): boolean {
    return this.#callsLeft > 0 && !this.#isForeign();
  }

  async run<Result>(work: Work<Result>, direct: Send): Promise<Result> {
    this.#callsLeft -= 1;
    this.#running += 1;
    if (this.#idleTimer !== undefined) stopTimer(this.#idleTimer);
    try {
      // The timeout of the first call may have ended together with another request.
      if (this.#next === undefined) await awaitReply(() => this.#opened);
      return await work(this.#isForeign() ? direct : (this.#next as Send));
    } catch (error) {
      this.#callsLeft = 0;
      throw error;
    } finally {
      this.#running -= 1;
      // If the request ends first, the runtime disposes of the stub.
      if (this.#running === 0 && !this.#isForeign())
        this.#idleTimer = startTimer(() => this.#close(), IDLE_MS);
    }
  }

  /** Code can use one `Request` object in several requests. The runtime refuses to copy another request's stub. */
  #isForeign(): boolean {
    try {
      if (this.#next && !isProxied(this.#next)) dispose(Object(this.#next).dup?.());
      return false;
    } catch {
      return true;
    }
  }

  #close(): void {
    this.#callsLeft = 0;
    dispose(this.#next);
  }
}

/** The calls of one request to one binding. */
class CallGroup {
  readonly #direct: Send;
  #calls = 0;
  #shared: SharedInvocation | undefined;

  constructor(service: LimiterService) {
    this.#direct = ((step, ...args) => service.exchange(PROTOCOL_VERSION, step, ...args)) as Send;
  }

  run<Result>(work: Work<Result>): Promise<Result> {
    this.#calls += 1;
    if (this.#calls <= DIRECT_CALLS) return work(this.#direct);
    if (!this.#shared?.isAvailable) this.#shared = new SharedInvocation(this.#direct);
    return this.#shared.run(work, this.#direct);
  }
}

type Groups = Map<LimiterService, CallGroup>;

const GROUPS: unique symbol = Symbol();

/** The groups of the call that has just started or ended. No other request runs while microtasks are pending. */
let adjacent: { readonly groups: Groups } | undefined;

async function offerToAdjacentCalls(groups: Groups): Promise<void> {
  const offer = { groups };
  adjacent = offer;
  for (let turn = 0; turn < ADJACENT_MICROTASKS && adjacent === offer; turn += 1) await undefined;
  if (adjacent === offer) adjacent = undefined;
}

function findGroups(holder: { [GROUPS]?: Groups } | undefined): Groups {
  const groups = holder?.[GROUPS] ?? adjacent?.groups ?? new Map();
  if (holder && Object.isExtensible(holder)) holder[GROUPS] = groups;
  return groups;
}

function runInGroup<Result>(groups: Groups, service: LimiterService, work: Work<Result>): Promise<Result> {
  const group = groups.get(service) ?? new CallGroup(service);
  groups.set(service, group);
  return group.run(work);
}

/** @param ctx the execution context, if it belongs to a single request */
export const runMiddlewareCall = <Result>(
  service: LimiterService,
  ctx: object | undefined,
  work: Work<Result>,
): Promise<Result> => runInGroup(findGroups(ctx), service, work);

export async function runMethodCall<Result>(
  service: LimiterService,
  request: object | undefined,
  work: Work<Result>,
): Promise<Result> {
  const groups = findGroups(request);
  void offerToAdjacentCalls(groups);
  try {
    return await runInGroup(groups, service, work);
  } finally {
    void offerToAdjacentCalls(groups);
  }
}
