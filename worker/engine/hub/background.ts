/** The context in which the background work of one call runs. */
import type { CallObservers } from "../hooks/observers.ts";
import type { ContextKind, WaitUntilContext } from "../owners/wait-until.ts";

/** False for a request that code has built, as a cron handler may do to call its own router. */
const isIncoming = (request: Request): boolean =>
  request.headers.has("CF-Connecting-IP") || request.cf !== undefined;

/** The handler behind a middleware. */
export interface Handler {
  readonly hasEnded: boolean;
}

/** Cloudflare cancels background work this long after the end of the response. */
const WAIT_UNTIL_MAX_MS = 30_000;

/** When a call first found that a handler had responded. */
const respondedBy = new WeakMap<Handler, number>();

/**
 * True if part of the time for background work may have passed. A request that makes calls for longer than that time
 * still has an open stream or WebSocket.
 */
function mayBeCancelledSoon(handler: Handler): boolean {
  if (!handler.hasEnded) {
    return false;
  }
  const since = respondedBy.get(handler) ?? Date.now();
  respondedBy.set(handler, since);
  return Date.now() - since <= WAIT_UNTIL_MAX_MS;
}

export class Background implements WaitUntilContext {
  readonly request: Request | undefined;
  readonly outlivesClient: boolean;
  observers: CallObservers | undefined;
  readonly #ctx: WaitUntilContext;
  readonly #handler: Handler | undefined;
  #kind: ContextKind;
  /** Set until `kind` is first read. Most calls have no background work, and never read it. */
  #uncheckedRequest: Request | undefined;

  /**
   * @param kind the kind of the context, provided that `request` is an incoming one
   * @param handler set for a method's call, which may come after the response
   */
  constructor(ctx: WaitUntilContext, kind: ContextKind, request: Request | undefined, handler?: Handler) {
    this.request = request;
    this.outlivesClient = kind === "other";
    this.#ctx = ctx;
    this.#handler = handler;
    this.#kind = request === undefined ? "other" : kind;
    this.#uncheckedRequest = request;
  }

  get kind(): ContextKind {
    if (this.#uncheckedRequest !== undefined && !isIncoming(this.#uncheckedRequest)) {
      this.#kind = "other";
    }
    this.#uncheckedRequest = undefined;
    return this.#handler !== undefined && mayBeCancelledSoon(this.#handler) ? "other" : this.#kind;
  }

  makeBrief(): void {
    this.#kind = "other";
  }

  waitUntil(work: Promise<unknown>): void {
    this.#ctx.waitUntil(work);
  }
}
