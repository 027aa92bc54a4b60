/**
 * Calls the application's callbacks. If a callback throws or returns an invalid value, the only consequence
 * is a log line.
 */
import { withTimeout } from "../../platform/timer.ts";
import { quote } from "../../shared/quote.ts";
import { isLimitInRange } from "../../shared/rules/capacity.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { LIMIT_MAX } from "../../shared/rules/rule-schema.ts";
import type { CountingOverrides, Limiter } from "../limiter.ts";
import type { RequestContext } from "../request-context.ts";
import type { AppCallbacks, CostFunction } from "../settle.ts";
import {
  type CustomKey,
  peekRequestBody,
  REFUSE,
  ResponseBodyCapture,
  type SmallBody,
} from "../small-body.ts";
import { AuthOrderCheck } from "./auth-order.ts";
import { type Customer, type Denied, getCallbackTimeout, type Options } from "./options.ts";
import { type CallbackOverride, createRuleOverrides } from "./rule-overrides.ts";

/** The arguments that the application's callbacks receive for one request. */
export interface CallbackArgs<Env, Context> {
  readonly request: Request;
  readonly body: SmallBody;
  /** False if the application had read the body before the limiter ran. */
  readonly isBodyUnread: boolean;
  readonly env: Env;
  readonly context: Context;
}

/**
 * Returns the rule name that callbacks see. A candidate uses the name of its base rule, so that both count by
 * the same key.
 */
const getConfiguredName = ({ name, isCandidate }: Rule): string =>
  isCandidate ? name.slice(0, name.lastIndexOf(".")) : name;

/**
 * Converts a thenable to a promise. RPC calls and database queries can be awaited, but are not instances of
 * `Promise`.
 */
const normalizeThenable = <T>(value: T): T =>
  typeof (value as Partial<Promise<T>> | undefined)?.then === "function"
    ? (Promise.resolve(value) as T)
    : value;

/** Passes a value to `next`, synchronously unless the value is a promise. */
const andThen = <T, U>(value: T | Promise<T>, next: (value: T) => U | Promise<U>): U | Promise<U> =>
  value instanceof Promise ? value.then(next) : next(value);

export class Callbacks<Env, Context> implements AppCallbacks {
  readonly #options: Options<Env, Context>;
  /** The callbacks whose failure was logged. Each is logged once, because it may fail on every request. */
  readonly #reported = new Set<string>();
  /** `undefined` without `customerOf`. */
  readonly authOrder: AuthOrderCheck | undefined;

  constructor(options: Options<Env, Context>) {
    this.#options = options;
    this.authOrder = options.customerOf && new AuthOrderCheck();
  }

  /** The application's key callback itself. Limiters that share it count by the same keys. */
  get keyOf(): unknown {
    return this.#options.customerOf ?? this.#options.keyOf;
  }

  /** Returns `undefined` if no callback has to run before the decision. */
  buildArgs(request: Request, env: Env, context: Context): CallbackArgs<Env, Context> | undefined {
    const { skip, keyOf, costOf, customerOf } = this.#options;
    if ((skip ?? keyOf ?? costOf ?? customerOf) === undefined) return undefined;
    return { request, body: peekRequestBody(request), isBodyUnread: !request.bodyUsed, env, context };
  }

  shouldSkip(args: CallbackArgs<Env, Context>): boolean | undefined | Promise<boolean | undefined> {
    const { skip } = this.#options;
    const { request, body, context } = args;
    return (
      skip &&
      this.#invokeWithTimeout(args, "skip", "a boolean", isBoolean, () => skip(request, body, context))
    );
  }

  /**
   * Calls `costOf` for the request's cost. `keyOf` and `customerOf` are called later, for each matching rule.
   */
  getOverrides(
    args: CallbackArgs<Env, Context>,
    requestContext: RequestContext,
    limiter: Limiter,
  ): CountingOverrides | Promise<CountingOverrides> {
    const { keyOf, costOf, customerOf } = this.#options;
    const { request, body, context } = args;
    const expected = "a whole number from 1 on";
    const costResult =
      costOf &&
      this.#invokeWithTimeout(args, "costOf", expected, isCost, () => costOf(request, body, context));
    const ruleOverrides =
      (keyOf ?? customerOf) &&
      createRuleOverrides(limiter, (rule) => this.#resolveOverride(args, requestContext, rule));
    return andThen(costResult, (cost) => ({ cost, ...ruleOverrides }));
  }

  /** Calls `customerOf`, and then `keyOf` if `customerOf` returned no key. */
  #resolveOverride(
    args: CallbackArgs<Env, Context>,
    requestContext: RequestContext,
    rule: Rule,
  ): CallbackOverride | Promise<CallbackOverride> {
    const { keyOf } = this.#options;
    const { request, body, context } = args;
    return andThen(this.#invokeCustomerOf(args, requestContext, rule), (override) => {
      if (override.key || keyOf === undefined) return override;
      const invoke = () => keyOf(request, getConfiguredName(rule), body, context);
      const keyResult = this.#invokeWithTimeout(args, "keyOf", "a text, REFUSE or undefined", isKey, invoke);
      return andThen(keyResult, (key) => ({ ...override, key }));
    });
  }

  #invokeCustomerOf(
    args: CallbackArgs<Env, Context>,
    requestContext: RequestContext,
    rule: Rule,
  ): CallbackOverride | Promise<CallbackOverride> {
    const { customerOf } = this.#options;
    if (customerOf === undefined) return { key: undefined };
    // "No customer" becomes `{}`, because `undefined` stands for a failure.
    const invoke = () =>
      andThen(
        normalizeThenable(customerOf(args.context, getConfiguredName(rule), args.env)),
        (customer) => customer ?? {},
      );
    const expected = "{ key, limit } with a text or a number as key and no other field, REFUSE or undefined";
    return andThen(
      this.#invokeWithTimeout(args, "customerOf", expected, isCustomer, invoke),
      (customer): CallbackOverride => {
        if (customer === REFUSE) return { key: customer };
        const key = customer?.key?.toString();
        if (!key)
          this.authOrder?.recordAnonymous(requestContext, async () =>
            hasNewIdentity(await invoke(), customer),
          );
        // A candidate rule tests its own limit, so the customer's limit does not apply.
        if (customer === undefined || rule.isCandidate) return { key };
        const { limit = null } = customer;
        if (isLimit(limit, rule)) return { key, limit };
        // The key still applies. Otherwise the customer would get a new counter for each IP address.
        const allowed = `a plan's name or a whole number that ${quote(rule.name)} can count in its window`;
        this.#report("customerOf", `returned the limit ${quote(limit)}, not ${allowed}`);
        return { key };
      },
    );
  }

  /** Binds `costAfter` to one request. Returns `undefined` if that option is not set. */
  costAfter(request: Request): CostFunction | undefined {
    const { costAfter } = this.#options;
    if (costAfter === undefined) return undefined;
    const toText = (cost: number | undefined): string | undefined => cost?.toString();
    return (response) => {
      const expected = "a whole number from 0 on, or undefined";
      const body = new ResponseBodyCapture();
      const result = this.#invoke("costAfter", expected, isCostAfter, () =>
        costAfter(response, request, body.body),
      );
      if (!(result instanceof Promise)) return { rawValue: toText(result), body };
      // An asynchronous callback may request the body long after streaming has begun.
      body.isWanted = true;
      return { rawValue: result.then(toText), body };
    };
  }

  /**
   * Returns the application's response to a rejected request, or `undefined` if `onDenied` is not set or
   * returns no response.
   */
  invokeOnDenied(
    denied: Denied,
    request: Request,
    env: Env,
    ctx: ExecutionContext,
  ): Promise<Response | undefined> | undefined {
    const { onDenied } = this.#options;
    return onDenied && this.#awaitResponse(async () => onDenied(denied, request, env, ctx));
  }

  async #awaitResponse(onDenied: () => Promise<unknown>): Promise<Response | undefined> {
    try {
      const response = await onDenied();
      if (response instanceof Response) return response;
      this.#report("onDenied", `returned ${quote(response)}, not a Response`);
    } catch (error) {
      this.#report("onDenied", `threw ${String(error)}`);
    }
    return undefined;
  }

  /** Like `#invoke`, but a promise that times out counts as a failure. */
  #invokeWithTimeout<T>(
    args: CallbackArgs<Env, Context>,
    name: string,
    expected: string,
    isValid: (value: unknown) => value is T,
    callback: () => unknown,
  ): T | undefined | Promise<T | undefined> {
    const returned = this.#invoke(name, expected, isValid, callback);
    // These two have no default timeout, because code written before `timeoutMs` existed relies on that.
    const hasNoTimeout = this.#options.timeoutMs === undefined && (name === "keyOf" || name === "skip");
    if (!(returned instanceof Promise) || hasNoTimeout) return returned;
    const ms = getCallbackTimeout(this.#options);
    const done = returned.then((value) => ({ value }));
    return awaitCallback(done, args, ms).then((result) => {
      if (result === undefined) this.#report(name, `took longer than timeoutMs, ${ms}`);
      return result?.value;
    });
  }

  /**
   * Calls a callback that may return a value or a promise, and validates the value as `#callAndValidate`
   * does.
   */
  #invoke<T>(
    name: string,
    expected: string,
    isValid: (value: unknown) => value is T,
    callback: () => unknown,
  ): T | undefined | Promise<T | undefined> {
    const isPromise = (value: unknown): value is Promise<unknown> => value instanceof Promise;
    const returned = this.#callAndValidate(
      name,
      expected,
      (value) => isPromise(value) || isValid(value),
      callback,
    );
    if (!isPromise(returned)) return returned as T | undefined;
    return returned.then(
      (value) => this.#callAndValidate(name, expected, isValid, () => value),
      (error: unknown) => this.#report(name, `threw ${String(error)}`),
    ) as Promise<T | undefined>;
  }

  /**
   * Calls a callback and returns its value. If it throws or returns an invalid value, logs that and returns
   * `undefined`.
   */
  #callAndValidate<T>(
    name: string,
    expected: string,
    isValid: (value: unknown) => value is T,
    callback: () => unknown,
  ): T | undefined {
    let result: unknown;
    try {
      result = normalizeThenable(callback());
    } catch (error) {
      this.#report(name, `threw ${String(error)}`);
      return undefined;
    }
    if (isValid(result)) return result;
    // Prevent an unhandled rejection.
    if (result instanceof Promise) result.catch(() => undefined);
    this.#report(
      name,
      `returned ${result instanceof Promise ? "a promise" : quote(result)}, not ${expected}`,
    );
    return undefined;
  }

  #report(callback: string, problem: string): void {
    if (this.#reported.has(callback)) return;
    this.#reported.add(callback);
    console.error(JSON.stringify({ event: "callback-fault", callback, problem }));
  }
}

/**
 * Waits for a callback, which may itself wait for the request's body. The upload time does not count towards
 * the timeout. Otherwise a slow upload would bypass `keyOf` and `costOf`.
 */
async function awaitCallback<T extends object>(
  done: Promise<T>,
  { request, body, isBodyUnread }: CallbackArgs<unknown, unknown>,
  ms: number,
): Promise<T | undefined> {
  const result = await withTimeout(done, ms);
  if (result !== undefined || !isBodyUnread || request.body === null) return result;
  const arrived = body.text().catch(() => undefined);
  return Promise.race([done, arrived.then((text) => (text === undefined ? done : withTimeout(done, ms)))]);
}

/** `limit` is validated later, against the rule. */
function isCustomer(value: unknown): value is Customer | typeof REFUSE {
  if (value === REFUSE) return true;
  if (typeof value !== "object" || value === null) return false;
  const { key, limit: _, ...others } = value as Customer;
  return Object.keys(others).length === 0 && (typeof (key ?? "") === "string" || Number.isFinite(key));
}

const isLimit = (limit: unknown, { window, calendar }: Rule): boolean =>
  typeof (limit ?? "") === "string" ||
  limit === 0 ||
  (isCost(limit) && limit <= LIMIT_MAX && isLimitInRange(limit, window, calendar));

/** True if `customerOf` now returns a key or a different limit for a request that was anonymous before. */
const hasNewIdentity = (current: Customer | typeof REFUSE, previous: Customer | undefined): boolean =>
  current !== REFUSE &&
  (Boolean(current.key) || (previous !== undefined && current.limit !== previous.limit));

const isBoolean = (value: unknown): value is boolean => typeof value === "boolean";

const isCost = (value: unknown): value is number =>
  typeof value === "number" && Number.isSafeInteger(value) && value >= 1;

const isCostAfter = (value: unknown): value is number | undefined =>
  value === undefined || value === 0 || isCost(value);

const isKey = (value: unknown): value is CustomKey =>
  value === undefined || typeof value === "string" || value === REFUSE;
