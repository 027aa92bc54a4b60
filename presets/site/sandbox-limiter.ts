/**
 * The limiter of a middleware under `next dev` and `next start`. Next.js runs it in a sandbox that reaches neither
 * Durable Objects nor Node's modules, so it has nowhere to count.
 */
import type { Gate } from "../../worker/http/middleware/gate.ts";
import { CREATE_ROUTE } from "../../worker/http/middleware/route-factory.ts";
import { createAttempt } from "../../worker/library/attempt.ts";
import { LimiterError } from "../../worker/library/error.ts";
import type { LimitResult } from "../../worker/operations/result-types.ts";

const PROBLEM =
  "the limiter cannot count in the edge runtime of Next.js outside Cloudflare Workers, so it allows every request there. " +
  "To try these limits, build the site and run it with Wrangler";

const allow = (rules: string | object): LimitResult => ({
  success: true,
  rule: typeof rules === "string" ? rules : String(Object.keys(rules)[0]),
  limit: 0,
  remaining: 0,
  reset: Date.now(),
  retryAfter: 0,
  reason: undefined,
  source: "fallback",
  quotas: [],
});

function throwUnavailable(): never {
  throw new LimiterError("unavailable", PROBLEM);
}

/** As in an outage, requests are allowed, and the other methods throw. */
export function createSandboxLimiter(methods: readonly string[]): object {
  console.warn(JSON.stringify({ event: "misplaced-limiter", problem: PROBLEM }));
  return {
    ...Object.fromEntries(methods.map((name) => [name, throwUnavailable])),
    limit: allow,
    limitAll: allow,
    attempt: createAttempt(async () => ({})),
    protect: (handler: object) => (typeof handler === "function" ? { fetch: handler } : handler),
    [CREATE_ROUTE]: (): Gate => ({ enter: () => undefined }),
  };
}
