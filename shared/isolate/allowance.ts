/**
 * What a rule lets an isolate admit by itself, without a client's owner. It is the same for all clients of the rule, and read for every
 * request, so it stands here as plain numbers.
 *
 * Under an automatic threshold these numbers follow how many isolates see a busy client. They fall when an owner tells of more
 * isolates. They rise again when a request would have to wait for an owner: until then it matters to nobody.
 *
 * The numbers follow a temporary change of the rule, or a request's own limit (`forRequest`). The local allowance is then never more
 * than the deployed rule's.
 */
import { newest, type RuleChange } from "../protocol/change.ts";
import { type RequestLimit, resolveLimit } from "../protocol/limit.ts";
import { silentMost } from "../rules/bound.ts";
import { capacity, type Rule } from "../rules/rule.ts";
import { graceAuto, SOURCES_FLOOR, silentFor, type ThresholdBasis } from "../rules/threshold.ts";
import { getVariantId } from "../rules/variant-id.ts";
import { after, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";
import { ACTIVE } from "./client.ts";

export class Allowance {
  readonly rule: Rule;
  /** The allowance for requests with the rule's limit. Only that one receives changes; the others are short-lived copies. */
  readonly base: Allowance;
  /** What the request says about its limit. */
  readonly requestLimit: RequestLimit;
  /** The number from code that applies: the request's, or for an unknown limit the client's last one. */
  readonly codeLimit: number | undefined;
  /** The newest change of the rule that was heard of, until nobody has to be told of it any more. */
  heard: RuleChange | undefined;
  /** The same while it is in force. */
  change: RuleChange | undefined;
  /** The limit in force. */
  limit = 0;
  /** The largest cost that fits under it. */
  capacity = 0;
  readonly isBucket: boolean;
  /** After so long without any admission all of the quota is back. */
  readonly emptyMs: DurationMs;
  /**
   * How long an isolate may put off reporting when it let in a request that the owner granted. The next Ask usually says it anyway, and
   * it matters to nobody before the window ends.
   */
  readonly tellMs: DurationMs;
  /** Cost admitted here in a window before the owner has to hear of the client: threshold − 1. */
  quiet = 0;
  /** Cost admitted here in a window before requests wait for that: the grace besides. */
  silent = 0;
  /** What the rule itself says of the two: the guarantee is computed with that, and there is never more. */
  #quietMost = 0;
  #silentMost = 0;
  #basis: ThresholdBasis | undefined;
  readonly #isolates: IsolateEstimate;

  constructor(rule: Rule, base?: Allowance, requestLimit: RequestLimit = "rule", codeLimit?: number) {
    this.rule = rule;
    this.base = base ?? this;
    this.requestLimit = requestLimit;
    this.codeLimit = codeLimit;
    this.heard = base?.heard;
    const { algorithm, limit, window, lease } = rule;
    this.#goBy(base?.change);
    this.isBucket = algorithm === "token-bucket";
    this.emptyMs =
      this.isBucket && limit > 0 ? durationMs(Math.ceil((capacity(rule) * window) / limit)) : window;
    this.tellMs = durationMs(lease === 0 ? Math.min(ACTIVE, Math.floor(window / 8)) : 0);
    this.#isolates = base === undefined ? new IsolateEstimate(window) : base.#isolates;
  }

  /**
   * Returns the allowance for a request under this rule.
   * @param lastCodeLimit the client's last number from code, which applies if the request's limit is unknown
   */
  forRequest(limit: RequestLimit, lastCodeLimit: number | undefined, now: EpochMs): Allowance {
    if (limit === "rule") return this.base;
    const allowance = new Allowance(this.rule, this.base, limit, limit === "unknown" ? lastCodeLimit : limit);
    allowance.review(now);
    return allowance;
  }

  /** True if one Ask can carry requests of both allowances. */
  hasSameLimit(other: Allowance): boolean {
    return this.base === other.base && this.requestLimit === other.requestLimit;
  }

  /**
   * True if the owner may know a higher limit, so that a cost above this one is not rejected without asking. That is a number which this
   * isolate has not seen, or a manual override of a client that the code refuses.
   */
  get mayBeHigher(): boolean {
    return this.requestLimit === "unknown" || this.requestLimit === 0;
  }

  /** Takes changes of rules, and ends this rule's if its time is over. True if the rule is different now. */
  hear(changes: readonly RuleChange[], now: EpochMs): boolean {
    const before = this.heard;
    const all = newest(before === undefined ? changes : [before, ...changes]);
    const id = getVariantId(this.rule);
    const heard = all.find(({ ruleVersion }) => ruleVersion === id);
    this.heard = heard !== undefined && heard.keptUntil > now ? heard : undefined;
    const change = heard !== undefined && heard.until > now ? heard : undefined;
    // An end by hand counts even if the change itself was missed: owners may have gone by it.
    if (heard?.id === before?.id && change?.id === this.change?.id) return false;
    this.#goBy(change);
    this.review(now);
    return true;
  }

  /** Whether a denial by the owner bars the client. */
  get bars(): boolean {
    return (this.rule.blockFor ?? this.change?.blockForMs) !== undefined;
  }

  /** Sets the numbers to those of the limit in force. */
  #goBy(change: RuleChange | undefined): void {
    const { rule, codeLimit } = this;
    const { algorithm, excessMax, threshold } = rule;
    const resolved = resolveLimit(rule, rule.window, { fromCode: codeLimit, change: change?.limit });
    const { limit } = resolved;
    this.change = change;
    this.limit = resolved.none === true ? 0 : limit;
    this.capacity = capacity(resolved);
    const most = resolved === rule ? Number.POSITIVE_INFINITY : Math.min(limit, this.capacity);
    this.#quietMost = Math.max(0, Math.min(threshold, most) - 1);
    // A number below the threshold gets the grace that a plan with this limit has by default. A limit of 1 is then exact.
    const isCut = codeLimit !== undefined && most < threshold;
    this.#silentMost = Math.min(silentMost(rule), most, isCut ? this.#quietMost + graceAuto(most) : most);
    this.quiet = this.#quietMost;
    this.silent = this.#silentMost;
    this.#basis = excessMax === undefined ? undefined : { algorithm, limit, excessMax };
  }

  /** An owner said that so many isolates see one of its clients. */
  observe(isolates: number, now: EpochMs): void {
    this.#isolates.observe(isolates, now);
    this.review(now);
  }

  /** Whether a client has spent the threshold here, so that its owner has to hear of it. */
  mustHear(used: number, now: EpochMs): boolean {
    if (this.quiet >= this.silent || used <= this.quiet) return false;
    return !this.review(now) || used > this.quiet;
  }

  /** Brings the numbers to `now`. True if there is more than before. */
  review(now: EpochMs): boolean {
    if (this.#basis === undefined) return false;
    const before = this.silent;
    this.silent = Math.min(this.#silentMost, silentFor(this.#basis, this.#isolates.at(now)));
    // Grace is as large a part of it as of what the rule says.
    const grace = this.#silentMost - this.#quietMost;
    this.quiet = this.silent - (grace === 0 ? 0 : Math.round((this.silent * grace) / this.#silentMost));
    return this.silent > before;
  }
}

/** What the estimate loses in a window in which no owner says as many: from 20 to the floor in thirteen windows. */
const FALL = 1 / 8;

/**
 * How many isolates see a busy client of a rule: the most that any owner said of late. It rises at once, as too small a number costs
 * accuracy, and falls slowly.
 */
export class IsolateEstimate {
  readonly #window: DurationMs;
  #isolates = SOURCES_FLOOR;
  #fallsAt: EpochMs = NEVER;

  /** @param window how long a number is believed before it begins to fall */
  constructor(window: DurationMs) {
    this.#window = window;
  }

  /** An owner said that so many isolates see one of its clients. */
  observe(isolates: number, now: EpochMs): void {
    if (isolates < this.at(now)) return;
    this.#isolates = Math.max(SOURCES_FLOOR, isolates);
    this.#fallsAt = after(now, this.#window);
  }

  /** The number, never below SOURCES_FLOOR. A clock that steps back changes nothing. */
  at(now: EpochMs): number {
    while (this.#isolates > SOURCES_FLOOR && now >= this.#fallsAt) {
      this.#isolates = Math.max(SOURCES_FLOOR, this.#isolates * (1 - FALL));
      this.#fallsAt = after(this.#fallsAt, this.#window);
    }
    return this.#isolates;
  }
}
