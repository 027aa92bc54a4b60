/** The context in which the background work of one call runs. */
import type { ContextKind, WaitUntilContext } from "../owners/wait-until.ts";

/** False for a request that code has built, as a cron handler may do to call its own router. */
const isIncoming = (request: Request): boolean =>
  request.headers.has("CF-Connecting-IP") || request.cf !== undefined;

export class Background implements WaitUntilContext {
  readonly request: Request | undefined;
  readonly outlivesClient: boolean;
  readonly #ctx: WaitUntilContext;
  #kind: ContextKind;
  /** Set until `kind` is first read. Most calls have no background work, and never read it. */
  #uncheckedRequest: Request | undefined;

  /** @param kind the kind of the context, provided that `request` is an incoming one */
  constructor(ctx: WaitUntilContext, kind: ContextKind, request: Request | undefined) {
    this.request = request;
    this.outlivesClient = kind === "other";
    this.#ctx = ctx;
    this.#kind = request === undefined ? "other" : kind;
    this.#uncheckedRequest = request;
  }

  get kind(): ContextKind {
    if (this.#uncheckedRequest !== undefined && !isIncoming(this.#uncheckedRequest)) this.#kind = "other";
    this.#uncheckedRequest = undefined;
    return this.#kind;
  }

  makeBrief(): void {
    this.#kind = "other";
  }

  waitUntil(work: Promise<unknown>): void {
    this.#ctx.waitUntil(work);
  }
}
