/**
 * The main entry, `onecount`: the middleware for a plain Worker, and the classes that every Worker must
 * export.
 */

/**
 * The bindings and variables that the limiter reads. Use it as `interface Env extends RateLimitEnv { … }`.
 */
export type { Env as RateLimitEnv } from "../platform/env.ts";
export { KeyOwner, RegionHub } from "../presets/objects.ts";
export type { HeaderStyle } from "../shared/headers.ts";
export type { QuotaWarning } from "../shared/protocol/quota-warning.ts";
export { RateLimiter } from "./api/service-binding.ts";
export {
  type LimitedMessage,
  type LimitMessage,
  type MessageDecision,
  type MessageLimiterOptions,
  messageLimiter,
} from "./middleware/messages.ts";
export type { Customer, Denied, Options } from "./middleware/options.ts";
export { rateLimitOf, withRateLimit } from "./middleware/plain.ts";
export type { RateLimitInfo } from "./middleware/rate-limit-info.ts";
export type { RuleOption, RulesOption } from "./rules-option.ts";
export { REFUSE, type SmallBody } from "./small-body.ts";
