/** The entry `onecount/hono`. */
import { createMiddleware } from "../worker/middleware/from-options.ts";
import type { rateLimiter as coreRateLimiter } from "../worker/middleware/hono.ts";
import { createHonoMiddleware } from "../worker/middleware/hono-adapter.ts";
import { PRESET_PLUGINS } from "./plugins.ts";

export { rateLimit } from "../worker/middleware/hono.ts";
export type { RateLimitInfo } from "../worker/middleware/rate-limit-info.ts";

/** Rate limiting for Hono, with the plug-ins `metrics`, `accuracy` and `usage`. */
export const rateLimiter: typeof coreRateLimiter = (options = {}) =>
  createHonoMiddleware(createMiddleware(options, PRESET_PLUGINS));
