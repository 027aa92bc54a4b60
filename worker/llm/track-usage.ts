/** Reads a language model's token usage from a response on its way to the client. */
import { observeBody } from "../observe-body.ts";
import type { BodyObserver } from "../small-body.ts";
import { createUsageObserver } from "./read-usage.ts";
import type { TokenUsage } from "./usage-reader.ts";

/** The result of `trackTokenUsage`. */
export interface TrackedResponse {
  /** Return this response to the client. It has the same status, headers and bytes as the original. */
  readonly response: Response;
  /** Resolves when the response has ended: to the usage, or to `undefined` if the model did not report it. It never rejects. */
  readonly usage: Promise<TokenUsage | undefined>;
}

/**
 * Reads the token usage of a response while it streams to the client, for use with `limiter.reserve`. The response may be JSON or a
 * stream of any length, in the format of OpenAI or Anthropic.
 *
 * @example
 * const tracked = await trackTokenUsage(await fetch(request));
 * ctx.waitUntil(tracked.usage.then((usage) => reservation.settle(usage?.totalTokens)));
 * return tracked.response;
 */
export async function trackTokenUsage(response: Response): Promise<TrackedResponse> {
  if (!(response instanceof Response)) throw new TypeError("trackTokenUsage: expected a Response.");
  if (response.body === null) return { response, usage: Promise.resolve(undefined) };
  const observers: BodyObserver[] = [];
  const usage = new Promise<TokenUsage | undefined>((resolve) =>
    observers.push(createUsageObserver(resolve)),
  );
  const ignore = (): void => {};
  const events = { onEnd: ignore, onClientUnknown: ignore, onUnreadable: ignore };
  const { signal } = new AbortController();
  return { response: await observeBody(response, response.body, observers, signal, events), usage };
}
