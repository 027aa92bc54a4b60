import { Visit } from "../request.ts";
import { type Entered, Middleware } from "./middleware.ts";
import type { Options } from "./options.ts";
import { pass, passageOf, seeking } from "./passage.ts";
import type { RateLimitInfo } from "./rate-limit-info.ts";

type SiteHandler<Env, Message> = ExportedHandler<Env, Message>;
type Fetch<Env> = ExportedHandlerFetchHandler<Env>;
/** The function by which tests ask a router such as Hono's; `unknown` for a handler that has none. */
type Asked<Ask> = unknown extends Ask ? unknown : { request: Ask };

/**
 * Puts the limiter in front of a Worker: `export default withRateLimit({ fetch(request, env, ctx) { … } })`. Takes a
 * handler or its fetch function. Every other handler (scheduled, queue, email, …) is passed through as it is, and so is
 * Hono's `request`, which asks the routes without the limiter.
 *
 * Denied requests are answered here; admitted ones get the fields that tell of quotas, and `rateLimitOf(request)` tells the
 * handler. Call it once for a Worker. In a handler it finds the limiter of the first call that said the same.
 *
 * Without its objects, or with rules that cannot be read, requests pass un-limited, and what to add to the project is
 * logged once in each isolate.
 */
export function withRateLimit<Env = unknown, Message = unknown, Ask = unknown>(
  handler: (SiteHandler<Env, Message> & { request?: Ask }) | Fetch<Env>,
  options: Options<Env, Request> = {},
): SiteHandler<Env, Message> & { fetch: Fetch<Env> } & Asked<Ask> {
  const middleware = new Middleware(options);
  const others = (typeof handler === "function" ? { ...handler } : bound(handler)) as Asked<Ask>;
  const site = typeof handler === "function" ? handler : (handler.fetch?.bind(handler) ?? noFetch);
  const admitted = (visit: Visit, env: Env, ctx: ExecutionContext): Promise<Response> =>
    visit.through((passed) => {
      pass(visit, passed);
      // A copy has the same properties, and is the same to a handler.
      return site(passed as Parameters<Fetch<Env>>[0], env, ctx);
    });
  const later = async (
    entering: Entered | Promise<Entered>,
    ...[request, env, ctx]: Parameters<Fetch<Env>>
  ): Promise<Response> => {
    const entered = await entering;
    return entered instanceof Visit ? admitted(entered, env, ctx) : (entered ?? site(request, env, ctx));
  };
  return {
    ...others,
    fetch(request, env, ctx) {
      const entered = middleware.enter(request, env, ctx, request);
      return entered instanceof Visit ? admitted(entered, env, ctx) : later(entered, request, env, ctx);
    },
  };
}

function noFetch(): never {
  throw new Error("onecount: the handler has no fetch function");
}

/** Tells the handler behind the limiter how much the client of a request has left; `undefined` where no rule tells of a quota. */
export const rateLimitOf: (request: object) => RateLimitInfo | undefined =
  // A bundler leaves this call out of a site that does not use the function.
  /* @__PURE__ */ seeking((request) => passageOf(request)?.rateLimit);

/** A handler's own functions and those of its class, which keep their `this`. */
function bound(handler: object): object {
  const functions: Record<string, unknown> = {};
  for (
    let level = handler;
    level !== Object.prototype && level !== null;
    level = Object.getPrototypeOf(level)
  )
    for (const name of Object.getOwnPropertyNames(level)) {
      if (name === "constructor" || name in functions) continue;
      const value: unknown = Reflect.get(handler, name);
      functions[name] = typeof value === "function" ? value.bind(handler) : value;
    }
  return functions;
}
