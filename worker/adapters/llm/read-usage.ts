/** Reads a language model's token usage from the body that `costAfter` receives. */
import {
  type BodyObserver,
  CAPTURE,
  type ResponseBodyCapture,
  type SmallBody,
} from "../../http/small-body.ts";
import { type TokenUsage, TokenUsageReader } from "./usage-reader.ts";

export function createUsageObserver(onEnd: (usage: TokenUsage | undefined) => void): BodyObserver {
  const reader = new TokenUsageReader();
  return { read: (bytes) => reader.read(bytes), end: (isComplete) => onEnd(reader.getUsage(isComplete)) };
}

/**
 * Reads the token usage of a response in `costAfter`. The response may be JSON or a stream of any length, in
 * the format of OpenAI, Anthropic, Gemini, Workers AI or Vercel's AI SDK. Resolves when the response has
 * ended, to `undefined` if it did not report its final usage. Call it before any other `await`, because it
 * cannot see a response of which more than 64 KiB have already been sent.
 *
 * @example
 * app.use(rateLimit(limiter, "tokens", {
 *   cost: () => 8_000,
 *   costAfter: async (response, _c, { body }) => (response.ok ? (await readTokenUsage(body))?.totalTokens : 0),
 * }));
 */
export function readTokenUsage(body: SmallBody): Promise<TokenUsage | undefined> {
  const capture = (body as { [CAPTURE]?: ResponseBodyCapture } | null | undefined)?.[CAPTURE];
  if (capture === undefined) {
    throw new TypeError(
      "readTokenUsage: expected the body that costAfter receives. For a Response, use trackTokenUsage.",
    );
  }
  return new Promise((resolve) => {
    const sent = capture.buffer.contents;
    if (sent === undefined) {
      return resolve(undefined);
    }
    const observer = createUsageObserver(resolve);
    observer.read(sent);
    if (capture.isComplete === undefined) {
      capture.observers.push(observer);
    } else {
      observer.end(capture.isComplete);
    }
  });
}
