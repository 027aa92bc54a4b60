/**
 * What a rule lets an isolate admit by itself, without a client's owner. It is the same for all clients of the rule, and read for every
 * request, so it stands here as plain numbers.
 *
 * Under an automatic threshold these numbers follow how many isolates see a busy client. They fall when an owner tells of more
 * isolates. They rise again when a request would have to wait for an owner: until then it matters to nobody.
 *
 * While somebody has changed the rule they follow its limit, and silent credit is never more than the deployed rule's.
 */
import { newest, type RuleChange, withLimit } from "../protocol/change.ts";
import { silentMost } from "../rules/bound.ts";
import { capacity, type Rule } from "../rules/rule.ts";
import { SOURCES_FLOOR, silentFor, type ThresholdBasis } from "../rules/threshold.ts";
import { after, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";
import { ACTIVE } from "./client.ts";

export class Allowance {
  readonly rule: Rule;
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

  constructor(rule: Rule) {
    this.rule = rule;
    const { algorithm, limit, window, lease } = rule;
    this.#goBy(undefined);
    this.isBucket = algorithm === "token-bucket";
    this.emptyMs = this.isBucket ? durationMs(Math.ceil((this.capacity * window) / limit)) : window;
    this.tellMs = durationMs(lease === 0 ? Math.min(ACTIVE, Math.floor(window / 8)) : 0);
    this.#isolates = new IsolateEstimate(window);
  }

  /** Takes changes of rules, and ends this rule's if its time is over. True if the rule is different now. */
  hear(changes: readonly RuleChange[], now: EpochMs): boolean {
    const before = this.heard;
    const all = newest(before === undefined ? changes : [before, ...changes]);
    const heard = all.find(({ ruleVersion }) => ruleVersion === this.rule.version);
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

  /** Sets the numbers to those of a change, or of the deployed rule. */
  #goBy(change: RuleChange | undefined): void {
    const { rule } = this;
    const { algorithm, excessMax, threshold } = rule;
    const changed = change?.limit === undefined ? undefined : withLimit(rule, change.limit);
    const { limit } = changed ?? rule;
    this.change = change;
    this.limit = change?.limit ?? limit;
    this.capacity = capacity(changed ?? rule);
    const most = changed === undefined ? Number.POSITIVE_INFINITY : Math.min(limit, this.capacity);
    this.#quietMost = Math.max(0, Math.min(threshold, most) - 1);
    this.#silentMost = Math.min(silentMost(rule), most);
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
