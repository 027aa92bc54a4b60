/** Reads a language model's token usage from a response on its way to the client. */
import { observeBody } from "../../http/observe-body.ts";
import type { BodyObserver } from "../../http/small-body.ts";
import { createUsageObserver } from "./read-usage.ts";
import { NO_TOKENS, type TokenUsage } from "./token-counts.ts";

/** The result of `trackTokenUsage`. */
export interface TrackedResponse {
  /** Return this response to the client. It has the same status, headers and bytes as the original. */
  readonly response: Response;
  /**
   * Resolves when the response has ended: to the usage, or to `undefined` if the model did not report it. It
   * never rejects.
   */
  readonly usage: Promise<TokenUsage | undefined>;
}

/**
 * Reads the token usage of a response while it streams to the client, for use with `limiter.reserve`. The
 * response may be JSON or a stream of any length, in the format of OpenAI, Anthropic, Gemini, Workers AI or
 * Vercel's AI SDK. A response with an error status uses no tokens, unless it reports some.
 *
 * @example
 * const tracked = await trackTokenUsage(await fetch(request));
 * ctx.waitUntil(tracked.usage.then((usage) => reservation.settle(usage?.totalTokens)));
 * return tracked.response;
 */
export async function trackTokenUsage(response: Response): Promise<TrackedResponse> {
  if (!(response instanceof Response)) {
    throw new TypeError("trackTokenUsage: expected a Response.");
  }
  const unreported = response.status >= 400 ? NO_TOKENS : undefined;
  if (response.body === null) {
    return { response, usage: Promise.resolve(unreported) };
  }
  const { promise: usage, resolve } = Promise.withResolvers<TokenUsage | undefined>();
  const observers: BodyObserver[] = [createUsageObserver((reported) => resolve(reported ?? unreported))];
  const ignore = (): void => {};
  const events = { onEnd: ignore, onClientUnknown: ignore, onUnreadable: ignore };
  const { signal } = new AbortController();
  return { response: await observeBody(response, response.body, observers, signal, events), usage };
}
