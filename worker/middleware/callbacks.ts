/** Calls a site's own functions. One that throws, or returns something else than it should, costs the site no more than a line in the log. */
import { within } from "../../coordinator/timer.ts";
import { quote } from "../../shared/quote.ts";
import { isCountable } from "../../shared/rules/capacity.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { LIMIT_MAX } from "../../shared/rules/rule-schema.ts";
import type { CountedAs, Limiter } from "../limiter.ts";
import type { SiteCode, Visit } from "../request.ts";
import type { CostFunction } from "../settle.ts";
import { bodyOfRequest, type OwnKey, PassingBody, REFUSE, type SmallBody } from "../small-body.ts";
import { type Customer, type Denied, type Options, timeoutOf } from "./options.ts";
import { OrderWatch } from "./order.ts";
import { type OwnWord, ownRules } from "./own-rules.ts";

/** A request as the site's functions are asked about it. */
export interface Question<Env, Context> {
  readonly request: Request;
  readonly body: SmallBody;
  /** False if the site had read the body before the limiter came. */
  readonly isBodyUnread: boolean;
  readonly env: Env;
  readonly context: Context;
}

/** A candidate counts by the same key as the rule beside it. */
const writtenName = ({ name, isCandidate }: Rule): string =>
  isCandidate ? name.slice(0, name.lastIndexOf(".")) : name;

/** Calls of other Workers and queries of databases can be awaited, but are no instances of `Promise`. */
const awaitable = <T>(value: T): T =>
  typeof (value as Partial<Promise<T>> | undefined)?.then === "function"
    ? (Promise.resolve(value) as T)
    : value;

/** Goes on with a value, at once unless it is a promise. */
const withValue = <T, U>(value: T | Promise<T>, next: (value: T) => U | Promise<U>): U | Promise<U> =>
  value instanceof Promise ? value.then(next) : next(value);

export class Callbacks<Env, Context> implements SiteCode {
  readonly #options: Options<Env, Context>;
  /** Functions that were logged. One that fails may do so on every request. */
  readonly #reported = new Set<string>();
  /** `undefined` without `customerOf`. */
  readonly order: OrderWatch | undefined;

  constructor(options: Options<Env, Context>) {
    this.#options = options;
    this.order = options.customerOf && new OrderWatch();
  }

  /** The site's function itself: limiters that share it count by the same keys. */
  get keyOf(): unknown {
    return this.#options.customerOf ?? this.#options.keyOf;
  }

  /** `undefined` where the site has no function to ask before a decision. */
  questionOf(request: Request, env: Env, context: Context): Question<Env, Context> | undefined {
    const { skip, keyOf, costOf, customerOf } = this.#options;
    if ((skip ?? keyOf ?? costOf ?? customerOf) === undefined) return undefined;
    return { request, body: bodyOfRequest(request), isBodyUnread: !request.bodyUsed, env, context };
  }

  skips(question: Question<Env, Context>): boolean | undefined | Promise<boolean | undefined> {
    const { skip } = this.#options;
    const { request, body, context } = question;
    return (
      skip && this.#askInTime(question, "skip", "a boolean", isBoolean, () => skip(request, body, context))
    );
  }

  /** Asks `costOf` what a request costs. `keyOf` and `customerOf` are asked later, for the rules that cover it. */
  countedAs(
    question: Question<Env, Context>,
    visit: Visit,
    limiter: Limiter,
  ): CountedAs | Promise<CountedAs> {
    const { keyOf, costOf, customerOf } = this.#options;
    const { request, body, context } = question;
    const wanted = "a whole number from 1 on";
    const said =
      costOf && this.#askInTime(question, "costOf", wanted, isCost, () => costOf(request, body, context));
    const own = (keyOf ?? customerOf) && ownRules(limiter, (rule) => this.#wordOf(question, visit, rule));
    return withValue(said, (cost) => ({ cost, ...own }));
  }

  /** Asks `customerOf`, and `keyOf` if that names no key. */
  #wordOf(question: Question<Env, Context>, visit: Visit, rule: Rule): OwnWord | Promise<OwnWord> {
    const { keyOf } = this.#options;
    const { request, body, context } = question;
    return withValue(this.#customerOf(question, visit, rule), (word) => {
      if (word.key || keyOf === undefined) return word;
      const ask = () => keyOf(request, writtenName(rule), body, context);
      const said = this.#askInTime(question, "keyOf", "a text, REFUSE or undefined", isKey, ask);
      return withValue(said, (key) => ({ ...word, key }));
    });
  }

  #customerOf(question: Question<Env, Context>, visit: Visit, rule: Rule): OwnWord | Promise<OwnWord> {
    const { customerOf } = this.#options;
    if (customerOf === undefined) return { key: undefined };
    // Nobody becomes `{}`, as `undefined` stands for a failure.
    const ask = () =>
      withValue(
        awaitable(customerOf(question.context, writtenName(rule), question.env)),
        (said) => said ?? {},
      );
    const wanted = "{ key, limit } with a text or a number as key and no other field, REFUSE or undefined";
    return withValue(this.#askInTime(question, "customerOf", wanted, isCustomer, ask), (said): OwnWord => {
      if (said === REFUSE) return { key: said };
      const key = said?.key?.toString();
      if (!key) this.order?.stranger(visit, async () => knowsMore(await ask(), said));
      // A candidate tries a limit of its own.
      if (said === undefined || rule.isCandidate) return { key };
      const { limit = null } = said;
      if (isLimit(limit, rule)) return { key, limit };
      // The key holds all the same, or the customer would have a new count at each address.
      const allowed = `a plan's name or a whole number that ${quote(rule.name)} can count in its window`;
      this.#report("customerOf", `returned the limit ${quote(limit)}, not ${allowed}`);
      return { key };
    });
  }

  /** `costAfter` for one request; `undefined` where the site has none. */
  costAfter(request: Request): CostFunction | undefined {
    const { costAfter } = this.#options;
    if (costAfter === undefined) return undefined;
    const textOf = (cost: number | undefined): string | undefined => cost?.toString();
    return (response) => {
      const wanted = "a whole number from 0 on, or undefined";
      const body = new PassingBody();
      const said = this.#ask("costAfter", wanted, isCostAfter, () => costAfter(response, request, body.body));
      if (!(said instanceof Promise)) return { said: textOf(said), body };
      // The function may ask for the body long after the body has begun to pass.
      body.isWanted = true;
      return { said: said.then(textOf), body };
    };
  }

  /** The site's answer to a denied request: `undefined` if there is no `onDenied`, or if it gives none. */
  answer(
    denied: Denied,
    request: Request,
    env: Env,
    ctx: ExecutionContext,
  ): Promise<Response | undefined> | undefined {
    const { onDenied } = this.#options;
    return onDenied && this.#answer(async () => onDenied(denied, request, env, ctx));
  }

  async #answer(onDenied: () => Promise<unknown>): Promise<Response | undefined> {
    try {
      const answer = await onDenied();
      if (answer instanceof Response) return answer;
      this.#report("onDenied", `returned ${quote(answer)}, not a Response`);
    } catch (error) {
      this.#report("onDenied", `threw ${String(error)}`);
    }
    return undefined;
  }

  /** As `#ask`, and a promise that takes too long counts as a failure. */
  #askInTime<T>(
    question: Question<Env, Context>,
    name: string,
    wanted: string,
    is: (value: unknown) => value is T,
    callback: () => unknown,
  ): T | undefined | Promise<T | undefined> {
    const said = this.#ask(name, wanted, is, callback);
    // Programs that were written before there was `timeoutMs` rely on these two being waited for.
    const isPatient = this.#options.timeoutMs === undefined && (name === "keyOf" || name === "skip");
    if (!(said instanceof Promise) || isPatient) return said;
    const ms = timeoutOf(this.#options);
    const done = said.then((value) => ({ value }));
    return inTime(done, question, ms).then((result) => {
      if (result === undefined) this.#report(name, `took longer than timeoutMs, ${ms}`);
      return result?.value;
    });
  }

  /** Calls a function that may also return a promise of its value, and checks either as `#call` does. */
  #ask<T>(
    name: string,
    wanted: string,
    is: (value: unknown) => value is T,
    callback: () => unknown,
  ): T | undefined | Promise<T | undefined> {
    const isLater = (value: unknown): value is Promise<unknown> => value instanceof Promise;
    const said = this.#call(name, wanted, (value) => isLater(value) || is(value), callback);
    if (!isLater(said)) return said as T | undefined;
    return said.then(
      (value) => this.#call(name, wanted, is, () => value),
      (error: unknown) => this.#report(name, `threw ${String(error)}`),
    ) as Promise<T | undefined>;
  }

  /** Calls a function, and returns its value; `undefined` when it throws or returns something else, which is logged. */
  #call<T>(
    name: string,
    wanted: string,
    is: (value: unknown) => value is T,
    callback: () => unknown,
  ): T | undefined {
    let result: unknown;
    try {
      result = awaitable(callback());
    } catch (error) {
      this.#report(name, `threw ${String(error)}`);
      return undefined;
    }
    if (is(result)) return result;
    // Nobody else would hear of its rejection.
    if (result instanceof Promise) result.catch(() => undefined);
    this.#report(name, `returned ${result instanceof Promise ? "a promise" : quote(result)}, not ${wanted}`);
    return undefined;
  }

  #report(callback: string, problem: string): void {
    if (this.#reported.has(callback)) return;
    this.#reported.add(callback);
    console.error(JSON.stringify({ event: "callback-fault", callback, problem }));
  }
}

/**
 * Waits for a site's function, which may itself wait for the request's body. The time in which the client sends that does not count, or a
 * slow upload would be a way around `keyOf` and `costOf`.
 */
async function inTime<T extends object>(
  done: Promise<T>,
  { request, body, isBodyUnread }: Question<unknown, unknown>,
  ms: number,
): Promise<T | undefined> {
  const result = await within(done, ms);
  if (result !== undefined || !isBodyUnread || request.body === null) return result;
  const arrived = body.text().catch(() => undefined);
  return Promise.race([done, arrived.then((text) => (text === undefined ? done : within(done, ms)))]);
}

/** Its `limit` is looked at later, under the rule. */
function isCustomer(value: unknown): value is Customer | typeof REFUSE {
  if (value === REFUSE) return true;
  if (typeof value !== "object" || value === null) return false;
  const { key, limit: _, ...others } = value as Customer;
  return Object.keys(others).length === 0 && (typeof (key ?? "") === "string" || Number.isFinite(key));
}

const isLimit = (limit: unknown, { window, calendar }: Rule): boolean =>
  typeof (limit ?? "") === "string" ||
  limit === 0 ||
  (isCost(limit) && limit <= LIMIT_MAX && isCountable(limit, window, calendar));

/** Whether `customerOf` has a key or another limit for a request that was a stranger's before. */
const knowsMore = (now: Customer | typeof REFUSE, before: Customer | undefined): boolean =>
  now !== REFUSE && (Boolean(now.key) || (before !== undefined && now.limit !== before.limit));

const isBoolean = (value: unknown): value is boolean => typeof value === "boolean";

const isCost = (value: unknown): value is number =>
  typeof value === "number" && Number.isSafeInteger(value) && value >= 1;

const isCostAfter = (value: unknown): value is number | undefined =>
  value === undefined || value === 0 || isCost(value);

const isKey = (value: unknown): value is OwnKey =>
  value === undefined || typeof value === "string" || value === REFUSE;
