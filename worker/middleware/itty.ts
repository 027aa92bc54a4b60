import type { IRequest, RequestHandler, ResponseHandler } from "itty-router";
import type { CheckedPlan, MiddlewareOptions } from "../create-limiter/middleware-types.ts";
import type { OnecountLimiter, RuleNameHint, RulePlanNames } from "../create-limiter/types.ts";
import type { Plugin } from "../plugin.ts";
import { RequestContext } from "../request-context.ts";
import { releaseSlots } from "../settle.ts";
import { createMiddleware } from "./from-options.ts";
import { attachLimiterResult } from "./limiter-result.ts";
import type { Middleware } from "./middleware.ts";
import { warnMisplacedOnce } from "./misplaced.ts";
import type { PerRuleOptions } from "./options.ts";
import type { RateLimitInfo } from "./rate-limit-info.ts";
import { createRoute, isRouteFactory } from "./route-factory.ts";

export type { RateLimitInfo };

type Stages = { before: RequestHandler[]; finally: ResponseHandler[] };

/** Use it as a route's handler, or spread it into a router's options. */
export type IttyMiddleware = RequestHandler & Stages;

/**
 * Applies the named rules of a limiter to an itty-router route. Rejected requests get a 429 response, and never reach the next handler.
 * Add `finishRateLimit` to the router's `finally` stage.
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
>(
  limiter: OnecountLimiter<Plans>,
  rules: Name | readonly Name[],
  options?: MiddlewareOptions<Name, IRequest, Env, CheckedPlan<Plan, Plans[Name]>>,
): IttyMiddleware;
/**
 * Applies a limiter to a whole router: the rules that have `match`, and those of the variable RULES. If the limiter has a single rule
 * in code, that rule needs no `match`.
 *
 * @example
 * const router = AutoRouter({ ...rateLimit(limiter) });
 */
export function rateLimit<
  Plans extends RulePlanNames,
  Env = Cloudflare.Env,
  const Plan extends string | null | undefined = Plans[keyof Plans],
>(
  limiter: OnecountLimiter<Plans>,
  options?:
    | RuleNameHint
    | MiddlewareOptions<keyof Plans & string, IRequest, Env, CheckedPlan<Plan, Plans[keyof Plans]>>,
): IttyMiddleware;
/**
 * Rate limiting for the itty-router 5 routers that have stages, `AutoRouter` and `Router`:
 * `AutoRouter({ ...rateLimit() })`. To combine it with your own stages, write
 * `before: [logIn, ...limit.before, mine]`. Call the router with all three arguments, `(request, env, ctx)`.
 * A `Router` needs a `catch` handler. Otherwise the limiter does not learn that a route has failed.
 *
 * The `before` stage responds to rejected requests, so no route sees them. The `finally` stage adds the quota
 * headers for allowed requests, and routes can read the quota from `request.rateLimit` (`RateLimitInfo`).
 *
 * A rule whose action is `tag` sets headers in `request.headers`. A route that forwards the request has to
 * copy them: `new Request(request, { headers: request.headers })`.
 *
 * Call it once per Worker. A call inside a handler reuses the limiter of the first call with the same
 * options. See `withRateLimit` for what happens if the Durable Objects are missing.
 */
export function rateLimit<Env = unknown>(options?: PerRuleOptions<Env, IRequest>): Stages;
export function rateLimit(...args: unknown[]): Stages {
  return createIttyLimit(args, []);
}

/** @param preset the plug-ins that run in addition to `options.plugins`; a limiter has its own */
export function createIttyLimit(
  [first = {}, ...rest]: readonly unknown[],
  preset: readonly Plugin[],
): Stages {
  if (isRouteFactory(first) || typeof first === "string" || rest.length > 0)
    return createRouteHandler(createRoute(first, rest));
  const { before, finalize } = createStages(
    createMiddleware(first as PerRuleOptions<unknown, IRequest>, preset),
  );
  return { before: [before], finally: [finalize] };
}

/** A request lists the route middlewares that wait for its response under this symbol. */
const UNFINISHED = Symbol("onecount");
type WithUnfinished = { [UNFINISHED]?: ResponseHandler[] };

/** False if the Worker cannot have `finishRoutes` in any router. */
let isFinishReachable = false;

function markReachable(handler: ResponseHandler): ResponseHandler {
  isFinishReachable = true;
  return handler;
}

async function finishRoutes(response: unknown, request: IRequest): Promise<unknown> {
  let result = response;
  for (const finalize of (request as WithUnfinished)[UNFINISHED]?.splice(0) ?? [])
    result = (await finalize(result, request)) ?? result;
  return result;
}

/**
 * The `finally` stage for routes that use `rateLimit(limiter, …)`. It adds the quota headers, and charges the rules that depend on the
 * response. A router that spreads `rateLimit(limiter)` into its options already has it.
 *
 * @example
 * const router = AutoRouter({ finally: [finishRateLimit] });
 */
export const finishRateLimit: ResponseHandler =
  // A bundler drops this call if the application does not use the stage.
  /* @__PURE__ */ markReachable(finishRoutes);

function createRouteHandler(middleware: Middleware<unknown, IRequest>): IttyMiddleware {
  const { before, finalize } = createStages(middleware, (request, { decision, config }) => {
    const target = request as WithUnfinished;
    target[UNFINISHED] = [finalize, ...(target[UNFINISHED] ?? [])];
    if (decision?.reservedCharges !== undefined && !isFinishReachable)
      warnMisplacedOnce(
        config,
        "a rule depends on the response, which the route cannot see: add finishRateLimit to the router's finally stage",
      );
  });
  return Object.defineProperties(before, {
    before: { enumerable: true, get: () => [before] },
    finally: { enumerable: true, get: () => [markReachable(finishRoutes)] },
  }) as IttyMiddleware;
}

function createStages<Env>(
  middleware: Middleware<Env, IRequest>,
  onAllowed?: (request: IRequest, requestContext: RequestContext) => void,
): { readonly before: RequestHandler; readonly finalize: ResponseHandler } {
  /**
   * The request stores its `RequestContext` under this symbol until it has a response. Stages receive either
   * the request or one of several proxies of it. A property is visible through all of them, whereas a WeakMap
   * would treat them as different keys.
   */
  const REQUEST_CONTEXT = Symbol("onecount");
  type WithRequestContext = { [REQUEST_CONTEXT]?: RequestContext };
  const before = async (
    request: IRequest,
    env: Env,
    ctx: ExecutionContext,
  ): Promise<Response | undefined> => {
    const pending = middleware.enter(request as unknown as Request, env, ctx, request);
    const result = pending instanceof Promise ? await pending : pending;
    if (!(result instanceof RequestContext)) return result;
    (request as WithRequestContext)[REQUEST_CONTEXT] = result;
    onAllowed?.(request, result);
    const { rateLimit, previous } = attachLimiterResult(result, request, request) ?? {};
    // Do not overwrite a value that the application has stored there.
    if (rateLimit !== undefined && request.rateLimit === previous?.rateLimit) request.rateLimit = rateLimit;
    const headers = result.taggedHeaders;
    // The router continues with the same request object, whose own headers are immutable.
    if (headers !== undefined)
      Object.defineProperty(request, "headers", { value: headers, configurable: true });
    return undefined;
  };
  const finalize = (response: unknown, request: IRequest): Response | Promise<Response> | undefined => {
    const requestContext = (request as WithRequestContext)[REQUEST_CONTEXT];
    if (requestContext === undefined) return undefined;
    middleware.authOrder?.onResponse(requestContext);
    if (response instanceof Response) return requestContext.finishResponse(response);
    // Later code turns this value into a response, which the limiter never sees.
    releaseSlots(requestContext);
    return undefined;
  };
  return { before, finalize };
}
