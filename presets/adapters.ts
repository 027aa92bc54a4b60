/** The entry `onecount/adapters`: makes a limiter fit the interfaces that other libraries expect. */
export { type BetterAuthStorage, createBetterAuthStorage } from "../worker/adapters/better-auth.ts";
export {
  createRateLimitBinding,
  type RateLimitBinding,
  type RateLimitBindingOptions,
} from "../worker/adapters/binding.ts";
