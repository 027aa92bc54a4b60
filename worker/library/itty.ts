import type { IRequest } from "itty-router";
import type { NotInferred } from "../http/middleware/handler-types.ts";
import { createRouteHandler } from "../http/middleware/itty-stages.ts";
import type { IttyMiddleware } from "../http/middleware/itty-types.ts";
import type { CheckedPlan, MiddlewareOptions } from "../http/middleware/middleware-types.ts";
import { createRoute } from "../http/middleware/route-factory.ts";
import type { OnecountLimiter, RuleNameHint, RulePlanNames } from "./types.ts";

/**
 * Applies the named rules of a limiter to an itty-router route. Rejected requests get a 429 response, and
 * never reach the next handler. Add `finishRateLimit` to the router's `finally` stage.
 *
 * @example
 * const router = AutoRouter({ finally: [finishRateLimit] });
 * router.post("/login", rateLimit(limiter, "login"), login);
 */
export function rateLimit<
  Plans extends RulePlanNames,
  Name extends keyof Plans & string,
  Env = Cloudflare.Env,
  const Plan extends string | null | undefined = Plans[Name],
  Unsupported = unknown,
>(
  limiter: OnecountLimiter<Plans, Unsupported>,
  rules: Name | readonly Name[],
  options?: MiddlewareOptions<Name, IRequest, Env, CheckedPlan<Plan, Plans[Name]>> & NotInferred<Unsupported>,
): IttyMiddleware;
/**
 * Applies a limiter to a whole router: all of its rules that have `match`.
 *
 * @example
 * const router = AutoRouter({ ...rateLimit(limiter) });
 */
export function rateLimit<
  Plans extends RulePlanNames,
  Env = Cloudflare.Env,
  const Plan extends string | null | undefined = Plans[keyof Plans],
  Unsupported = unknown,
>(
  limiter: OnecountLimiter<Plans, Unsupported>,
  options?:
    | RuleNameHint
    | (MiddlewareOptions<keyof Plans & string, IRequest, Env, CheckedPlan<Plan, Plans[keyof Plans]>> &
        NotInferred<Unsupported>),
): IttyMiddleware;
export function rateLimit(limiter: unknown, ...args: unknown[]): IttyMiddleware {
  return createRouteHandler(createRoute(limiter, args));
}
