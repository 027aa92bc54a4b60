/** Shows the handler's response to the limiter. The response reaches the client whatever happens to the limiter. */
import { startTimer, stopTimer } from "../../platform/timer.ts";
import { observeBody, UNREAD_BODY_MAX } from "../http/observe-body.ts";
import { awaitReply } from "./connection.ts";
import { toResponseHead } from "./encode.ts";
import type { Reply, Send } from "./protocol.ts";

/** The body never waits for the limiter. If the limiter falls behind by this many bytes, its copy is cut short. */
const BACKLOG_MAX = 16 << 20;

/** The handler may still use its response, so only a copy is changed. */
export function setHeaders(response: Response, headers: Reply["headers"] = []): Response {
  if (headers.length === 0) return response;
  try {
    const copy = new Response(response.body, response);
    for (const [name, value] of headers) copy.headers.set(name, value);
    return copy;
  } catch {
    // The constructor refuses some responses that `fetch` can return, such as one with status 999.
    return response;
  }
}

/**
 * @param given the handler's result. Anything but a response counts as a failure, unless `step` is `release`.
 * @param close called when the limiter needs nothing more
 */
export async function relayResponse<Given>(
  given: Given,
  signal: AbortSignal,
  next: Send,
  report: (error: unknown) => undefined,
  close: () => void,
  step: "finish" | "release" = "finish",
): Promise<Given | Response> {
  const send = (...args: Parameters<Send>): Promise<Reply | undefined> =>
    awaitReply(next(...args)).catch(report);
  const isResponse = given instanceof Response;
  const { headers, needs } =
    (await send(step as "finish", isResponse ? toResponseHead(given) : undefined)) ?? {};
  if (!needs) close();
  if (!isResponse) return given;
  const response = setHeaders(given, headers);
  if (!needs) return response;
  let copy: ReadableByteStreamController | undefined;
  let isCut = false;
  if (needs === "content") {
    const source: UnderlyingByteSource = {
      type: "bytes",
      start(controller) {
        copy = controller;
      },
    };
    next("read", new ReadableStream(source, { highWaterMark: BACKLOG_MAX })).catch(report);
  }
  /** Without bytes, it ends the copy. */
  const write = (bytes?: Uint8Array): void => {
    try {
      isCut ||= !!bytes && (copy?.desiredSize as number) <= 0;
      if (bytes && !isCut) {
        copy?.enqueue(bytes.slice());
        return;
      }
      copy?.close();
      // A pending BYOB read has to be told that the stream has ended.
      copy?.byobRequest?.respond(0);
    } catch {
      // The stream has failed together with the limiter.
      isCut = true;
    }
    copy = undefined;
  };
  const observer = { read: write, end: () => write() };
  let observed: Response | undefined;
  const timer = startTimer(() => observed?.body?.locked === false && send("release"), UNREAD_BODY_MAX);
  observed = await observeBody(response, response.body as ReadableStream, copy ? [observer] : [], signal, {
    onEnd(isComplete) {
      stopTimer(timer);
      void send("end", isComplete && !isCut).then(close);
    },
    onClientUnknown: () => send("onClientUnknown"),
    onUnreadable: (cause) => send("onUnreadable", cause),
  });
  return observed;
}
