/** Pauses all calls to a provider, worldwide, for as long as the provider's `Retry-After` header asks. */
import { createLimiter, toResponse } from "onecount";

export { KeyOwner } from "onecount";

const limiter = createLimiter({
  rules: { provider: { limit: 600, window: "1m", exact: true } },
});

/** `Retry-After` is a number of seconds or a date. Without a valid value, the pause is one minute. */
function parseRetryAfter({ headers }: Response): number {
  const value = headers.get("Retry-After") ?? "";
  const seconds = /^\d+(\.\d+)?$/.test(value) ? Number(value) : (Date.parse(value) - Date.now()) / 1_000;
  return Number.isNaN(seconds) ? 60 : Math.min(Math.max(seconds, 0), 86_400);
}

async function callProvider(request: Request): Promise<Response> {
  const result = await limiter.limit("provider", "all", { request });
  if (!result.success) return toResponse(result);

  const response = await fetch(request);
  if (response.status === 429) await limiter.block("provider", "all", parseRetryAfter(response));
  return response;
}

export default { fetch: callProvider };
