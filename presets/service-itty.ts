/** The entry `onecount/service/itty`. It is `onecount/itty` without the deprecated form of `rateLimit`, which needs the engine. */
export { finishRateLimit } from "../worker/http/middleware/itty-finish.ts";
export type { RateLimitInfo } from "../worker/http/middleware/rate-limit-info.ts";
export { rateLimit } from "../worker/library/itty.ts";
