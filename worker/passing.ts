/**
 * Observes a response body on its way to the client. The client gets the same bytes and the same `Content-Length` as without the
 * limiter, and the handler keeps its buffers.
 */
import { getBodyLength } from "./body-length.ts";

export interface Onlooker {
  /** @param bytes valid only during the call */
  read(bytes: Uint8Array): void;
  /** @param isWhole false if it broke off, as when the client left */
  end(isWhole: boolean): void;
}

/** A compressed body up to this size may be read faster than the client reads it. The runtime buffers the difference. */
const READ_AHEAD_MAX_BYTES = 1024 * 1024;

/**
 * Shows onlookers each piece of an answer as it passes. The client gets the answer no later, and no faster than it reads.
 * @param left the request's signal, aborted when the client has gone: at once with the flag `enable_request_signal`; without, when the
 * next piece cannot be sent
 * @param ended called when nothing more comes
 */
export function passing(
  response: Response,
  body: ReadableStream,
  onlookers: readonly Onlooker[],
  left: AbortSignal,
  ended: (isWhole: boolean) => void,
): Response {
  let isOver = false;
  const observer: Onlooker = {
    read(bytes) {
      for (const onlooker of onlookers) onlooker.read(bytes);
    },
    end(isWhole) {
      if (isOver) return;
      isOver = true;
      for (const onlooker of onlookers) onlooker.end(isWhole);
      ended(isWhole);
    },
  };
  const skip = (): Response => {
    observer.end(false);
    return response;
  };
  if (!canCopy(response)) return skip();
  const length = getBodyLength(response);
  if (length === undefined && isForwardedCompressed(response, body)) {
    // Reading this body decompresses it. Compressing it again would change its bytes, and a range cannot be decompressed at all.
    // The origin has already produced all of it, so a concurrency slot does not wait for its end.
    if (onlookers.length === 0 || response.status === 206) return skip();
    if (Number(response.headers.get("Content-Length")) <= READ_AHEAD_MAX_BYTES) {
      const [forClient, forOnlookers] = body.tee();
      relay(forOnlookers, undefined, observer)
        .pipeTo(new WritableStream())
        .catch(() => undefined);
      return new Response(forClient, response);
    }
  }
  left.addEventListener("abort", () => observer.end(false));
  const relayed = relay(body, length, observer);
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
function relay(body: ReadableStream, length: number | undefined, observer: Onlooker): ReadableStream {
  const reader = body.getReader();
  let relayedBytes = 0;
  const read = (): Promise<ReadableStreamReadResult> =>
    relayedBytes > 0 ? reader.read() : reader.read().catch(endIfEmpty);
  // The platform's own streams do not say that a client has left until there is something more to send.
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
        // A read that is waiting for the next piece has to hear that there is none.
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
