import type { IRequest, RequestHandler, ResponseHandler } from "itty-router";
import type { Plugin } from "../plugin.ts";
import { RequestContext } from "../request-context.ts";
import { releaseSlots } from "../settle.ts";
import { attachLimiterResult } from "./limiter-result.ts";
import { Middleware } from "./middleware.ts";
import type { Options } from "./options.ts";
import type { RateLimitInfo } from "./rate-limit-info.ts";

export type { RateLimitInfo };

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
export function rateLimit<Env = unknown>(
  options: Options<Env, IRequest> = {},
): { before: RequestHandler[]; finally: ResponseHandler[] } {
  return createIttyStages(options, []);
}

/** @param preset the plug-ins that run in addition to `options.plugins` */
export function createIttyStages<Env>(
  options: Options<Env, IRequest>,
  preset: readonly Plugin[],
): ReturnType<typeof rateLimit> {
  const middleware = new Middleware(options, preset);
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
  return { before: [before], finally: [finalize] };
}
