/**
 * Calls the functions in a middleware's options for one request. If one throws or returns an invalid value, the only
 * consequence is a log line. The exceptions are a callback that a client has made fail with an oversized body, and a cost
 * function under a rule that fails closed.
 */

import { withTimeout } from "../../../platform/timer.ts";
import type { ClientCalendar } from "../../../shared/calendar.ts";
import { EXPECTED_ANCHOR, parseAnchor } from "../../../shared/isolate/anchor.ts";
import { quote } from "../../../shared/quote.ts";
import { shortenKeyValue } from "../../../shared/request/shorten-key.ts";
import { getMaxReplacementLimit } from "../../../shared/rules/bounds/capacity.ts";
import { getConfiguredName, type Rule } from "../../../shared/rules/rule.ts";
import { type Limit, UNLIMITED } from "../../../shared/unlimited.ts";
import { describeCountableLimits, isCountableLimit } from "../../engine/countable-limit.ts";
import {
  type CustomKey,
  peekRequestBody,
  REFUSE,
  type RequestBody,
  ResponseBodyCapture,
  type SmallBody,
} from "../small-body.ts";
import type { CallbackFaults } from "./callback-faults.ts";
import { andThen, normalizeThenable, settleAll } from "./maybe-promise.ts";
import type { CallbackInfo } from "./middleware-types.ts";
import { type CallbackName, getCallbackTimeout, type RouteOptions } from "./options.ts";
import type { RoutePlan } from "./route-plan.ts";
import type { RouterHooks } from "./router-hooks.ts";

/** The result of a cost function that has thrown, timed out or returned an invalid value. */
export const COST_FAILED: unique symbol = Symbol();

/** `undefined` selects the rule's cost. */
type CostResult = number | typeof COST_FAILED | undefined;

/** What the callbacks have returned for one rule. */
export interface CallbackResults {
  readonly key: CustomKey;
  /**
   * A number is a limit, and a string a plan. `null` selects the rule's limit. `undefined` means that the callback failed
   * or was not called, and the client keeps its current limit.
   */
  readonly limit?: number | string | null | undefined;
  /** The plan, even if `limit` is a number. */
  readonly plan?: string | null | undefined;
  /** What a failed callback has left unknown. The client keeps its last value. */
  readonly unknown?: "plan" | "limit" | undefined;
  readonly cost?: CostResult;
  /** The rule's calendar with the client's anchor. */
  readonly calendar?: ClientCalendar | undefined;
  /** True if the rule does not apply to the request. */
  readonly isSkipped?: boolean;
}

/** The cost under each rule as text, the form in which responses report costs. */
type RawCosts = ReadonlyMap<Rule, string | undefined>;

/** The result of `costAfter`. */
export interface CallbackCost {
  readonly rawValue: RawCosts | Promise<RawCosts>;
  /** Receives the response body as it streams, so that the callback can read it. */
  readonly body: ResponseBodyCapture;
}

/** The values that a callback may return. */
interface Expected<T> {
  /** Describes them for the log. */
  readonly text: string;
  /** Converts other forms of them, such as those that database drivers return. */
  convert?(value: unknown): unknown;
  isValid(value: unknown): value is T;
}

/**
 * Converts a `bigint` or a numeric string to a number. Database drivers return both. A client can also send `"1000"`
 * where the application expects a number, and most handlers treat the two alike.
 */
function toNumber(value: unknown): unknown {
  const isNumeric = typeof value === "string" && Number(value) >= 0 && value.trim() !== "";
  return isNumeric || typeof value === "bigint" ? Number(value) : value;
}

const integerToText = (value: unknown): unknown =>
  typeof value === "bigint" || Number.isInteger(value) ? String(value) : value;

/** SQLite and MySQL store a boolean as 1 or 0. Text is not converted, because it may be a header that a client has sent. */
function toBoolean(value: unknown): unknown {
  const number = typeof value === "bigint" ? Number(value) : value;
  return number === 0 || number === 1 ? number === 1 : value;
}

const SKIP: Expected<boolean> = {
  text: "a boolean",
  convert: toBoolean,
  isValid: (value) => typeof value === "boolean",
};

type KeyResult = CustomKey | number | null;

const KEY: Expected<KeyResult> = {
  text: "a string, a number, REFUSE or undefined",
  convert: integerToText,
  isValid: (value): value is KeyResult =>
    value === null || typeof value === "string" || Number.isFinite(value) || value === REFUSE,
};

const PLAN: Expected<string | null> = {
  text: "a string or undefined",
  convert: integerToText,
  isValid: (value) => value === null || typeof value === "string",
};

const LIMIT: Expected<Limit | null> = {
  text: 'a number, "unlimited" or undefined',
  convert: toNumber,
  isValid: (value) => value === null || value === "unlimited" || typeof value === "number",
};

/** `#checkAnchor` validates it. */
const ANCHOR: Expected<unknown> = {
  text: "an anchor",
  convert: toNumber,
  isValid: (_value): _value is unknown => true,
};

/** A fraction is rounded up later. A cost that is too large to count is valid, so that its request is rejected. */
const COST: Expected<number | undefined> = {
  text: "a number above 0, or undefined",
  isValid: (value): value is number | undefined =>
    value === undefined || (typeof value === "number" && value > 0),
};

const COST_AFTER: Expected<number | undefined> = {
  text: "a number of at least 0, or undefined",
  convert: toNumber,
  isValid: (value): value is number | undefined =>
    value === undefined || (Number.isFinite(value) && (value as number) >= 0),
};

/** These have no default timeout, because falling back to another key or to a limit is worse than waiting. */
const UNTIMED_CALLBACKS: readonly CallbackName[] = ["key", "skip"];

export class RequestCallbacks {
  readonly plan: RoutePlan;
  readonly #faults: CallbackFaults;
  readonly #router: RouterHooks | undefined;
  readonly #request: Request;
  readonly #env: unknown;
  readonly #ctx: ExecutionContext;
  /** The first argument of each callback: Hono's `c`, itty-router's request, or the request of a plain Worker. */
  readonly #context: unknown;
  readonly #body: RequestBody;
  /** False if the application had read the body before the limiter ran. */
  readonly #isBodyUnread: boolean;
  /** The names of the rules whose `cost` function had no cost, because the body was too large for it. */
  oversizedUnder: readonly string[] | undefined;

  constructor(
    plan: RoutePlan,
    faults: CallbackFaults,
    router: RouterHooks | undefined,
    request: Request,
    env: unknown,
    ctx: ExecutionContext,
    context: unknown,
  ) {
    this.plan = plan;
    this.#faults = faults;
    this.#router = router;
    this.#request = request;
    this.#env = env;
    this.#ctx = ctx;
    this.#context = context;
    this.#body = peekRequestBody(request, faults.reportBodyGone, router, context);
    this.#isBodyUnread = !request.bodyUsed;
  }

  /** True if a callback sets the cost under this rule. It is charged in addition to what earlier middlewares have charged. */
  hasOwnCost(rule: Rule): boolean {
    const isCostFromCode = this.#find(rule, "costAfter") !== undefined && "code" in (rule.costAfter ?? {});
    return isCostFromCode || this.#find(rule, "cost") !== undefined;
  }

  /** True if a callback supplies the keys or the limits of this rule. */
  identifiesCustomers(rule: Rule): boolean {
    return (this.#find(rule, "key") ?? this.#find(rule, "limit")) !== undefined;
  }

  /**
   * Calls the callbacks that precede the decision. Call it once for each rule, because a decision reads a key several
   * times and must always get the same one.
   */
  invokeForRule(rule: Rule): CallbackResults | Promise<CallbackResults> {
    return andThen(this.#invokeSkip(rule), (isSkipped) =>
      isSkipped === true ? { key: undefined, isSkipped } : this.#invokeCounting(rule),
    );
  }

  /**
   * Calls `costAfter` once for each rule.
   * @param response a copy without the body, because reading the body would take it from the client
   */
  invokeCostAfter(response: Response, rules: readonly Rule[]): CallbackCost {
    const body = new ResponseBodyCapture();
    const results = rules.map((rule) =>
      this.#invoke("costAfter", COST_AFTER, () =>
        this.#find(rule, "costAfter")?.(response, this.#context, this.#buildInfo(rule, body.body)),
      ),
    );
    const rawValue = andThen(
      settleAll(results),
      (costs) => new Map(rules.map((rule, index) => [rule, costs[index]?.toString()])),
    );

    // Buffer the body for an asynchronous callback, which may request it long after streaming has begun.
    if (rawValue instanceof Promise) {
      body.isWanted = true;
    }
    return { rawValue, body };
  }

  /** Returns a rule's own function, or else the middleware's. */
  #find<Name extends CallbackName>(rule: Rule, name: Name): RouteOptions[Name] {
    const { options } = this.plan;
    const ruleName = getConfiguredName(rule);
    const own = options.rules && Object.hasOwn(options.rules, ruleName) ? options.rules[ruleName] : undefined;
    return own?.[name] ?? options[name];
  }

  #buildInfo(rule: Rule, body: SmallBody): CallbackInfo {
    return { rule: getConfiguredName(rule), request: this.#request, env: this.#env, ctx: this.#ctx, body };
  }

  #invokeSkip(rule: Rule): boolean | undefined | Promise<boolean | undefined> {
    const skip = this.#find(rule, "skip");
    if (skip === undefined) {
      return undefined;
    }

    return this.#guardBody(
      "skip",
      (body) => this.#invokeWithTimeout("skip", SKIP, () => skip(this.#context, this.#buildInfo(rule, body))),
      (isSkipped) => isSkipped && false,
    );
  }

  /** Calls the callbacks that say how the request is counted. Asynchronous ones run in parallel. */
  #invokeCounting(rule: Rule): CallbackResults | Promise<CallbackResults> {
    // A candidate tests its own limit, so the customer's limit does not apply.
    const results = settleAll([
      this.#invokeKey(rule),
      rule.isCandidate ? null : this.#invokeOptional(rule, "plan", PLAN),
      rule.isCandidate ? null : this.#invokeLimit(rule),
      this.#invokeCost(rule),
      rule.calendar && this.#invokeOptional(rule, "anchor", ANCHOR),
    ]);

    return andThen(results, ([key, plan, limit, cost, anchor]): CallbackResults => {
      if (key != null) {
        this.plan.onKey(rule);
      }
      // A limit from code needs the plan only for its window.
      const isPlanUnknown = (rule.windows ? plan : (limit ?? plan)) === undefined;
      return {
        key: typeof key === "number" ? String(key) : (key ?? undefined),
        limit: limit ?? plan,
        plan,
        unknown: isPlanUnknown ? "plan" : limit === undefined ? "limit" : undefined,
        cost,
        calendar: this.#checkAnchor(anchor, rule),
      };
    });
  }

  #invokeKey(rule: Rule): KeyResult | Promise<KeyResult> {
    const guarded = this.#guardBody<KeyResult>(
      "key",
      (body) => this.#invokeOptional(rule, "key", KEY, body),
      (key) => (key || key === 0 ? key : REFUSE),
    );
    return andThen<KeyResult, KeyResult>(guarded, (key) =>
      typeof key === "string" ? shortenKeyValue(key) : key,
    );
  }

  #invokeLimit(rule: Rule): number | null | undefined | Promise<number | null | undefined> {
    return andThen(this.#invokeOptional(rule, "limit", LIMIT), (limit) =>
      limit == null ? limit : this.#checkLimit(limit, rule),
    );
  }

  #invokeCost(rule: Rule): CostResult | Promise<CostResult> {
    const cost = this.#find(rule, "cost");
    if (cost === undefined) {
      return undefined;
    }

    let mayUseRuleCost = false;
    const invoke = (body: SmallBody): number | undefined | Promise<number | undefined> =>
      this.#invokeWithTimeout("cost", COST, () =>
        andThen(normalizeThenable<unknown>(cost(this.#context, this.#buildInfo(rule, body))), (returned) => {
          const value = toNumber(returned);
          // The function has worked. It has no price for the request, or one below the rule's cost.
          mayUseRuleCost = (value ?? 0) === 0;
          return value ?? undefined;
        }),
      );

    // A callback may return no cost because the body was too large to read. Make the cost infinite, so that the request
    // is rejected. If the response sets the final cost, a missing estimate does the client no favor.
    const guarded = this.#guardBody("cost", invoke, (value) => {
      mayUseRuleCost = true;
      if (value !== undefined || rule.costAfter !== undefined) {
        return value;
      }
      this.oversizedUnder = [...(this.oversizedUnder ?? []), rule.name];
      return Number.POSITIVE_INFINITY;
    });

    return andThen<number | undefined, CostResult>(guarded, (value) =>
      mayUseRuleCost ? value : (value ?? COST_FAILED),
    );
  }

  /**
   * Returns a limit if the rule can count it. Otherwise this logs an error. A fraction is then rounded up, and a finite
   * number that is too high becomes the highest limit of the rule, because the rule's own limit would reject a customer who
   * has paid for more.
   */
  #checkLimit(limit: Limit, rule: Rule): number | undefined {
    if (limit === "unlimited") {
      return UNLIMITED;
    }
    if (isCountableLimit(limit, rule)) {
      return limit;
    }

    const nearest =
      Number.isFinite(limit) && limit > 0
        ? Math.min(Math.ceil(limit), getMaxReplacementLimit(rule))
        : undefined;
    const problem = `returned the limit ${quote(limit)}, not ${describeCountableLimits(rule)}`;
    this.#faults.report("limit", nearest ? `${problem}. The limit ${nearest} applies instead` : problem);
    return nearest;
  }

  /** Returns the rule's calendar with an anchor. An invalid anchor is logged, and the client keeps the one that it has. */
  #checkAnchor(anchor: unknown, { calendar }: Rule): ClientCalendar | undefined {
    if (calendar === undefined || anchor === undefined || anchor === null) {
      return undefined;
    }

    const anchored = parseAnchor(anchor, calendar);
    if (anchored === undefined) {
      this.#faults.report("anchor", `returned the anchor ${quote(anchor)}, not ${EXPECTED_ANCHOR}`);
    }
    return anchored;
  }

  /**
   * Keeps a client from escaping a limit by padding its body.
   * @param toSafe replaces the result of a callback that has tried to read an oversized body
   */
  #guardBody<T>(
    name: CallbackName,
    invoke: (body: SmallBody) => T | Promise<T>,
    toSafe: (result: T) => T,
  ): T | Promise<T> {
    let isTooLarge = false;
    const watched = this.#body.watch(() => {
      isTooLarge = true;
    });

    return andThen(invoke(watched), (result) => {
      const safe = isTooLarge ? toSafe(result) : result;
      if (safe !== result) {
        this.#faults.report(
          name,
          `could not read a body above 64 KiB or an incomplete one, so the request was ${safe ? "rejected" : "not skipped"}. To accept such requests, handle them without reading the body`,
          `${name} body`,
        );
      }
      return safe;
    });
  }

  /** Returns `null` if there is no such callback or it returns no value, and `undefined` if it fails. */
  #invokeOptional<T>(
    rule: Rule,
    name: "key" | "plan" | "limit" | "anchor",
    expected: Expected<T>,
    body: SmallBody = this.#body,
  ): T | null | undefined | Promise<T | undefined> {
    const callback = this.#find(rule, name);
    if (callback === undefined) {
      return null;
    }

    const info = this.#buildInfo(rule, body);
    return this.#invokeWithTimeout(name, expected, () =>
      andThen(normalizeThenable<unknown>(callback(this.#context, info)), (value) => value ?? null),
    );
  }

  /** Like `#invoke`, but a promise that times out counts as a failure. */
  #invokeWithTimeout<T>(
    name: CallbackName,
    expected: Expected<T>,
    callback: () => unknown,
  ): T | undefined | Promise<T | undefined> {
    const { options } = this.plan;
    const returned = this.#invoke(name, expected, callback);
    const hasNoTimeout = options.timeoutMs === undefined && UNTIMED_CALLBACKS.includes(name);
    if (!(returned instanceof Promise) || hasNoTimeout) {
      return returned;
    }

    const ms = getCallbackTimeout(options);
    const done = returned.then((value) => ({ value }));
    return this.#awaitCallback(done, ms).then((result) => {
      if (result === undefined) {
        this.#faults.report(name, `took longer than timeoutMs (${ms} ms)`);
      }
      return result?.value;
    });
  }

  /**
   * Waits for a callback, which may itself wait for the request's body. The upload time does not count towards
   * the timeout. Otherwise a slow upload would bypass `key` and `cost`.
   */
  async #awaitCallback<T extends object>(done: Promise<T>, ms: number): Promise<T | undefined> {
    const wait = (): Promise<T | undefined> =>
      this.#router?.withTimeout?.(done, ms, this.#context) ?? withTimeout(done, ms);
    const result = await wait();
    if (result !== undefined || !this.#isBodyUnread || this.#request.body === null) {
      return result;
    }

    // The callback is reading the request itself, so wait for it without a timeout.
    if (this.#request.bodyUsed) {
      return done;
    }

    // Wait for the upload, and then start the timeout again. If the body cannot be read, wait without a timeout.
    const arrived = this.#body.text().catch(() => undefined);
    return Promise.race([done, arrived.then((text) => (text === undefined ? done : wait()))]);
  }

  /**
   * Calls a callback that may return a value or a promise. If it throws or returns an invalid value, this logs that and
   * returns `undefined`.
   */
  #invoke<T>(
    name: CallbackName,
    expected: Expected<T>,
    callback: () => unknown,
  ): T | undefined | Promise<T | undefined> {
    let returned: unknown;
    try {
      returned = normalizeThenable(callback());
    } catch (error) {
      return this.#faults.reportThrow(name, error);
    }

    if (!(returned instanceof Promise)) {
      return this.#validate(name, expected, returned);
    }
    return returned.then(
      (value) => this.#validate(name, expected, value),
      (error: unknown) => this.#faults.reportThrow(name, error),
    );
  }

  #validate<T>(name: CallbackName, expected: Expected<T>, returned: unknown): T | undefined {
    const value = expected.convert ? expected.convert(returned) : returned;
    return expected.isValid(value)
      ? value
      : this.#faults.report(name, `returned ${quote(returned)}, not ${expected.text}`);
  }
}
