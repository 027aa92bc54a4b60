/** The entry `onecount/core/hono`: the middleware for Hono, without any plug-in. */
export { type RateLimitInfo, rateLimit, rateLimiter } from "../worker/middleware/hono.ts";
