import type { Context, Env as HonoEnv, MiddlewareHandler } from "hono";
import { CDN_CACHE_HEADERS, isSharedCacheable } from "../../shared/shared-cache.ts";
import { epochMs } from "../../shared/time.ts";
import type { CheckedPlan, MiddlewareOptions } from "../create-limiter/middleware-types.ts";
import type { OnecountLimiter, RulePlanNames } from "../create-limiter/types.ts";
import { copyRequest, RequestContext } from "../request-context.ts";
import { EXPOSE_HEADERS } from "../response.ts";
import { createMiddleware } from "./from-options.ts";
import { attachLimiterResult, copyLimiterResult } from "./limiter-result.ts";
import type { Middleware } from "./middleware.ts";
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
  options?: MiddlewareOptions<Name, Context<E>, E["Bindings"], Plan & CheckedPlan<Plan, Plans[Name]>>,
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
  options?: MiddlewareOptions<
    keyof Plans & string,
    Context<E>,
    E["Bindings"],
    Plan & CheckedPlan<Plan, Plans[keyof Plans]>
  >,
): MiddlewareHandler<E>;
export function rateLimit(limiter: unknown, ...args: unknown[]): MiddlewareHandler {
  return createHonoMiddleware(createRoute(limiter, args));
}

export function createHonoMiddleware<Env>(middleware: Middleware<Env, Context>): MiddlewareHandler {
  return async (c, next) => {
    copyLimiterResult(c, c.req.raw);
    const pending = middleware.enter(c.req.raw, c.env, getExecutionContext(c), c);
    const result = pending instanceof Promise ? await pending : pending;
    if (result === undefined) {
      await next();
      return undefined;
    }
    if (!(result instanceof RequestContext)) {
      // Hono lets headers from an earlier middleware override those of the response, so merge this list
      // first.
      const exposed = result.headers.get(EXPOSE_HEADERS);
      if (exposed !== null && c.res.headers.has(EXPOSE_HEADERS))
        c.res.headers.append(EXPOSE_HEADERS, exposed);
      c.res = result;
      keepUncacheable(result, c.res);
      return c.res;
    }
    const headers = result.taggedHeaders;
    if (headers !== undefined) c.req.raw = copyRequest(c.req.raw, headers);
    const { rateLimit, previous } = attachLimiterResult(result, c.req.raw, c) ?? {};
    // Do not overwrite a value that the application has stored there.
    if (rateLimit !== undefined && c.get("rateLimit") === previous?.rateLimit) c.set("rateLimit", rateLimit);
    try {
      await next();
    } catch (error) {
      // Hono turns most errors into responses, but not this one.
      result.onHandlerError();
      throw error;
    }
    middleware.authOrder?.onResponse(result);
    if (!c.finalized) {
      // No handler has responded. Hono reports that as an error, unless a response is set here.
      result.onHandlerError();
      return undefined;
    }
    const response = await result.finishResponse(c.res);
    if (response !== c.res) {
      // Hono merges the headers of a response that is set over another one.
      c.res = undefined;
      c.res = response;
    }
    return undefined;
  };
}

/** Caching headers that an earlier middleware has set for the route must not let a cache serve one client's 429 to everyone. */
function keepUncacheable(denial: Response, merged: Response): void {
  const now = epochMs(Date.now());
  if (!isSharedCacheable(merged.headers, now) || isSharedCacheable(denial.headers, now)) return;
  merged.headers.set("Cache-Control", "no-store");
  for (const name of CDN_CACHE_HEADERS) merged.headers.delete(name);
}

/** Hono's getter throws if there is no execution context. */
function getExecutionContext(c: Context): ExecutionContext | undefined {
  try {
    return c.executionCtx as ExecutionContext;
  } catch {
    return undefined;
  }
}
