import { createMiddleware } from "./from-options.ts";
import { getLimiterResult, registerResultReader } from "./limiter-result.ts";
import type { PerRuleOptions } from "./options.ts";
import type { RateLimitInfo } from "./rate-limit-info.ts";
import { limitHandler } from "./wrap-handler.ts";

type AppHandler<Env, Message> = ExportedHandler<Env, Message>;
type Fetch<Env> = ExportedHandlerFetchHandler<Env>;
/**
 * The `request` helper that tests use to call a router such as Hono's, or `unknown` for a handler that has
 * none.
 */
type WithTestRequest<TestRequest> = unknown extends TestRequest ? unknown : { request: TestRequest };
type LimitedHandler<Env, Message, TestRequest> = AppHandler<Env, Message> & {
  fetch: Fetch<Env>;
} & WithTestRequest<TestRequest>;

/** A handler whose other members do not have the platform's exact types, such as `scheduled(event: ScheduledEvent)`. */
type LooseHandler<Env> = { fetch: Fetch<Env> };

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

/** A handler, its fetch function, or a class that extends `WorkerEntrypoint`. */
export type AppHandlerInput<Env> =
  | (AppHandler<Env, unknown> & { prototype?: undefined })
  | (AppHandler<Env, never> & { prototype?: undefined })
  | (LooseHandler<Env> & { prototype?: undefined })
  | Fetch<Env>
  | (new (
      ctx: never,
      env: Env,
    ) => object);

/** A class keeps its type. A handler keeps the types of its members. */
export type WrappedHandler<Handler, Env> = [NotInferred<Handler>] extends [
  abstract new (...args: never) => unknown,
]
  ? NotInferred<Handler>
  : Preserved<NotInferred<Handler>> & { fetch: Fetch<Env> };

/**
 * Puts the limiter in front of a Worker: `export default withRateLimit({ fetch(request, env, ctx) { … } })`.
 * Takes a handler or its fetch function. Every other handler (scheduled, queue, email, …) is passed through
 * unchanged. So is Hono's `request` helper, which calls the routes without the limiter.
 *
 * The limiter responds to rejected requests. Allowed requests get the quota headers, and the handler can read
 * the quota with `rateLimitOf(request)`.
 *
 * Call it once per Worker. A call inside a handler reuses the limiter of the first call with the same
 * options.
 *
 * If the Durable Objects are missing or no rule is valid, requests pass without a limit, and each isolate
 * logs once how to fix the configuration.
 */
export function withRateLimit<Env = unknown, Message = unknown, TestRequest = unknown, Handler = unknown>(
  handler: Handler &
    (
      | ((AppHandler<Env, Message> | LooseHandler<Env>) & { request?: TestRequest; prototype?: undefined })
      | Fetch<Env>
    ),
  options?: PerRuleOptions<Env, Request>,
): Preserved<NotInferred<Handler>> & LimitedHandler<Env, Message, TestRequest>;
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
  options?: PerRuleOptions<Env, Request>,
): Class;
/** Puts the limiter in front of a handler or its fetch function. `Parameters` and `ReturnType` use this last signature. */
export function withRateLimit<Env = unknown, Message = unknown, TestRequest = unknown>(
  handler: (AppHandler<Env, Message> & { request?: TestRequest }) | Fetch<Env>,
  options?: PerRuleOptions<Env, Request>,
): LimitedHandler<Env, Message, TestRequest>;
export function withRateLimit<Env>(wrapped: object, options: PerRuleOptions<Env, Request> = {}): object {
  return limitHandler(wrapped, createMiddleware(options, []));
}

/**
 * Returns the client's quota for a request that has passed the limiter, or `undefined` if no rule reports
 * one.
 */
export const rateLimitOf: (request: object) => RateLimitInfo | undefined =
  // A bundler drops this call if the application does not use the function.
  /* @__PURE__ */ registerResultReader((request) => getLimiterResult(request)?.rateLimit);
