/** Reads the live stream while the page is open. Reconnects whenever the stream ends. */

import { NOT_FOUND_MESSAGE } from "../../../../shared/protocol/not-found.ts";
import { reviveUnlimited } from "../../../../shared/unlimited.ts";
import type { LiveMessage } from "../../../api/logic/dashboard-stream.ts";
import { parseErrorDetail } from "../admin.ts";
import { EventStreamReader } from "./event-stream.ts";

/**
 * The stream sends something every few seconds. After this time without a message, the connection counts as
 * dead.
 */
const IDLE_TIMEOUT_MS = 20_000;
const BACKOFF_FIRST_MS = 1_000;
/**
 * The Free plan may cut every stream at its CPU limit, and each new one calls all nine hubs. These two values keep such a
 * page to about one stream a minute. Otherwise it could use up the account's daily requests to Durable Objects.
 */
const BACKOFF_MAX_MS = 90_000;
const STABLE_AFTER_MS = 60_000;

export type StreamStatus =
  | { readonly kind: "connecting" }
  | { readonly kind: "live" }
  /** The next attempt is at `until` (Unix time in milliseconds). */
  | { readonly kind: "waiting"; readonly until: number; readonly why: string }
  /** The token is wrong, so there is no further attempt. */
  | { readonly kind: "refused" };

export interface StreamOptions {
  readonly url: string;
  /** Sent with POST, if given. */
  readonly body?: string;
  readonly token: string;
  onMessage(message: LiveMessage): void;
  onStatus(status: StreamStatus): void;
}

/** Starts reading the stream. Returns a function that stops it. */
export function openLiveStream(options: StreamOptions): () => void {
  const controller = new AbortController();
  void runWithReconnect(options, controller.signal);
  return () => controller.abort();
}

async function runWithReconnect(options: StreamOptions, signal: AbortSignal): Promise<void> {
  let failures = 0;
  let beganAt = 0;
  while (!signal.aborted) {
    options.onStatus({ kind: "connecting" });
    const reason = await readConnection(options, signal, () => {
      beganAt = Date.now();
      options.onStatus({ kind: "live" });
    });
    if (signal.aborted) {
      return;
    }
    if (reason === REFUSED) {
      return options.onStatus({ kind: "refused" });
    }
    // Every stream ends after some time, so the end of a long-lived stream is not a failure.
    const wasStable = beganAt > 0 && Date.now() - beganAt > STABLE_AFTER_MS;
    beganAt = 0;
    if (wasStable) {
      failures = 0;
    }
    // The jitter spreads out the reconnections of pages that lost the same Worker.
    const delayMs = Math.min(BACKOFF_MAX_MS, BACKOFF_FIRST_MS * 2 ** failures) * (0.5 + Math.random() / 2);
    failures += 1;
    options.onStatus({ kind: "waiting", until: Date.now() + delayMs, why: reason });
    await sleep(delayMs, signal);
  }
}

const REFUSED = Symbol("refused");

/** Reads one connection until it ends. Returns the reason. */
async function readConnection(
  { url, body, token, onMessage }: StreamOptions,
  signal: AbortSignal,
  onFirst: () => void,
): Promise<string | typeof REFUSED> {
  const connection = new AbortController();
  const end = () => connection.abort();
  signal.addEventListener("abort", end, { once: true });
  let watchdog = setTimeout(end, IDLE_TIMEOUT_MS);
  try {
    const response = await fetch(url, {
      ...(body !== undefined && { method: "POST", body }),
      headers: { authorization: `Bearer ${token}`, accept: "text/event-stream" },
      cache: "no-store",
      signal: connection.signal,
    });
    if (!response.ok || response.body === null) {
      const detail = parseErrorDetail(await response.text());
      // Without a valid token, every path of the API answers 404. With one, a 404 can mean that the selected
      // client's rule no longer exists.
      const isRefused = response.status !== 404 || detail === undefined || detail === NOT_FOUND_MESSAGE;
      if ([401, 403, 404].includes(response.status) && isRefused) {
        return REFUSED;
      }
      return detail ?? `the Worker responded with ${response.status}`;
    }
    const events = new EventStreamReader();
    let isFirst = true;
    const text = response.body.pipeThrough(new TextDecoderStream());
    for await (const chunk of readChunks(text)) {
      clearTimeout(watchdog);
      watchdog = setTimeout(end, IDLE_TIMEOUT_MS);
      for (const data of events.read(chunk)) {
        if (signal.aborted) {
          return "stopped";
        }
        if (isFirst) {
          onFirst();
        }
        isFirst = false;
        onMessage(JSON.parse(data, reviveUnlimited) as LiveMessage);
      }
    }
    return "the stream ended";
  } catch {
    return connection.signal.aborted ? "the stream timed out" : "the Worker is unreachable";
  } finally {
    clearTimeout(watchdog);
    signal.removeEventListener("abort", end);
    connection.abort();
  }
}

/** Some browsers cannot iterate over streams. */
async function* readChunks(stream: ReadableStream<string>): AsyncGenerator<string> {
  const reader = stream.getReader();
  for (let next = await reader.read(); !next.done; next = await reader.read()) {
    yield next.value;
  }
}

const sleep = (ms: number, signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    const stop = (): void => {
      clearTimeout(timer);
      resolve();
    };
    signal.addEventListener("abort", stop, { once: true });
  });
