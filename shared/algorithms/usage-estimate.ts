/** How an isolate tracks a client's usage between the owner's replies, to report the remaining quota. */
import type { DurationMs, EpochMs } from "../time.ts";

/** An isolate's estimate of how much of a client's quota is used. */
export interface UsageEstimate {
  spend(cost: number, at: EpochMs): void;
  applyReport(report: OwnerQuotaReport, now: EpochMs): void;
  /** Returns the cost that currently counts against the quota. */
  getUsed(now: EpochMs): number;
  /** Like `getUsed`, but leaves out all usage that may have expired. */
  getMinUsed(now: EpochMs): number;
  /** Returns when the full quota is available again, if nothing more is spent. */
  getResetAt(now: EpochMs): EpochMs;
  /**
   * Returns when the usage has fallen to `target`, if nothing more is spent. Omitted if all usage expires together.
   * @param cost the cost of the client's latest request
   */
  getRefillAt?(target: number, now: EpochMs, cost: number): EpochMs;
}

/** The owner's report of a client's quota across all isolates. */
export interface OwnerQuotaReport {
  readonly remaining: number;
  /** The limit that `remaining` refers to. */
  readonly quota: { readonly limit: number; readonly capacity: number };
  readonly resetAt: EpochMs;
  /** If the quota is used up: when a cost of 1 fits again. */
  readonly overLimitUntil?: EpochMs;
  /** Under a sliding window: the parts of the usage, and the earliest time at which each expires. */
  readonly expiring?: readonly { readonly at: EpochMs; readonly cost: number }[] | undefined;
  /** The cost allowed here since the lease request was sent. */
  readonly since: number;
}

export const getReportedUsage = ({ remaining, quota }: OwnerQuotaReport): number =>
  quota.capacity - remaining;

/** Returns the limit in force. */
export type GetLimit = (now: EpochMs) => { readonly limit: number };

/** The part of an isolate's `LocalLimits` that an estimate reads. */
export interface EstimateLimits {
  readonly rule: { readonly window: DurationMs };
  /** The limit in force. */
  readonly limit: number;
  /** Returns the end of the client's window that contains `at`. */
  getWindowEnd(tagLo: number, at: EpochMs): EpochMs;
}
