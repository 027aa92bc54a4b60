import { Visit } from "../request.ts";
import { type EntrypointClass, isClass, limitEntrypoint } from "./entrypoint.ts";
import { type Entered, Middleware } from "./middleware.ts";
import type { Options } from "./options.ts";
import { pass, passageOf, seeking } from "./passage.ts";
import type { RateLimitInfo } from "./rate-limit-info.ts";

type SiteHandler<Env, Message> = ExportedHandler<Env, Message>;
type Fetch<Env> = ExportedHandlerFetchHandler<Env>;
/** The function by which tests ask a router such as Hono's; `unknown` for a handler that has none. */
type Asked<Ask> = unknown extends Ask ? unknown : { request: Ask };
type IncomingRequest = Parameters<Fetch<unknown>>[0];
type LimitedHandler<Env, Message, Ask> = SiteHandler<Env, Message> & { fetch: Fetch<Env> } & Asked<Ask>;

/** `NoInfer`, also for TypeScript before 5.4. Without it, an expected result type leaves inline handlers untyped. */
type NotInferred<T> = [T][T extends unknown ? 0 : never];

/** The handler's own `fetch` signature. The limiter always returns a promise. */
type PreservedFetch<Own> = [Own] extends [never]
  ? unknown
  : Own extends (...args: infer Args) => infer Result
    ? { fetch(...args: Args): Promise<Awaited<Result>> }
    : unknown;

/** The members of a handler with the types that it declares. Of a router only the event handlers are kept. */
type Preserved<Handler> = unknown extends Handler
  ? unknown
  : [Handler] extends [never]
    ? unknown
    : Handler extends (...args: never) => unknown
      ? PreservedFetch<Handler>
      : PreservedFetch<Handler extends { fetch: infer Own } ? Own : undefined> & {
          [Name in keyof Handler as Exclude<
            Handler extends { routes: unknown[] } ? Extract<Name, keyof ExportedHandler> : Name,
            "fetch"
          >]: Handler[Name];
        };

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
export function withRateLimit<Env = unknown, Message = unknown, Ask = unknown, Handler = unknown>(
  handler: Handler & ((SiteHandler<Env, Message> & { request?: Ask; prototype?: undefined }) | Fetch<Env>),
  options?: Options<Env, Request>,
): Preserved<NotInferred<Handler>> & LimitedHandler<Env, Message, Ask>;
/**
 * Puts the limiter in front of a class that extends `WorkerEntrypoint`. Returns a subclass in which only `fetch` is limited:
 * `scheduled`, `queue` and RPC methods are unchanged.
 *
 * @example
 * class Api extends WorkerEntrypoint<Env> {
 *   async fetch(request: Request) {
 *     return new Response(request.url);
 *   }
 * }
 * export default withRateLimit(Api);
 */
export function withRateLimit<Env = unknown, Class = new (ctx: ExecutionContext, env: Env) => object>(
  entrypoint: Class & (new (ctx: never, env: Env) => object),
  options?: Options<Env, Request>,
): Class;
/** Puts the limiter in front of a handler or its fetch function. `Parameters` and `ReturnType` use this last signature. */
export function withRateLimit<Env = unknown, Message = unknown, Ask = unknown>(
  handler: (SiteHandler<Env, Message> & { request?: Ask }) | Fetch<Env>,
  options?: Options<Env, Request>,
): LimitedHandler<Env, Message, Ask>;
export function withRateLimit<Env>(wrapped: object, options: Options<Env, Request> = {}): object {
  const middleware = new Middleware(options);
  const limit = (site: Fetch<Env>, request: Request, env: Env, ctx: ExecutionContext): Promise<Response> => {
    const entered = middleware.enter(request, env, ctx, request);
    return entered instanceof Visit
      ? admitted(site, entered, env, ctx)
      : later(site, entered, request, env, ctx);
  };
  if (isClass(wrapped)) return limitEntrypoint(wrapped as EntrypointClass<Env>, limit);
  const handler = wrapped as SiteHandler<Env, unknown> | Fetch<Env>;
  const others = typeof handler === "function" ? { ...handler } : bound(handler);
  const site = typeof handler === "function" ? handler : (handler.fetch?.bind(handler) ?? noFetch);
  return {
    ...others,
    fetch: (request: Request, env: Env, ctx: ExecutionContext) => limit(site, request, env, ctx),
  };
}

function admitted<Env>(site: Fetch<Env>, visit: Visit, env: Env, ctx: ExecutionContext): Promise<Response> {
  return visit.through((passed) => {
    pass(visit, passed);
    // A copy has the same properties, and is the same to a handler.
    return site(passed as IncomingRequest, env, ctx);
  });
}

async function later<Env>(
  site: Fetch<Env>,
  entering: Entered | Promise<Entered>,
  request: Request,
  env: Env,
  ctx: ExecutionContext,
): Promise<Response> {
  const entered = await entering;
  if (entered instanceof Visit) return admitted(site, entered, env, ctx);
  return entered ?? site(request as IncomingRequest, env, ctx);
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
