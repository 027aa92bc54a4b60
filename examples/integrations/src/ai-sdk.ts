/** Gives each user a daily budget of tokens, and streams the replies of Vercel's AI SDK as plain text. */
import { createAnthropic } from "@ai-sdk/anthropic";
import { createTextStreamResponse, streamText, toTextStream } from "ai";
import { createLimiter, toResponse } from "onecount";

export { KeyOwner } from "onecount";

const limiter = createLimiter({ rules: { tokens: { match: false, limit: 100_000, window: "day" } } });

export default {
  async fetch(request: Request, env: { MODEL_NAME: string; MODEL_KEY: string }, ctx: ExecutionContext) {
    const userId = "ann"; // Replace this with the id of the signed-in user.
    const prompt = await request.text();
    const maxOutputTokens = 1_000;
    const cost = new TextEncoder().encode(prompt).length + maxOutputTokens;
    const reservation = await limiter.reserve("tokens", userId, { cost, request });
    if (!reservation.success) return toResponse(reservation);

    let hasOutput = false;
    const result = streamText({
      model: createAnthropic({ apiKey: env.MODEL_KEY })(env.MODEL_NAME),
      prompt,
      maxOutputTokens,
      onChunk({ chunk }) {
        hasOutput ||= chunk.type.endsWith("-delta") || chunk.type === "tool-call";
      },
    });
    ctx.waitUntil(
      Promise.resolve(result.usage)
        .then((usage) => usage.totalTokens)
        .catch(() => undefined)
        .then((tokens) => (tokens || hasOutput ? reservation.settle(tokens) : reservation.cancel())),
    );
    return createTextStreamResponse({ stream: toTextStream({ stream: result.stream }) });
  },
};
