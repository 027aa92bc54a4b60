/**
 * The maximum overshoot: at most L + (k − 1)(T − 1 + N) is allowed in any interval of one window. k is the number of
 * isolates that allowed a request in the interval, counted again after each eviction of the client. Requests that
 * `on_failure` allows are not counted. There are only two other exceptions. A fast clock shortens the window by its
 * error, and an isolate counts twice if its clock is wrong at the end of a calendar period.
 *
 * A request counts from one moment between its arrival and its decision. It therefore belongs to an interval if that
 * contains both.
 *
 * L is the highest limit that was in force when the lease can have been granted. It is at least the local allowance,
 * which an isolate may use before it learns of a lower limit. A reset starts a new interval, and grants from just
 * before the reset come on top. So does one local allowance in a long window, if an isolate has recorded requests from
 * before and after the reset under one timestamp.
 *
 * Under rule changes, L is the highest limit that can have covered the latest request of any of these isolates. An
 * isolate uses no lease of an older limit once it has received a change, but its earlier usage still counts.
 */

import { getPrecision } from "../../../shared/isolate/clients/spend-history.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import { epochMs, windowAt, windowStart } from "../../../shared/time.ts";
import type { Request } from "../request.ts";
import { Checker } from "./checker.ts";
import { type AllowedRequest, CLOCK_ROUNDING_MS, type ClientHistory } from "./ground-truth.ts";

export class MaxOvershoot extends Checker {
  readonly name = "max-overshoot";

  override onDecision(request: Request, decision: Decision): void {
    const { client } = request;
    for (const index of this.truth.listChargedRules(request, decision)) {
      const history = this.truth.of(index, client);
      if (history.rule.algorithm === "token-bucket") {
        this.#checkBucket(history);
      } else {
        this.#check(history, this.#since(history));
      }
    }
  }

  /** Returns the start of the window that ends now. */
  #since(history: ClientHistory): number {
    const { rule } = history;
    const { now } = this.truth.world.scheduler;
    const grid = history.getAlignmentAt(now);
    const clockErrorMs = this.truth.getErrorSince(history, now - 2 * rule.window) + CLOCK_ROUNDING_MS;
    if (rule.algorithm === "sliding-window") {
      return now - rule.window + clockErrorMs;
    }
    const clock = this.truth.findOwner(history)?.clock;
    const getWindow = (at: number, aheadMs: number): number => windowAt(grid, epochMs(at + aheadMs));
    const aheadMs = clock?.aheadMs ?? 0;
    const start = windowStart(grid, getWindow(now, aheadMs)) - aheadMs + clockErrorMs;
    // If the owner's clock jumps into another window, that window starts at the jump.
    const moves = (clock?.steps ?? []).filter(
      ({ at, before, since }) => getWindow(at, before) !== getWindow(at, since),
    );
    return Math.max(start, ...moves.map(({ at }) => at));
  }

  /** Checks every interval that ends now. */
  #check(history: ClientHistory, windowSince: number): void {
    const { rule, client, admissions } = history;
    const { since, granted } = this.#afterReset(history, windowSince);
    // A lease may be spent for one window, but not in the next fixed window. Clock errors move that start back.
    const clockErrorMs =
      this.truth.getErrorSince(history, this.truth.world.scheduler.now - 2 * rule.window) + CLOCK_ROUNDING_MS;
    const leasedSince = windowSince - clockErrorMs - (rule.algorithm === "sliding-window" ? rule.window : 0);
    const quotas = this.#quotas(history, leasedSince);
    const limits = quotas.filter(({ isOverride }) => isOverride).map((one) => one.limit);
    let limit = Math.max(this.truth.getUnreportedAllowance(rule), ...limits) + granted;
    const isolates = new IsolateCounter((isolate) => this.#hasShiftedPeriods(history, isolate));
    let sum = 0;
    let isBackdated = false;
    for (const one of admissions.toReversed()) {
      if (one.at < since) {
        break;
      }
      if (!one.isCovered || one.cameAt < since) {
        continue;
      }
      sum += one.cost;
      isBackdated ||= this.#isDatedBeforeReset(history, one);
      const before = isolates.size;
      if (isolates.add(one) > before && limits.length < quotas.length) {
        for (const { capacity } of this.truth.listLimits(history, one.isolate, one.cameAt, one.at)) {
          limit = Math.max(limit, capacity + granted);
        }
      }
      const max = limit + (isolates.size - (isBackdated ? 0 : 1)) * this.truth.getUnreportedAllowance(rule);
      if (sum <= max) {
        continue;
      }
      const ms = this.truth.world.scheduler.now - one.at;
      this.fail(
        `${client} was allowed ${sum} within ${ms.toFixed(1)} ms by ${isolates.size} isolates, at most ${max} ` +
          `(limit ${limit}, threshold ${rule.threshold}, grace ${rule.grace}, window ${rule.window} ms)`,
      );
      return;
    }
  }

  /** True if the isolate's table can have given this request the timestamp of one from before the last reset. */
  #isDatedBeforeReset({ rule, orders, admissions }: ClientHistory, request: AllowedRequest): boolean {
    const unitMs = 2 ** getPrecision(rule).bits;
    const reset = orders.resetBefore(request.at);
    if (reset === undefined || request.waited || request.at - reset.at >= unitMs) {
      return false;
    }
    return admissions.some(
      ({ isolate, at }) => isolate === request.isolate && at <= reset.at && request.at - at < unitMs,
    );
  }

  /**
   * True if an isolate starts calendar periods at another time than the owner. It then gets its local allowance again.
   */
  #hasShiftedPeriods(history: ClientHistory, { clock }: AllowedRequest["isolate"]): boolean {
    const apartMs = clock.maxErrorMs + (this.truth.findOwner(history)?.clock.maxErrorMs ?? 0);
    return history.rule.calendar !== undefined && apartMs > 0;
  }

  /**
   * Returns the earliest start of an interval, and the cost that was granted before a reset and may be spent after it.
   */
  #afterReset(history: ClientHistory, since: number): { readonly since: number; readonly granted: number } {
    const { now } = this.truth.world.scheduler;
    const reset = history.orders.resetBefore(now);
    if (reset === undefined) {
      return { since, granted: 0 };
    }
    const end = reset.at + this.truth.getErrorSince(history, reset.at) + CLOCK_ROUNDING_MS;
    // A grant may be used for one window, even if the interval starts just after the reset.
    const usableSince = (end <= since ? since : reset.at) - history.rule.window;
    const recent = history.orders.resets.filter(({ at }) => at <= reset.at && at > usableSince);
    return { since: Math.max(since, end), granted: recent.reduce((sum, { granted }) => sum + granted, 0) };
  }

  #quotas(history: ClientHistory, since: number): ReturnType<ClientHistory["orders"]["quotas"]> {
    const clock = this.truth.findOwner(history)?.clock;
    const { now } = this.truth.world.scheduler;
    return history.orders.quotas(since, now, (time) => clock?.getErrorSince(time) ?? 0);
  }

  /** The maximum for any interval: a full bucket, the refill, and each isolate's local allowance in each window. */
  #checkBucket(history: ClientHistory): void {
    const { rule, client, admissions, orders } = history;
    const { window } = rule;
    const { now } = this.truth.world.scheduler;
    const { since, granted } = this.#afterReset(history, 0);
    const isolates = new IsolateCounter();
    const isChanged = history.changes.made.length > 0;
    /** The highest of the rule's limits in the interval. */
    const highest = { limit: 0, capacity: 0 };
    let sum = 0;
    for (const one of admissions.toSorted((a, b) => b.cameAt - a.cameAt)) {
      if (one.cameAt < since) {
        break;
      }
      if (!one.isCovered) {
        continue;
      }
      sum += one.cost;
      if (isChanged) {
        for (const { limit, capacity } of this.truth.listLimits(history, one.isolate, one.cameAt, now)) {
          highest.limit = Math.max(highest.limit, limit);
          highest.capacity = Math.max(highest.capacity, capacity);
        }
      }
      const ordered = this.#quotas(history, one.cameAt - window);
      const quotas = isChanged ? [highest, ...ordered.filter(({ isOverride }) => isOverride)] : ordered;
      const limit = Math.max(...quotas.map((quota) => quota.limit));
      const burst = Math.max(...quotas.map((quota) => quota.capacity)) + granted;
      // An override ends by the owner's clock, so every error of that clock since its start moves its end.
      const overrideStarts = ordered.filter(({ isOverride }) => isOverride).map(({ at }) => at);
      const measuredSince = Math.min(one.cameAt - window, ...overrideStarts);
      const clockErrorMs = this.truth.getErrorSince(history, measuredSince) + CLOCK_ROUNDING_MS;
      const windows = (now - one.cameAt + clockErrorMs) / window;
      const allowances =
        isolates.add(one) * this.truth.getUnreportedAllowance(rule) * (Math.ceil(windows) + 1);
      const flowed = isChanged ? limit * (now - one.cameAt) : orders.flowed(one.cameAt, now);
      const max = burst + (flowed + limit * clockErrorMs) / window + allowances;
      if (sum <= max) {
        continue;
      }
      this.fail(
        `${client} was allowed ${sum} within ${(now - one.cameAt).toFixed(1)} ms by ${isolates.size} isolates, ` +
          `at most ${max.toFixed(2)} (limit ${limit}, burst ${burst}, threshold ${rule.threshold}, grace ${rule.grace})`,
      );
      return;
    }
  }
}

/** Counts the isolates that allowed a request. An isolate counts again after it has evicted the client. */
class IsolateCounter {
  readonly #seen = new Map<AllowedRequest["isolate"], Set<number>>();
  readonly #countsTwice: (isolate: AllowedRequest["isolate"]) => boolean;
  size = 0;

  /** @param countsTwice returns true if an isolate gets its local allowance twice in a window without an eviction */
  constructor(countsTwice: (isolate: AllowedRequest["isolate"]) => boolean = () => false) {
    this.#countsTwice = countsTwice;
  }

  add({ isolate, generation }: AllowedRequest): number {
    if (!this.#seen.has(isolate) && this.#countsTwice(isolate)) {
      this.size += 1;
    }
    const isolates = this.#seen.getOrInsertComputed(isolate, () => new Set());
    if (!isolates.has(generation)) {
      this.size += 1;
    }
    isolates.add(generation);
    return this.size;
  }
}
