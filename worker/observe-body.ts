/**
 * Observes a response body on its way to the client. The client gets the same bytes and the same `Content-Length` as without the
 * limiter, and the handler keeps its buffers.
 */
import { getBodyLength } from "./body-length.ts";

export interface BodyObserver {
  /** @param bytes valid only during the call */
  read(bytes: Uint8Array): void;
  /** @param isComplete false if the body was cut short, for example because the client disconnected */
  end(isComplete: boolean): void;
}

/** A compressed body up to this size may be read faster than the client reads it. The runtime buffers the difference. */
const READ_AHEAD_MAX_BYTES = 1024 * 1024;

/**
 * Passes each chunk of a response body to the observers as it streams. The response is not delayed, and the
 * client's backpressure still applies.
 * @param signal the request's signal, which is aborted when the client disconnects. With the flag
 *   `enable_request_signal` that happens immediately. Without it, a disconnect is noticed when the next chunk
 *   cannot be sent.
 * @param onEnd called when the body has ended or was cut short
 */
export function observeBody(
  response: Response,
  body: ReadableStream,
  observers: readonly BodyObserver[],
  signal: AbortSignal,
  onEnd: (isComplete: boolean) => void,
): Response {
  let hasEnded = false;
  const combined: BodyObserver = {
    read(bytes) {
      for (const observer of observers) observer.read(bytes);
    },
    end(isComplete) {
      if (hasEnded) return;
      hasEnded = true;
      for (const observer of observers) observer.end(isComplete);
      onEnd(isComplete);
    },
  };
  const skip = (): Response => {
    combined.end(false);
    return response;
  };
  if (!canCopy(response)) return skip();
  const length = getBodyLength(response);
  if (length === undefined && isForwardedCompressed(response, body)) {
    // Reading this body decompresses it. Compressing it again would change its bytes, and a range cannot be decompressed at all.
    // The origin has already produced all of it, so a concurrency slot does not wait for its end.
    if (observers.length === 0 || response.status === 206) return skip();
    if (Number(response.headers.get("Content-Length")) <= READ_AHEAD_MAX_BYTES) {
      const [forClient, forObservers] = body.tee();
      relay(forObservers, undefined, combined)
        .pipeTo(new WritableStream())
        .catch(() => undefined);
      return new Response(forClient, response);
    }
  }
  signal.addEventListener("abort", () => combined.end(false));
  const relayed = relay(body, length, combined);
  if (length === undefined) return new Response(relayed, response);
  const { readable, writable } = new FixedLengthStream(length);
  relayed.pipeTo(writable).catch(() => undefined);
  return new Response(readable, response);
}

/**
 * Whether a response can be rebuilt around its body. Fetched responses can have a status or a status text that the constructor
 * refuses, and a body that is already in use fails in the runtime, as it does without the limiter.
 */
function canCopy(response: Response): boolean {
  if (response.bodyUsed || response.body?.locked) return false;
  try {
    new Response(null, response);
    return true;
  } catch {
    return false;
  }
}

/** Whether this looks like a complete compressed body from `fetch`, which the runtime forwards without decompressing it. */
function isForwardedCompressed({ headers, status }: Response, body: ReadableStream): boolean {
  const encoding = headers.get("Content-Encoding");
  if (encoding !== "gzip" && encoding !== "br") return false;
  if (status !== 206 && !headers.has("Content-Length")) return false;
  try {
    // Fetched bodies are byte streams. Streams that code has transformed usually are not.
    body.getReader({ mode: "byob" }).releaseLock();
    return true;
  } catch {
    return false;
  }
}

/** Returns a stream that reads `body` on demand and shows each chunk to the observer. */
function relay(body: ReadableStream, length: number | undefined, observer: BodyObserver): ReadableStream {
  const reader = body.getReader();
  let relayedBytes = 0;
  const read = (): Promise<ReadableStreamReadResult> =>
    relayedBytes > 0 ? reader.read() : reader.read().catch(endIfEmpty);
  // The platform's own streams do not report a disconnect until there is more to send.
  const source: UnderlyingByteSource = {
    type: "bytes",
    async pull(controller) {
      try {
        for (let chunk = await read(); !chunk.done; chunk = await read()) {
          const bytes = copyBytes(chunk.value);
          // Handlers may write empty chunks, which a byte stream does not accept.
          if (bytes.byteLength === 0) continue;
          observer.read(bytes);
          relayedBytes += bytes.byteLength;
          // A client that knows the length may disconnect after the last byte, before the stream closes.
          if (relayedBytes === length) observer.end(true);
          controller.enqueue(bytes);
          return;
        }
        controller.close();
        // A pending BYOB read has to be told that the stream has ended.
        controller.byobRequest?.respond(0);
        observer.end(true);
      } catch (error) {
        controller.error(error);
        observer.end(false);
      }
    },
    cancel(reason) {
      observer.end(false);
      return reader.cancel(reason);
    },
  };
  return new ReadableStream(source);
}

/** An origin may label an empty body as compressed. The runtime forwards such a body, but fails to decompress it. */
function endIfEmpty(error: unknown): ReadableStreamReadResult {
  if (String(error).includes("compressed stream ended prematurely")) return { done: true };
  throw error;
}

/** A byte stream detaches the buffer of each chunk that it is given. The handler may still need its own, so this copies it. */
function copyBytes(chunk: unknown): Uint8Array {
  if (ArrayBuffer.isView(chunk))
    return new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.byteLength).slice();
  if (chunk instanceof ArrayBuffer) return new Uint8Array(chunk.slice(0));
  if (typeof chunk === "string") return new TextEncoder().encode(chunk);
  throw new TypeError("A response body can only contain bytes and strings.");
}
