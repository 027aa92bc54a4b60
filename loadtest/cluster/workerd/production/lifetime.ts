/**
 * Cancels a request 30 s after its response. Local workerd keeps a request for as long as it has `waitUntil` work or an open socket, so
 * this class aborts it. workerd then destroys the request as Cloudflare does: its timers and sockets die, and no `finally` runs.
 *
 * A response with a WebSocket ends when that socket closes. The end of a body cannot be observed without changing the response. An event
 * stream is therefore never cancelled, and any other body counts as complete when the handler returns.
 */
import { native } from "./clock.ts";
import { counters } from "./report.ts";

/** The other end of each socket of a WebSocketPair. */
const otherEnds = new WeakMap<WebSocket, WebSocket>();

export function trackWebSocketPairs(): void {
  const construct = (target: typeof WebSocketPair): object => {
    const pair = new target();
    otherEnds.set(pair[0], pair[1]).set(pair[1], pair[0]);
    return pair;
  };
  Reflect.set(globalThis, "WebSocketPair", new Proxy(WebSocketPair, { construct }));
}

export class Lifetime {
  /** Tests shorten it to cancel a request early, as the CPU limit does. */
  gracePeriodMs = 30_000;
  readonly #ctx: ExecutionContext;
  #hasResponded = false;

  constructor(ctx: ExecutionContext) {
    this.#ctx = ctx;
  }

  /** The handler has returned `result` or thrown, or the client has disconnected. */
  respond(result?: unknown): void {
    if (this.#hasResponded) {
      return;
    }
    this.#hasResponded = true;
    const response = result instanceof Response ? result : undefined;
    if (response?.webSocket) {
      // A socket that is passed on from elsewhere has no end in this request.
      for (const type of ["close", "error"] as const) {
        otherEnds.get(response.webSocket)?.addEventListener(type, () => this.#cancelLater());
      }
    } else if (!response?.headers.get("Content-Type")?.startsWith("text/event-stream")) {
      this.#cancelLater();
    }
  }

  /** A pending timer does not keep a request alive, so this one fires only if something else does. */
  #cancelLater(): void {
    native.setTimeout(() => {
      counters.cancelled += 1;
      this.#ctx.abort("the request was cancelled after its response");
    }, this.gracePeriodMs);
  }
}
