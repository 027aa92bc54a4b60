/** The entry `onecount/core/itty`: the middleware for itty-router, without any plug-in. */
export { finishRateLimit, type RateLimitInfo, rateLimit } from "../worker/middleware/itty.ts";
