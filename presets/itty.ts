/** The entry `onecount/itty`. */
import { type rateLimit as coreRateLimit, createIttyStages } from "../worker/middleware/itty.ts";
import { PRESET_PLUGINS } from "./plugins.ts";

export type { RateLimitInfo } from "../worker/middleware/rate-limit-info.ts";

/** Rate limiting for itty-router, with the plug-ins `metrics`, `accuracy` and `usage`. */
export const rateLimit: typeof coreRateLimit = (options = {}) => createIttyStages(options, PRESET_PLUGINS);
