/** The options of the deprecated middlewares, and the arguments of their callbacks. */

import type { HeaderStyle } from "../../shared/headers.ts";
import type { DecisionSource } from "../../shared/isolate/decision-source.ts";
import { quote } from "../../shared/quote.ts";
import type { Plugin } from "../engine/hooks/plugin.ts";
import { findTimeoutProblems, type LivePage } from "../http/middleware/options.ts";
import type { CustomKey, REFUSE, SmallBody } from "../http/small-body.ts";
import type { RulesOption } from "./generated/rules-option.ts";

/**
 * A rejected request.
 * @deprecated The function `onDenied` of `MiddlewareOptions` receives a `LimitResult`.
 */
export interface Denied {
  /** The name of the rule that rejected it. */
  readonly rule: string;
  /**
   * 429, unless the rule sets another status. 503 if the owner was unreachable and the rule fails closed. 403
   * for a client on the rule's `deny` list.
   */
  readonly status: number;
  /** The number of seconds after which a retry may succeed, or `undefined` if waiting does not help. */
  readonly retryAfterSeconds: number | undefined;
  /**
   * How the request was decided: `blocked` (locally, without I/O), `owner` (by the key's Durable Object), or
   * `degraded` (the owner was unreachable).
   */
  readonly how: DecisionSource;
  /**
   * The default response, which the client gets unless `onDenied` returns another one. Its body can be read
   * once.
   */
  readonly response: Response;
}

/**
 * The customer that a request belongs to, as your application identifies it.
 * @deprecated Use the functions `key`, `plan`, `limit` and `anchor` of `MiddlewareOptions`.
 */
export interface Customer {
  /**
   * The key to count by, such as an account id. Without it, the key comes from `keyOf` or from the rule's
   * `key`.
   */
  readonly key?: string | number | null | undefined;
  /**
   * The name of one of the rule's plans, or a numeric limit for this key alone. The rule's own limit applies
   * if this is missing or names a plan that the rule does not list. A limit of 0 rejects the request with
   * 403.
   */
  readonly limit?: string | number | null | undefined;
  /**
   * A date on which one of the client's periods starts, such as the day of its subscription: a `Date`, Unix time in
   * milliseconds, or an ISO date. Rules without a calendar window ignore it. Without it, the client keeps its anchor.
   */
  readonly anchor?: Date | number | string | null | undefined;
}

/**
 * Accepts any value, like `unknown`. With `void`, a call of a callback may omit the last argument, as code
 * written before the callbacks had a context does.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: only `void` makes a parameter optional and keeps its types
type AnyContext = NonNullable<unknown> | null | undefined | void;

type CustomerOrNone = Customer | typeof REFUSE | null | undefined;

/**
 * The options of a middleware. If a callback throws or returns an invalid value, that is logged once and the
 * request is decided as if the callback were not set. A limiter must not take your application down.
 *
 * `Context` is the framework's object for a request: Hono's `c`, itty-router's request, or the request of a
 * plain Worker.
 *
 * @deprecated Use `LimiterOptions` and `MiddlewareOptions`.
 */
export interface Options<Env = unknown, Context = AnyContext> {
  /**
   * A list of rules, `{ rules: […] }` as in a rules file, or either as JSON text. The default is the variable RULES.
   */
  readonly rules?: RulesOption | undefined;
  /** The style of the quota headers. The default is the variable HEADERS, or else `draft-10`. */
  readonly headers?: HeaderStyle | undefined;
  /**
   * The origins that may read a rejection (CORS): `*`, `none`, or origins such as `https://app.example.com`.
   * The default is the variable CORS_ORIGINS, or else `*`.
   */
  readonly corsOrigins?: string | readonly string[] | undefined;
  /**
   * Plug-ins of this package, such as `usage` from `onecount/usage`, and your own observers. The entries `onecount`,
   * `onecount/hono` and `onecount/itty` always run `metrics`, `accuracy` and `usage`. `onecount/core` runs
   * only this list.
   */
  readonly plugins?: readonly Plugin<Env>[] | undefined;
  /**
   * Returns a custom response for a rejected request. `Retry-After` and the quota headers are added unless
   * the response already has them.
   */
  readonly onDenied?:
    | ((denied: Denied, request: Request, env: Env, ctx: ExecutionContext) => Response | Promise<Response>)
    | undefined;
  /**
   * Returns a request's customer and its limit under a rule: `customerOf: (c) => ({ key: c.get("user")?.id,
   * limit: c.get("user")?.plan })`. The limiter therefore has to run after your authentication.
   *
   * The callback is called for every rule that matches the request. Return `undefined` for rules that count
   * by IP address or globally. To detect a wrong middleware order, it is called a second time after some
   * requests that had no key.
   */
  readonly customerOf?:
    | ((context: Context, ruleName: string, env: Env) => CustomerOrNone | Promise<CustomerOrNone>)
    | undefined;
  /**
   * How long a request waits for the promise of `customerOf`, `keyOf`, `costOf` or `skip`, in milliseconds.
   * The default is 1,000 for `customerOf` and `costOf`, and no timeout for the other two.
   *
   * For a request with a body, the timeout starts again once the body has arrived. There is no timeout if the
   * body is over 64 KiB or the callback has consumed it.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Returns the key that a request is counted by under a rule. Return `undefined` or `""` to use the rule's
   * `key`, or `REFUSE` to reject the request with 403. `body` reads up to 64 KiB of the request's body
   * without consuming it, so the handler can still read it.
   */
  readonly keyOf?:
    | ((
        request: Request,
        ruleName: string,
        body: SmallBody,
        context: Context,
      ) => CustomKey | Promise<CustomKey>)
    | undefined;
  /**
   * Returns the number of requests that this one counts as: an integer of at least 1. `body` works as in
   * `keyOf`.
   */
  readonly costOf?:
    | ((request: Request, body: SmallBody, context: Context) => number | Promise<number>)
    | undefined;
  /**
   * Returns a request's final cost once the handler has responded: an integer of at least 0, or `undefined`
   * to keep the cost from `costOf`. Until then, each rule reserves the cost from `costOf`.
   *
   * `response` has no body. `body` resolves to the response body, up to 64 KiB, once it has been sent to the
   * client. Concurrency limits and rules with their own response cost do not call it.
   */
  readonly costAfter?:
    | ((
        response: Response,
        request: Request,
        body: SmallBody,
      ) => number | undefined | Promise<number | undefined>)
    | undefined;
  /**
   * Pass `livePage` from `onecount/live-page` to serve the HTTP API and the dashboard under API_PREFIX. It
   * works regardless of how the Worker serves its own static assets.
   */
  readonly livePage?: LivePage | undefined;
  /** Return true to let a request pass without counting it. `body` works as in `keyOf`. */
  readonly skip?:
    | ((request: Request, body: SmallBody, context: Context) => boolean | Promise<boolean>)
    | undefined;
}

/**
 * The options of a middleware, with all arguments that its callbacks receive. `costOf`, `costAfter` and
 * `skip` are called once for each matching rule if they declare the parameter `ruleName`, and otherwise once
 * for a request.
 *
 * @example
 * const options: PerRuleOptions = {
 *   costOf: (request, _body, _context, ruleName) => (ruleName === "tokens" ? 500 : 1),
 * };
 *
 * @deprecated Use `MiddlewareOptions`, whose option `rules` has functions for single rules.
 */
export interface PerRuleOptions<Env = unknown, Context = unknown>
  extends Omit<Options<Env, Context>, "customerOf" | "keyOf" | "costOf" | "costAfter" | "skip"> {
  /**
   * Returns a request's customer and its limit under a rule: `customerOf: (c) => ({ key: c.get("user")?.id,
   * limit: c.get("user")?.plan })`. The limiter therefore has to run after your authentication.
   *
   * The callback is called for every rule that matches the request. Return `undefined` for rules that count
   * by IP address or globally. To detect a wrong middleware order, it is called a second time after some
   * requests that had no key.
   */
  readonly customerOf?:
    | ((
        context: Context,
        ruleName: string,
        env: Env,
        ctx: ExecutionContext,
      ) => CustomerOrNone | Promise<CustomerOrNone>)
    | undefined;
  /**
   * Returns the key that a request is counted by under a rule. Return `undefined` or `""` to use the rule's
   * `key`, or `REFUSE` to reject the request with 403. `body` reads up to 64 KiB of the request's body
   * without consuming it, so the handler can still read it.
   */
  readonly keyOf?:
    | ((
        request: Request,
        ruleName: string,
        body: SmallBody,
        context: Context,
        env: Env,
        ctx: ExecutionContext,
      ) => CustomKey | Promise<CustomKey>)
    | undefined;
  /**
   * Returns the number of requests that this one counts as: an integer of at least 1. `body` works as in
   * `keyOf`. Declare `ruleName` to return a cost for each rule.
   */
  readonly costOf?: PerRuleCallback<Env, Context, number> | undefined;
  /**
   * Returns a request's final cost once the handler has responded: an integer of at least 0, or `undefined`
   * to keep the cost from `costOf`. Until then, each rule reserves the cost from `costOf`. Declare `ruleName`
   * to return a cost for each rule.
   *
   * `response` has no body. `body` resolves to the response body, up to 64 KiB, once it has been sent to the
   * client. Concurrency limits and rules with their own response cost do not call it.
   */
  readonly costAfter?:
    | ((
        response: Response,
        request: Request,
        body: SmallBody,
        ruleName: string,
      ) => number | undefined | Promise<number | undefined>)
    | undefined;
  /**
   * Return true to let a request pass without counting it. `body` works as in `keyOf`. Declare `ruleName` to
   * skip single rules.
   */
  readonly skip?: PerRuleCallback<Env, Context, boolean> | undefined;
}

type PerRuleCallback<Env, Context, Result> = (
  request: Request,
  body: SmallBody,
  context: Context,
  ruleName: string,
  env: Env,
  ctx: ExecutionContext,
) => Result | Promise<Result>;

/** The names of all options. */
const OPTION_NAMES: Record<keyof Options, true> = {
  rules: true,
  headers: true,
  corsOrigins: true,
  onDenied: true,
  keyOf: true,
  costOf: true,
  costAfter: true,
  livePage: true,
  skip: true,
  customerOf: true,
  timeoutMs: true,
  plugins: true,
};

export const findOptionProblems = (options: { readonly timeoutMs?: unknown }): readonly string[] => [
  ...findUnknownOptions(options),
  ...findTimeoutProblems(options.timeoutMs),
];

/** Reports unknown option names. Without a type checker, a misspelled option would be ignored silently. */
const findUnknownOptions = (options: object): readonly string[] =>
  Object.keys(options)
    .filter((name) => !Object.hasOwn(OPTION_NAMES, name))
    .map((name) => `options: expected one of ${Object.keys(OPTION_NAMES).join(", ")}, got ${quote(name)}`);
