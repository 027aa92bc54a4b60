import type { Context, Env as HonoEnv, MiddlewareHandler } from "hono";
import type { CheckedPlan, MiddlewareOptions } from "../create-limiter/middleware-types.ts";
import type { OnecountLimiter, RuleNameHint, RulePlanNames } from "../create-limiter/types.ts";
import { createMiddleware } from "./from-options.ts";
import { createHonoMiddleware } from "./hono-adapter.ts";
import type { PerRuleOptions } from "./options.ts";
import type { RateLimitInfo } from "./rate-limit-info.ts";
import { createRoute } from "./route-factory.ts";

export type { RateLimitInfo };

interface LimiterVariables {
  /** The client's quota, or `undefined` if no rule reports one. */
  rateLimit: RateLimitInfo | undefined;
}

declare module "hono" {
  // The variable is inherited, so that an application can declare its own `rateLimit` in this interface.
  interface ContextVariableMap extends LimiterVariables {}
}

/**
 * Rate limiting middleware for Hono 4: `app.use(rateLimiter())`. Register it after the authentication that
 * `customerOf` reads, and before anything that should not run for rejected requests. It limits the requests
 * that reach it and match a rule.
 *
 * The middleware responds to rejected requests. Allowed requests get the quota headers, and handlers can read
 * the quota from `c.get("rateLimit")`. A rule whose action is `tag` sets headers on `c.req.raw`.
 *
 * Call it once per Worker. A call inside a handler reuses the limiter of the first call with the same
 * options. See `withRateLimit` for what happens if the Durable Objects are missing.
 */
export function rateLimiter<Env = unknown>(options: PerRuleOptions<Env, Context> = {}): MiddlewareHandler {
  return createHonoMiddleware(createMiddleware(options, []));
}

/** Hono's own default, under which `c.get` and `c.env` accept any name. */
// biome-ignore lint/suspicious/noExplicitAny: Hono's types require it
type AnyEnv = any;

/**
 * Applies the named rules of a limiter to a Hono route. Rejected requests get a 429 response, and never reach the handler. Register it
 * after the authentication that its functions read.
 *
 * @example
 * app.post("/login", rateLimit(limiter, "login"), login);
 * app.use("/api/*", rateLimit(limiter, "api", { key: (c) => c.get("user").id, plan: (c) => c.get("user").plan }));
 */
export function rateLimit<
  Plans extends RulePlanNames,
  Name extends keyof Plans & string,
  E extends HonoEnv = AnyEnv,
  const Plan extends string | null | undefined = Plans[Name],
>(
  limiter: OnecountLimiter<Plans>,
  rules: Name | readonly Name[],
  options?: MiddlewareOptions<Name, Context<E>, E["Bindings"], CheckedPlan<Plan, Plans[Name]>>,
): MiddlewareHandler<E>;
/**
 * Applies a limiter to a Hono app: the rules that have `match`, and those of the variable RULES. If the limiter has a single rule in
 * code, that rule needs no `match`.
 *
 * @example
 * app.use(rateLimit(limiter));
 */
export function rateLimit<
  Plans extends RulePlanNames,
  E extends HonoEnv = AnyEnv,
  const Plan extends string | null | undefined = Plans[keyof Plans],
>(
  limiter: OnecountLimiter<Plans>,
  options?:
    | RuleNameHint
    | MiddlewareOptions<
        keyof Plans & string,
        Context<E>,
        E["Bindings"],
        CheckedPlan<Plan, Plans[keyof Plans]>
      >,
): MiddlewareHandler<E>;
export function rateLimit(limiter: unknown, ...args: unknown[]): MiddlewareHandler {
  return createHonoMiddleware(createRoute(limiter, args));
}
