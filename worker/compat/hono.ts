import type { Context, MiddlewareHandler } from "hono";
import { createHonoMiddleware } from "../http/middleware/hono-adapter.ts";
import { createMiddleware } from "./from-options.ts";
import type { PerRuleOptions } from "./options.ts";
/**
 * Rate limiting middleware for Hono: `app.use(rateLimiter())`. Register it after the authentication that
 * `customerOf` reads, and before anything that should not run for rejected requests. It limits the requests
 * that reach it and match a rule.
 *
 * The middleware responds to rejected requests. Allowed requests get the quota headers, and handlers can read
 * the quota from `c.get("rateLimit")`. A rule whose action is `tag` sets headers on `c.req.raw`.
 *
 * Call it once per Worker. A call inside a handler reuses the limiter of the first call with the same
 * options. See `withRateLimit` for what happens if the Durable Objects are missing.
 *
 * @deprecated Use `rateLimit(limiter)`, with a limiter from `createLimiter`.
 */
export function rateLimiter<Env = unknown>(options: PerRuleOptions<Env, Context> = {}): MiddlewareHandler {
  return createHonoMiddleware(createMiddleware(options, []));
}
