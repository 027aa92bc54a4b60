/** Shows the handler's response to the limiter. The response reaches the client whatever happens to the limiter. */
import { startTimer, stopTimer } from "../../platform/timer.ts";
import { observeBody, UNREAD_BODY_MAX } from "../http/observe-body.ts";
import { toResponseHead } from "./encode.ts";
import type { HeaderList, Reply, Send, Steps } from "./protocol.ts";
import { awaitReply, isProxied } from "./replies.ts";

/** The body never waits for the limiter. If the limiter falls behind by this many bytes, its copy is cut short. */
const BACKLOG_MAX = 16 << 20;

/** The handler may still use its response, so only a copy is changed. */
export function setHeaders(response: Response, headers: HeaderList = []): Response {
  if (headers.length === 0) {
    return response;
  }
  try {
    const copy = new Response(response.body, response);
    for (const [name, value] of headers) {
      copy.headers.set(name, value);
    }
    return copy;
  } catch {
    // The constructor refuses some responses that `fetch` can return, such as one with status 999.
    return response;
  }
}

export interface Relay {
  readonly next: Send;
  readonly report: (error: unknown) => undefined;
  /** Called when the limiter needs nothing more. */
  readonly close: () => void;
}

/** Resolves to `undefined` if the limiter has failed. */
const trySend = <Step extends keyof Steps>(
  { next, report }: Relay,
  step: Step,
  ...args: Parameters<Steps[Step]>
): Promise<Reply<Step> | undefined> => awaitReply<Reply<Step>>(() => next(step, ...args)).catch(report);

export async function relayResponse(
  given: Response,
  signal: AbortSignal,
  relay: Relay,
  hasThrown?: boolean,
): Promise<Response> {
  const head = { ...toResponseHead(given), ...(hasThrown && { hasThrown }) };
  const { headers, needs } = (await trySend(relay, "finish", head)) ?? {};
  const response = setHeaders(given, headers);
  if (needs) {
    return relayBody(response, signal, relay, needs === "content" ? new BodyCopy() : undefined);
  }
  relay.close();
  return response;
}

async function relayBody(
  response: Response,
  signal: AbortSignal,
  relay: Relay,
  copy: BodyCopy | undefined,
): Promise<Response> {
  const reading = copy?.send(relay.next).catch(relay.report);
  let observed: Response | undefined;
  const timer = startTimer(
    () => observed?.body?.locked === false && trySend(relay, "release"),
    UNREAD_BODY_MAX,
  );
  observed = await observeBody(response, response.body as ReadableStream, copy ? [copy] : [], signal, {
    async onEnd(isComplete) {
      stopTimer(timer);
      // Unlike RPC, the proxy does not keep calls in order.
      if (isProxied(relay.next)) {
        await reading;
      }
      await trySend(relay, "end", isComplete && !copy?.isCut);
      relay.close();
    },
    onClientUnknown: () => trySend(relay, "onClientUnknown"),
    onUnreadable: (cause) => trySend(relay, "onUnreadable", cause),
  });
  return observed;
}

/** The limiter's copy of a response's body. Its stream throws if the limiter has failed. */
class BodyCopy {
  isCut = false;
  #controller: ReadableByteStreamController | undefined;

  async send(next: Send): Promise<void> {
    const source: UnderlyingByteSource = {
      type: "bytes",
      start: (controller) => {
        this.#controller = controller;
      },
    };
    await next("read", new ReadableStream(source, { highWaterMark: BACKLOG_MAX }));
  }

  read(bytes: Uint8Array): void {
    try {
      this.isCut ||= (this.#controller?.desiredSize as number) <= 0;
      if (!this.isCut) {
        this.#controller?.enqueue(bytes.slice());
      }
    } catch {
      this.isCut = true;
    }
    if (this.isCut) {
      this.end();
    }
  }

  end(): void {
    try {
      this.#controller?.close();
      // A pending BYOB read has to be told that the stream has ended.
      this.#controller?.byobRequest?.respond(0);
    } catch {
      this.isCut = true;
    }
    this.#controller = undefined;
  }
}
