/**
 * Gives each API key 100,000 tokens of a language model per day, with `reserve` instead of a middleware. The model may respond with JSON
 * or with a stream, in any format that onecount/llm reads. Your origin must reject unknown API keys, and must not use more than
 * MAX_TOKENS for one request.
 */
import { createLimiter, toResponse } from "onecount";
import { trackTokenUsage } from "onecount/llm";

export { KeyOwner } from "onecount";

/** Each request reserves this much. It is charged in full if the response reports no usage. */
const MAX_TOKENS = 8_000;

const limiter = createLimiter({ rules: { tokens: { limit: 100_000, window: "day" } } });

export default {
  async fetch(request, _env, ctx) {
    // Origins accept several spellings of this header. Each would get its own budget if the raw header were the key.
    const token = request.headers.get("Authorization")?.match(/^Bearer +([\w.~+/=-]+)$/i)?.[1];
    if (token === undefined) return new Response("Missing API key", { status: 401 });
    const apiKey = `Bearer ${token}`;
    if (new URL(request.url).pathname === "/quota")
      return Response.json((await limiter.peek("tokens", apiKey)).remaining);

    const reservation = await limiter.reserve("tokens", apiKey, { cost: MAX_TOKENS });
    if (!reservation.success) return toResponse(reservation);

    const upstream = await fetch(request).catch(() => new Response("Bad gateway", { status: 502 }));
    // Status 101 is not `ok`, but a WebSocket uses tokens too.
    if (upstream.status >= 300) {
      // A disconnect can cause the failure after the model has started.
      ctx.waitUntil(request.signal.aborted ? reservation.settle() : reservation.cancel());
      return upstream;
    }
    const { response, usage } = await trackTokenUsage(upstream);
    ctx.waitUntil(usage.then((reported) => reservation.settle(reported?.totalTokens)));
    return response;
  },
} satisfies ExportedHandler;
