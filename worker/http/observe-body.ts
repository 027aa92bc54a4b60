/**
 * Observes a response body on its way to the client. The client gets the same bytes and the same
 * `Content-Length` as without the limiter, and the handler keeps its buffers.
 */
import { isCompressedStreamTruncated, isDecompressionFailure } from "../../platform/errors.ts";
import { startTimer, stopTimer } from "../../platform/timer.ts";
import { type DurationMs, durationMs } from "../../shared/time.ts";
import { getBodyLength } from "./body-length.ts";
import { mayBeForwardedCompressed, splitCompressed } from "./compressed-body.ts";
import type { BodyObserver } from "./small-body.ts";

export interface ObservationEvents {
  /** The body has ended or was cut short. */
  onEnd(isComplete: boolean): void;
  /** The body is still streaming, but the client may have disconnected unnoticed. */
  onClientUnknown(): void;
  /** The body reaches the client, but cannot be read. `onEnd(false)` follows. */
  onUnreadable(cause: string): void;
}

/**
 * Without `enable_request_signal`, nothing reports that the client of a compressed body has disconnected, and
 * Cloudflare cancels the request 30 s later without notice. So the client is only known to be connected, or
 * to have left recently, for a little less than that.
 */
export const CLIENT_KNOWN_FOR: DurationMs = durationMs(25_000);

/**
 * Code around the limiter may drop a response without reading or cancelling its body. If no reader has
 * appeared after this time, the concurrency slot is released. Otherwise the client would be rejected until
 * `hold_max` has passed.
 */
export const UNREAD_BODY_MAX: DurationMs = durationMs(1_000);

/** Where nothing cancels such a request, as in a Durable Object, an endless body would be read forever. */
const UNATTENDED_READ_MAX: DurationMs = durationMs(600_000);

/**
 * Passes each chunk of a response body to the observers as it streams. The response is not delayed, and the
 * client's backpressure still applies. Returns a promise only for a compressed body.
 * @param signal the request's signal, which is aborted when the client disconnects. With the flag
 *   `enable_request_signal` that happens immediately. Without it, a disconnect is noticed when the next chunk
 *   of an uncompressed body cannot be sent.
 */
export function observeBody(
  response: Response,
  body: ReadableStream,
  observers: readonly BodyObserver[],
  signal: AbortSignal,
  events: ObservationEvents,
): Response | Promise<Response> {
  const combined = combineObservers(observers, events);
  if (signal.aborted || !canCopy(response)) {
    combined.end(false);
    return response;
  }
  signal.addEventListener("abort", () => combined.end(false));

  // Observe a copy of a compressed body, because reading the original would decompress it for the client too.
  const length = getBodyLength(response);
  if (length === undefined && mayBeForwardedCompressed(response, body)) {
    return splitCompressed(body).then(
      (streams) => {
        if (streams === undefined) {
          events.onUnreadable("this runtime cannot copy a compressed stream");
          combined.end(false);
          return response;
        }
        void readCopy(streams[1], combined, observers.length > 0, signal, events);
        return new Response(streams[0], response);
      },
      (error: unknown) => {
        combined.end(false);
        throw error;
      },
    );
  }

  // Relay any other body. If its length is known, a `FixedLengthStream` preserves the `Content-Length`.
  const relayed = relay(body, length, combined);
  if (length === undefined) {
    return new Response(relayed, response);
  }
  const { readable, writable } = new FixedLengthStream(length);
  relayed.pipeTo(writable).catch(() => undefined);
  return new Response(readable, response);
}

/** Returns one observer that passes each chunk to all of them, and reports the end of the body only once. */
function combineObservers(observers: readonly BodyObserver[], events: ObservationEvents): BodyObserver {
  let hasEnded = false;
  return {
    read(bytes) {
      for (const observer of observers) {
        observer.read(bytes);
      }
    },
    end(isComplete) {
      if (hasEnded) {
        return;
      }
      hasEnded = true;

      for (const observer of observers) {
        observer.end(isComplete);
      }
      events.onEnd(isComplete);
    },
  };
}

/**
 * Reads the decompressed copy of a body, at the client's pace. The copy keeps the origin's connection open,
 * so it is cancelled as soon as it is no longer needed. Never rejects.
 * @param needsContent false if only the end of the body matters
 */
async function readCopy(
  copy: ReadableStream<Uint8Array>,
  observer: BodyObserver,
  needsContent: boolean,
  signal: AbortSignal,
  events: ObservationEvents,
): Promise<void> {
  const reader = copy.getReader();
  const stop = (): void => {
    observer.end(false);
    reader.cancel().catch(() => undefined);
  };
  if (signal.aborted) {
    return stop();
  }
  signal.addEventListener("abort", stop);

  // If the runtime does not report disconnects, limit how long the copy is read.
  const timers = reportsDisconnects()
    ? []
    : [
        startTimer(events.onClientUnknown, CLIENT_KNOWN_FOR),
        startTimer(stop, needsContent ? UNATTENDED_READ_MAX : CLIENT_KNOWN_FOR),
      ];

  try {
    for (let chunk = await reader.read().catch(endIfEmpty); !chunk.done; chunk = await reader.read()) {
      observer.read(chunk.value);
    }
    observer.end(true);
  } catch (error) {
    // For example, a range of a compressed file cannot be decompressed.
    if (isDecompressionFailure(error)) {
      events.onUnreadable(String(error));
    }
    stop();
  } finally {
    for (const timer of timers) {
      stopTimer(timer);
    }
  }
}

const reportsDisconnects = (): boolean =>
  typeof Cloudflare === "object" && Cloudflare.compatibilityFlags?.enable_request_signal === true;

/**
 * Whether a response can be rebuilt around its body. Fetched responses can have a status or a status text
 * that the constructor refuses, and a body that is already in use fails in the runtime, as it does without
 * the limiter.
 */
function canCopy(response: Response): boolean {
  if (response.bodyUsed || response.body?.locked) {
    return false;
  }

  try {
    new Response(null, response);
    return true;
  } catch {
    return false;
  }
}

/** Returns a stream that reads `body` on demand and shows each chunk to the observer. */
function relay(body: ReadableStream, length: number | undefined, observer: BodyObserver): ReadableStream {
  const reader = body.getReader();
  let relayedBytes = 0;

  // The platform's own streams do not report a disconnect until there is more to send.
  const source: UnderlyingByteSource = {
    type: "bytes",
    async pull(controller) {
      try {
        for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
          const bytes = copyBytes(chunk.value);
          // Skip empty chunks. Handlers may write them, but a byte stream does not accept them.
          if (bytes.byteLength === 0) {
            continue;
          }

          observer.read(bytes);
          relayedBytes += bytes.byteLength;
          // Report the end with the last byte. A client that knows the length may disconnect before the stream closes.
          if (relayedBytes === length) {
            observer.end(true);
          }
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

/**
 * Treats a truncation at the first read as the end of the body. An origin may label an empty body as compressed. The
 * runtime forwards such a body, but fails to decompress it.
 */
function endIfEmpty(error: unknown): ReadableStreamReadResult {
  if (isCompressedStreamTruncated(error)) {
    return { done: true };
  }
  throw error;
}

/**
 * Copies a chunk, because a byte stream detaches the buffer of each chunk that it is given, and the handler may still
 * need its own.
 */
function copyBytes(chunk: unknown): Uint8Array {
  if (ArrayBuffer.isView(chunk)) {
    return new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.byteLength).slice();
  }
  if (chunk instanceof ArrayBuffer) {
    return new Uint8Array(chunk.slice(0));
  }
  if (typeof chunk === "string") {
    return new TextEncoder().encode(chunk);
  }
  throw new TypeError("A response body can only contain bytes and strings.");
}
