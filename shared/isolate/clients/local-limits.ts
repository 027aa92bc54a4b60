/**
 * How much an isolate may allow under one rule without contacting a client's owner. The values are the same
 * for all clients of the rule. Every request reads them, so they are precomputed as plain numbers.
 *
 * With an automatic threshold, the values depend on how many isolates see a hot client. They drop as soon as
 * an owner reports more isolates. They rise lazily, when a request would otherwise have to wait for an owner.
 *
 * The values also follow a temporary rule change or a per-request limit (`forRequest`). In both cases the
 * local allowance never exceeds that of the deployed rule.
 */

import type { AlgorithmDefinition } from "../../algorithms/definition.ts";
import { ALGORITHMS } from "../../algorithms/table.ts";
import { type CalendarUnit, type ClientCalendar, getCalendarWindow } from "../../calendar.ts";
import { keepNewestChanges, type RuleChange } from "../../protocol/change.ts";
import { type RequestLimit, resolveLimit } from "../../protocol/limit.ts";
import { getLocalAllowance } from "../../rules/bounds/bound.ts";
import { getSpreadPlan } from "../../rules/bounds/spread-plan.ts";
import {
  type AutoThresholdInputs,
  getAutoLocalAllowance,
  getDefaultGrace,
  MIN_ISOLATE_ESTIMATE,
} from "../../rules/bounds/threshold.ts";
import { getVariantId } from "../../rules/ids/variant-id.ts";
import { getCapacity, type Rule } from "../../rules/rule.ts";
import { getKeyWindowEnd } from "../../rules/window-alignment.ts";
import { after, type DurationMs, durationMs, type EpochMs, NEVER } from "../../time.ts";
import { ACTIVE_TIMEOUT } from "../timeouts.ts";

export class LocalLimits {
  readonly rule: Rule;
  /**
   * The instance for requests that use the rule's limit. Only that instance receives rule changes; the others
   * are short-lived copies.
   */
  readonly base: LocalLimits;
  /** The limit that the request specifies. */
  readonly requestLimit: RequestLimit;
  /**
   * The limit set by the Worker's code: the request's, or the client's last one if the request's limit is
   * unknown.
   */
  readonly codeLimit: number | undefined;
  /**
   * The rule's calendar with the request's anchor. Only the owner knows which anchor is in force, so there is
   * no local allowance.
   */
  readonly anchored: ClientCalendar | undefined;
  /**
   * The newest rule change received. It is retained after it ends, for as long as it still has to be
   * propagated.
   */
  latestChange: RuleChange | undefined;
  /** Equals `latestChange` while that change is in force. */
  change: RuleChange | undefined;
  /** The limit in force. */
  limit = 0;
  /** The largest cost that fits under the limit. */
  capacity = 0;
  /** The window of the limit, if the rule's plans have different ones. */
  readonly unit: CalendarUnit | undefined;
  readonly algorithm: AlgorithmDefinition;
  /** The time without allowed requests after which the full quota is available again. */
  readonly recoveryMs: DurationMs;
  /**
   * How long an isolate that needs no lease may delay reporting that it used its last one. The next lease request
   * usually carries the report anyway, and the report has no effect before the window ends.
   */
  readonly reportDelayMs: DurationMs;
  /**
   * The cost that this isolate allows per window before it must report the client to its owner: threshold −
   * 1.
   */
  reportThreshold = 0;
  /**
   * The local allowance: the cost that this isolate allows per window before requests wait for the owner. It
   * is `reportThreshold` plus the grace.
   */
  localAllowance = 0;
  /** −ln(1 − p), where p is the probability that a unit of unreported cost is sampled. */
  sampleRate = 0;
  /**
   * The rule's upper bounds for `reportThreshold` and `localAllowance`. The maximum overshoot is computed
   * from them, so they are never exceeded.
   */
  #reportThresholdMax = 0;
  #allowanceMax = 0;
  #basis: AutoThresholdInputs | undefined;
  readonly #isolates: IsolateEstimate;
  /** True for `limiter.attempt`, which has no local allowance unless the rule sets its own accuracy. */
  readonly #isAttempt: boolean;

  constructor(
    rule: Rule,
    base?: LocalLimits,
    requestLimit: RequestLimit = "rule",
    codeLimit?: number,
    anchored?: ClientCalendar,
    isAttempt = false,
  ) {
    this.anchored = anchored;
    this.#isAttempt = isAttempt;
    this.rule = rule;
    this.unit = rule.windows?.[0];
    this.base = base ?? this;
    this.requestLimit = requestLimit;
    this.codeLimit = codeLimit;
    this.latestChange = base?.latestChange;
    const { window } = rule;
    this.#applyLimit(base?.change);
    this.algorithm = ALGORITHMS[rule.algorithm];
    this.recoveryMs = this.algorithm.getRecoveryMs(rule, window);
    this.reportDelayMs = durationMs(Math.min(ACTIVE_TIMEOUT, Math.floor(window / 8)));
    this.#isolates = base === undefined ? new IsolateEstimate(window) : base.#isolates;
  }

  /**
   * Returns the limits for one request under this rule.
   * @param lastCodeLimit the last limit that the Worker's code set for the client, which applies if the
   *   request's limit is unknown
   */
  forRequest(
    limit: RequestLimit,
    lastCodeLimit: number | undefined,
    now: EpochMs,
    anchored?: ClientCalendar,
    isAttempt: boolean = this.#isAttempt,
  ): LocalLimits {
    if (limit === "rule" && anchored === undefined && !isAttempt) {
      return this.base;
    }
    const codeLimit = typeof limit === "number" ? limit : limit === "rule" ? undefined : lastCodeLimit;
    const limits = new LocalLimits(this.rule, this.base, limit, codeLimit, anchored, isAttempt);
    limits.refresh(now);
    return limits;
  }

  /**
   * Returns the end of the client's window that contains `at`.
   * @param tagLo the last 32 bits of the client's tag
   */
  getWindowEnd(tagLo: number, at: EpochMs): EpochMs {
    return this.anchored === undefined
      ? getKeyWindowEnd(this.rule, tagLo, at)
      : getCalendarWindow(this.anchored, at).end;
  }

  /** Returns true if requests under both limits can share one lease request. */
  hasSameLimit(other: LocalLimits): boolean {
    return this.base === other.base && this.requestLimit === other.requestLimit;
  }

  /**
   * True if the owner may know a higher limit, so a cost above the local limit must not be rejected without
   * asking. The higher limit is either one from code that this isolate has not seen, or a manual override for
   * a client that the code refuses.
   */
  get mayBeHigher(): boolean {
    return this.requestLimit === "unknown" || this.requestLimit === "stored" || this.requestLimit === 0;
  }

  /**
   * True if a client may have a top-up that no announcement has reported, so the owner has to confirm that a
   * cost is too large. An isolate keeps no announcement about an unknown client, and a hub forgets it when it restarts.
   *
   * Under a limit of 0, only a top-up from another window can be spent, because it becomes credits. The owner also has to
   * see such a request to warn that the client's credits have expired.
   */
  get confirmsTooLarge(): boolean {
    const { windows, warnAt, warnRemaining } = this.rule;
    const confirmsZero = (windows ?? warnAt ?? warnRemaining) !== undefined;
    return (this.limit > 0 || confirmsZero) && this.algorithm.hasFixedWindows;
  }

  /**
   * Applies rule changes, and ends this rule's change if it has expired. Returns true if the rule is
   * different now.
   */
  applyChanges(changes: readonly RuleChange[], now: EpochMs): boolean {
    const previous = this.latestChange;
    const merged = keepNewestChanges(previous === undefined ? changes : [previous, ...changes]);
    const id = getVariantId(this.rule);
    const latest = merged.find(({ ruleVersion }) => ruleVersion === id);
    this.latestChange = latest !== undefined && latest.keptUntil > now ? latest : undefined;
    const change = latest !== undefined && latest.until > now ? latest : undefined;
    // A manual cancellation counts even if this isolate missed the change itself, because owners may have
    // applied it.
    if (latest?.id === previous?.id && change?.id === this.change?.id) {
      return false;
    }
    this.#applyLimit(change);
    this.refresh(now);
    return true;
  }

  /** True under an exact or fail-closed rule. Only a failed call then makes the isolate decide in the owner's place. */
  get mustAskOwner(): boolean {
    return this.#allowanceMax === 0 || this.rule.onFailure === "closed";
  }

  /** True if a rejection by the owner triggers an automatic ban. */
  get bansOnDenial(): boolean {
    return (this.rule.blockFor ?? this.change?.blockForMs) !== undefined;
  }

  /** Recomputes the values for the limit in force. */
  #applyLimit(change: RuleChange | undefined): void {
    const { rule, codeLimit } = this;
    const { algorithm, exactUpTo, excessMax, threshold } = rule;
    const resolved = resolveLimit(rule, rule.window, { fromCode: codeLimit, change: change?.limit });
    const { limit } = resolved;
    this.change = change;
    this.limit = resolved.none === true ? 0 : limit;
    this.capacity = getCapacity(resolved);
    const isExactByDefault =
      exactUpTo !== undefined && (this.#isAttempt || (codeLimit !== undefined && codeLimit <= exactUpTo));
    const isExact = this.anchored !== undefined || isExactByDefault;
    const size = resolved === rule ? Number.POSITIVE_INFINITY : Math.min(limit, this.capacity);
    const cap = isExact ? 0 : size;
    this.#reportThresholdMax = Math.max(0, Math.min(threshold, cap) - 1);
    // A limit from code that is below the threshold gets the default grace of a plan with that limit. A limit
    // of 1 is then exact.
    const isBelowThreshold = codeLimit !== undefined && cap < threshold;
    this.#allowanceMax = Math.min(
      getLocalAllowance(rule),
      cap,
      isBelowThreshold ? this.#reportThresholdMax + getDefaultGrace(cap) : cap,
    );
    this.reportThreshold = this.#reportThresholdMax;
    this.localAllowance = this.#allowanceMax;
    this.sampleRate = -Math.log1p(
      -(getSpreadPlan({ spread: rule.spread, limit, threshold })?.probability ?? 0),
    );
    this.#basis = excessMax === undefined ? undefined : { algorithm, limit, excessMax };
  }

  /** Records an owner's report of how many isolates see one of its clients. */
  observe(isolates: number, now: EpochMs): void {
    this.#isolates.observe(isolates, now);
    this.refresh(now);
  }

  /**
   * Returns true if a client has reached the threshold in this isolate, so that it must be reported to its
   * owner.
   */
  isReportDue(used: number, now: EpochMs): boolean {
    if (this.reportThreshold >= this.localAllowance || used <= this.reportThreshold) {
      return false;
    }
    return !this.refresh(now) || used > this.reportThreshold;
  }

  /**
   * Updates an automatic threshold to the current isolate estimate. Returns true if the local allowance grew.
   */
  refresh(now: EpochMs): boolean {
    if (this.#basis === undefined) {
      return false;
    }
    const previous = this.localAllowance;
    this.localAllowance = Math.min(
      this.#allowanceMax,
      getAutoLocalAllowance(this.#basis, this.#isolates.at(now)),
    );
    // The grace keeps the same proportion of the local allowance as in the rule.
    const grace = this.#allowanceMax - this.#reportThresholdMax;
    this.reportThreshold =
      this.localAllowance -
      (grace === 0 ? 0 : Math.round((this.localAllowance * grace) / this.#allowanceMax));
    return this.localAllowance > previous;
  }
}

/**
 * The fraction by which the estimate decays in each window in which no owner confirms it. From 20, it reaches
 * the floor in thirteen windows.
 */
const DECAY_RATE = 1 / 8;

/**
 * Estimates how many isolates see a hot client of a rule, as the recent maximum of the owners' reports. The
 * estimate rises immediately, because an underestimate costs accuracy, and decays slowly.
 */
export class IsolateEstimate {
  readonly #window: DurationMs;
  #isolates = MIN_ISOLATE_ESTIMATE;
  #decaysAt: EpochMs = NEVER;

  /** @param window how long a reported number holds before it starts to decay */
  constructor(window: DurationMs) {
    this.#window = window;
  }

  /** Records an owner's report of how many isolates see one of its clients. */
  observe(isolates: number, now: EpochMs): void {
    if (isolates < this.at(now)) {
      return;
    }
    this.#isolates = Math.max(MIN_ISOLATE_ESTIMATE, isolates);
    this.#decaysAt = after(now, this.#window);
  }

  /** Returns the estimate, which is never below MIN_ISOLATE_ESTIMATE. A clock that steps back has no effect. */
  at(now: EpochMs): number {
    while (this.#isolates > MIN_ISOLATE_ESTIMATE && now >= this.#decaysAt) {
      this.#isolates = Math.max(MIN_ISOLATE_ESTIMATE, this.#isolates * (1 - DECAY_RATE));
      this.#decaysAt = after(this.#decaysAt, this.#window);
    }
    return this.#isolates;
  }
}
