/** The limiters that a request has passed. They tell the site's code how much the client has left. */
import { scarcestOf } from "../../shared/headers.ts";
import type { Decision, Quota } from "../../shared/isolate/decision.ts";
import type { Visit } from "../request.ts";
import type { RateLimitInfo } from "./rate-limit-info.ts";

/** Where a request keeps its last passage. A property is found through proxies of the request; a WeakMap would not know them. */
const PASSAGE: unique symbol = Symbol("onecount");
type Keeping = { [PASSAGE]?: Passage };

/** A limiter that has let a request pass. */
export class Passage {
  /** Never used: see `Visit.specimen`. */
  static readonly specimen: object = Reflect.construct(Passage, []);

  readonly #visit: Visit;
  /** The limiter before this one. */
  readonly before: Passage | undefined;
  #rateLimit: RateLimitInfo | undefined;

  constructor(visit: Visit, before: Passage | undefined) {
    this.#visit = visit;
    this.before = before;
  }

  /** Of all limiters that the request has passed; `undefined` where no rule tells of a quota. */
  get rateLimit(): RateLimitInfo | undefined {
    const quota = this.scarcest;
    if (this.#rateLimit !== undefined || quota === undefined) return this.#rateLimit;
    const { rule, limit, resetAt } = quota;
    const remaining = Math.max(0, Math.floor(quota.remaining));
    const resetTime = rule.atOnce === true ? undefined : new Date(resetAt);
    this.#rateLimit = { rule: rule.name, limit, used: Math.max(0, limit - remaining), remaining, resetTime };
    return this.#rateLimit;
  }

  /** The quota with the least left. */
  get scarcest(): Quota | undefined {
    const own = scarcestOf(this.#visit.decision?.quotas ?? []);
    const before = this.before?.scarcest;
    return before === undefined || (own !== undefined && own.remaining < before.remaining) ? own : before;
  }

  /** The rule that has counted the request here, and counts it by the same key again; `undefined` for none. */
  countedAgain({ quotas }: Decision, keyOf: unknown): string | undefined {
    if (keyOf !== this.#visit.siteCode?.keyOf) return undefined;
    const before = this.#visit.decision?.quotas ?? [];
    return quotas.find(({ rule }) => before.some((quota) => quota.rule.version === rule.version))?.rule.name;
  }
}

/** The last limiter that a request has passed. */
export const passageOf = (request: object): Passage | undefined => (request as Keeping)[PASSAGE];

/**
 * How many look for passages at requests: each limiter for the ones before it, and `rateLimitOf`. A request with a property outlives V8's
 * quick collections, which costs a Worker 5 % of its throughput. So a limiter that is alone sets none.
 */
let seekers = 0;

/** Counts a limiter or a function that looks for passages, and returns it. */
export function seeking<Seeker>(seeker: Seeker): Seeker {
  seekers += 1;
  return seeker;
}

/**
 * Keeps a passage where the site's code finds it.
 * @param request as it goes on, which may be a copy
 * @param context a framework's own object for the request, which keeps the passage in any case
 */
export function pass(visit: Visit, request: object, context?: object): Passage | undefined {
  if (visit.decision === undefined) return undefined;
  const passage = new Passage(visit, passageOf(visit.request));
  // `Reflect.set` takes ten times as long.
  if (seekers > 1) (request as Keeping)[PASSAGE] = passage;
  if (context !== undefined) (context as Keeping)[PASSAGE] = passage;
  return passage;
}

/** Gives a request the passage that its context has kept: one limiter may be on its way twice. */
export function handOn(context: object, request: object): void {
  const passage = passageOf(context);
  if (passage !== undefined) (request as Keeping)[PASSAGE] = passage;
}
