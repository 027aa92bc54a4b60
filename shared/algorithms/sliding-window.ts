/** Sliding window: each request counts for one window's length from the time it was allowed. */
import { getWindowBound } from "../rules/bound.ts";
import type { RecentSpending } from "../spending.ts";
import { after, durationMs, type EpochMs, epochMs, later, NEVER } from "../time.ts";
import type { AlgorithmDefinition, DescribeBound } from "./definition.ts";
import {
  type EstimateLimits,
  getReportedUsage,
  type OwnerQuotaReport,
  type UsageEstimate,
} from "./usage-estimate.ts";

export const slidingWindow: AlgorithmDefinition = {
  refillsEvenly: false,
  hasFixedWindows: false,
  hasBurst: false,
  getCapacity: ({ limit }) => limit,
  getRecoveryMs: (_quota, window) => window,
  getMaxAllowed: ({ limit }, windows) => limit * Math.ceil(windows),
  getBound: getWindowBound,
  // The first isolate's local allowance is part of the limit.
  countOvershootingIsolates: (isolateCount) => isolateCount - 1,
  createEstimate: (limits, _tagLo, local) => new SlidingUsage(limits, local),
  createHistoryEstimate: undefined,
};

export const describeSlidingWindowBound: DescribeBound = ({ limit, window, windowOvershoot }) => [
  `at most ${limit} in any ${window} worldwide, ${windowOvershoot}`,
];

class SlidingUsage implements UsageEstimate {
  readonly #limits: EstimateLimits;
  /** The usage in this isolate. Usage before `#from` is ignored, because the counter was reset. */
  readonly #local: RecentSpending;
  #from: EpochMs = NEVER;
  /** The usage in other isolates according to the owner, and when the last of it expires. */
  #remote = 0;
  #remoteUntil: EpochMs = NEVER;
  #expiring: OwnerQuotaReport["expiring"];
  #lastSpentAt: EpochMs = NEVER;

  constructor(limits: EstimateLimits, local: RecentSpending) {
    this.#limits = limits;
    this.#local = local;
  }

  spend(_cost: number, at: EpochMs): void {
    this.#lastSpentAt = at;
  }

  applyReport(report: OwnerQuotaReport, now: EpochMs): void {
    const cost = getReportedUsage(report) + report.since;
    if (cost < this.#local.used(now, this.#from)) this.#from = after(now, durationMs(1));
    this.#remote = cost - this.#local.used(now, this.#from);
    this.#expiring = report.expiring;
    this.#remoteUntil = report.resetAt;
    if (report.since === 0) this.#lastSpentAt = epochMs(report.resetAt - this.#limits.rule.window);
  }

  getUsed(now: EpochMs): number {
    return this.#local.used(now, this.#from) + (this.#remoteUntil > now ? this.#remote : 0);
  }

  getMinUsed(now: EpochMs): number {
    let [expired, counted] = [0, 0];
    for (const { at, cost } of this.#expiring ?? [])
      if (at > now) counted += cost;
      else expired += cost;
    // The report does not say which isolate's usage expires first.
    const remote = Math.max(0, Math.min(counted, this.#remote - expired));
    return this.#local.used(now, this.#from) + remote;
  }

  getResetAt(now: EpochMs): EpochMs {
    return later(now, after(this.#lastSpentAt, this.#limits.rule.window));
  }
}
