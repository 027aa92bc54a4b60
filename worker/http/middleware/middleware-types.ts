/** The options of a limiter's middlewares: `limiter.protect`, and `rateLimit` for Hono and itty-router. */

import type { LimitResult } from "../../operations/result-types.ts";
import type { REFUSE, SmallBody } from "../small-body.ts";

type MaybePromise<T> = T | PromiseLike<T>;

/**
 * The type that a plan must have under a rule that lists the plans `Listed`. A `string` is accepted, and so
 * is a union that contains a listed plan, because other plans get the rule's own limit. A literal that is not
 * listed is most likely a typo.
 */
export type CheckedPlan<Plan, Listed extends string> = string extends Plan
  ? Plan
  : [Extract<Plan, Listed>] extends [never]
    ? Listed | null | undefined
    : Plan;

/** The second argument of a middleware's functions. */
export interface CallbackInfo<Name extends string = string, Env = unknown> {
  /** The name of the rule that the function is called for. */
  readonly rule: Name;
  /** The request. */
  readonly request: Request;
  /** The Worker's bindings. */
  readonly env: Env;
  /** The request's execution context. OAuth providers put the user in `ctx.props`. */
  readonly ctx: ExecutionContext;
  /**
   * Reads up to 64 KiB of the body without consuming it. It is the response's body in `costAfter`, and
   * otherwise the request's.
   */
  readonly body: SmallBody;
}

/**
 * Functions that decide how a request is counted. Each is called once for every rule that matches the
 * request, and may be asynchronous. If one throws or returns an invalid value, that is logged once, and the
 * request is counted as if the function were not set.
 *
 * `Context` is Hono's `c`, itty-router's request, or the request of a plain Worker.
 */
export interface RuleCallbacks<
  Name extends string = string,
  Context = Request,
  Env = unknown,
  Plan = string | null | undefined,
> {
  /**
   * Returns the key to count by. With `undefined`, `null` or `""` the rule's own `key` applies, which is the
   * IP address by default. Unlike the key of a call, the result cannot be a list, so combine several values with
   * `JSON.stringify`. `REFUSE` rejects the request with 403. So does a function that tries to read a body above
   * 64 KiB, and returns no key.
   *
   * @example
   * app.use(rateLimit(limiter, "api", { key: (c) => c.get("user")?.id }));
   */
  readonly key?:
    | ((
        context: Context,
        info: CallbackInfo<Name, Env>,
      ) => MaybePromise<string | number | bigint | typeof REFUSE | null | undefined>)
    | undefined;
  /**
   * Returns the name of one of the rule's `limits`. Any other plan gets the rule's own limit.
   *
   * @example
   * app.use(rateLimit(limiter, "api", { plan: (c) => c.get("user").plan }));
   */
  readonly plan?: ((context: Context, info: CallbackInfo<Name, Env>) => MaybePromise<Plan>) | undefined;
  /**
   * Returns a date on which one of the client's periods starts: a `Date`, Unix time in milliseconds, or an ISO
   * date. With `undefined` or `null` the client keeps its anchor. It is called only for rules with a calendar
   * window. An invalid anchor is logged, and treated like `undefined`.
   *
   * @example
   * app.use(rateLimit(limiter, "api", { anchor: (c) => c.get("user").subscribedAt }));
   */
  readonly anchor?:
    | ((
        context: Context,
        info: CallbackInfo<Name, Env>,
      ) => MaybePromise<Date | number | bigint | string | null | undefined>)
    | undefined;
  /**
   * Returns this request's limit, which takes precedence over the plan's. With `undefined` or `null` the limit of
   * the plan or rule applies. A fraction is rounded up. A limit of 0 rejects the request with 403, unless the
   * client has an override or credits. Checking for them takes a round trip.
   *
   * @example
   * app.use(rateLimit(limiter, "api", { limit: (c) => c.get("team").quota }));
   */
  readonly limit?:
    | ((
        context: Context,
        info: CallbackInfo<Name, Env>,
      ) => MaybePromise<number | bigint | `${number}` | "unlimited" | null | undefined>)
    | undefined;
  /**
   * Returns the request's cost, which must be above 0 and is rounded up. With `costAfter`, this much is reserved
   * until the response is known.
   *
   * @example
   * app.use(rateLimit(limiter, "api", { cost: (c) => (c.req.method === "POST" ? 5 : 1) }));
   */
  readonly cost?:
    | ((context: Context, info: CallbackInfo<Name, Env>) => MaybePromise<number | bigint | `${number}`>)
    | undefined;
  /**
   * Returns the final cost once the handler has responded, or `undefined` if it is unknown. The reserved cost is then
   * kept, except that a complete response with a status of 400 or above is free. The cost can be 0, and is rounded
   * up. `response` has no body. `info.body` resolves to the body once the client has received it.
   * If the function reads a body that is cut off, at least the reserved cost is charged. Under a rule with
   * `count`, this function runs only for the responses that count, and the others cost nothing. A concurrency
   * limit or a rule with its own response cost cannot use this function.
   *
   * @example
   * app.use(rateLimit(limiter, "tokens", { costAfter: (response) => Number(response.headers.get("x-tokens") ?? 1) }));
   */
  readonly costAfter?:
    | ((
        response: Response,
        context: Context,
        info: CallbackInfo<Name, Env>,
      ) => MaybePromise<number | bigint | `${number}` | undefined>)
    | undefined;
  /**
   * Return true if the rule does not apply to this request. The other rules still apply.
   *
   * @example
   * app.use(rateLimit(limiter, "api", { skip: (c) => c.get("user").isAdmin }));
   */
  readonly skip?: ((context: Context, info: CallbackInfo<Name, Env>) => MaybePromise<boolean>) | undefined;
}

/** The options of a middleware. The functions at the top level apply to all of its rules. */
export interface MiddlewareOptions<
  Name extends string = string,
  Context = Request,
  Env = unknown,
  Plan = string | null | undefined,
> extends RuleCallbacks<Name, Context, Env, Plan> {
  /**
   * Functions for single rules. Each takes precedence over the function of the same name at the top level.
   *
   * @example
   * app.post("/chat", rateLimit(limiter, ["requests", "tokens"], { rules: { tokens: { cost: () => 500 } } }), chat);
   */
  readonly rules?: { readonly [Rule in Name]?: RuleCallbacks<Rule, Context, Env> | undefined } | undefined;
  /**
   * Returns your own response to a rejected request. `Retry-After` and the quota headers are added unless the
   * response has them or is cacheable. You can also throw Hono's `HTTPException`, which reaches `app.onError` from a
   * Hono middleware, and becomes the response elsewhere. Any other error is logged, and the default rejection is sent.
   *
   * @example
   * app.use(rateLimit(limiter, "api", { onDenied: (c, { retryAfter }) => c.json({ retryAfter }, 429) }));
   */
  readonly onDenied?: ((context: Context, result: LimitResult<Name>) => MaybePromise<Response>) | undefined;
  /**
   * How long a request waits for each asynchronous function except `costAfter`, from 1 to 60,000 milliseconds. The
   * default is 1,000, and no timeout for `key` and `skip`. The time that the request's body takes to arrive does
   * not count.
   */
  readonly timeoutMs?: number | undefined;
}
