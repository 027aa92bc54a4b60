import type { IRequest, RequestHandler, ResponseHandler } from "itty-router";
import { Visit } from "../request.ts";
import { releaseSlots } from "../settle.ts";
import { Middleware } from "./middleware.ts";
import type { Options } from "./options.ts";
import { pass } from "./passage.ts";
import type { RateLimitInfo } from "./rate-limit-info.ts";

export type { RateLimitInfo };

/**
 * The limiter for the routers of itty-router 5 that have stages: `AutoRouter({ ...rateLimit() })`, or `Router`. Beside
 * stages of your own: `before: [logIn, ...limit.before, mine]`. Call the router with `(request, env, ctx)`, all three. A `Router` needs a `catch`,
 * or nobody hears that a route has failed.
 *
 * Denied requests are answered in `before`, and no route sees them; admitted ones get the fields that tell of quotas in
 * `finally`, and routes read them in `request.rateLimit` (`RateLimitInfo`). A rule whose action is `tag` sets what routes read in `request.headers`; a route that sends the request
 * elsewhere has to take them along: `new Request(request, { headers: request.headers })`.
 *
 * Call it once for a Worker. In a handler it finds the limiter of the first call that said the same. Without objects see
 * `withRateLimit`.
 */
export function rateLimit<Env = unknown>(
  options: Options<Env, IRequest> = {},
): { before: RequestHandler[]; finally: ResponseHandler[] } {
  const middleware = new Middleware(options);
  /**
   * The request keeps its visit here until it is answered. Stages are given the request or a proxy of it, and not always the same one:
   * a property is found through all of them, a WeakMap would not know them.
   */
  const VISIT = Symbol("onecount");
  type Keeping = { [VISIT]?: Visit };
  const before = async (
    request: IRequest,
    env: Env,
    ctx: ExecutionContext,
  ): Promise<Response | undefined> => {
    const entering = middleware.enter(request as unknown as Request, env, ctx, request);
    const entered = entering instanceof Promise ? await entering : entering;
    if (!(entered instanceof Visit)) return entered;
    (request as Keeping)[VISIT] = entered;
    const { rateLimit, before } = pass(entered, request, request) ?? {};
    // A site may keep something of its own there.
    if (rateLimit !== undefined && request.rateLimit === before?.rateLimit) request.rateLimit = rateLimit;
    const headers = entered.taggedHeaders;
    // The router goes on with the request it has, whose own headers cannot be changed.
    if (headers !== undefined)
      Object.defineProperty(request, "headers", { value: headers, configurable: true });
    return undefined;
  };
  const last = (response: unknown, request: IRequest): Response | undefined => {
    const visit = (request as Keeping)[VISIT];
    if (visit === undefined) return undefined;
    middleware.order?.answered(visit);
    if (response instanceof Response) return visit.answered(response);
    // Later code turns this value into a response, which the limiter never sees.
    releaseSlots(visit);
    return undefined;
  };
  return { before: [before], finally: [last] };
}
