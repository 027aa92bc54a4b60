/**
 * An exact count of one key: what a centralized limiter would have done with the same requests. The count
 * uses the owners' algorithms, without leases or local allowances.
 *
 * Only the step in which a request was decided is known. The order within a step is unknown, and so is the
 * quota that had been restored by then. Ambiguous cases are resolved in the limiter's favour, so the measured
 * error may be too small but is never too large.
 */

import { ALGORITHMS } from "../../../shared/algorithms/table.ts";
import { getAlgorithm } from "../../../shared/owner/quota/algorithms.ts";
import type { RulePolicy } from "../../../shared/protocol/policy.ts";
import { getCapacity } from "../../../shared/rules/bounds/capacity.ts";
import type { Spending } from "../../../shared/spending.ts";
import { after, type DurationMs, durationMs, type EpochMs, NEVER } from "../../../shared/time.ts";

/**
 * The maximum number of slots in an exact count. Extra slots are merged, which shifts at most 1/32 of the
 * limit.
 */
export const AUDIT_SLOTS_MAX = 32;

export interface AuditCount {
  /** The allowed cost over time. Only the rule's algorithm interprets it. */
  readonly slots: Spending[];
  /** The end of an automatic ban (`block_for`). */
  penaltyUntil: EpochMs;
}

/** Requests of equal cost within one step, which the limiter either all allowed or all rejected. */
export interface RequestBatch {
  /** The start of the step. */
  readonly at: EpochMs;
  readonly stepMs: DurationMs;
  readonly cost: number;
  readonly requests: number;
  readonly wasAdmitted: boolean;
}

export const createAuditCount = (): AuditCount => ({ slots: [], penaltyUntil: NEVER });
export const cloneAuditCount = ({ slots, penaltyUntil }: AuditCount): AuditCount => ({
  slots: [...slots],
  penaltyUntil,
});

/**
 * Counts `admitted` requests of the batch as allowed. If the others were rejected because the quota was
 * exhausted, the rule's automatic ban begins.
 */
export function recordBatch(
  policy: RulePolicy,
  count: AuditCount,
  batch: RequestBatch,
  admitted: number,
): void {
  const { slots } = count;
  const { at, cost, requests } = batch;
  const { earliest } = getTimeRange(policy, batch);
  const algorithm = getAlgorithm(policy);
  if (admitted > 0) {
    algorithm.add(slots, { at, cost: admitted * cost }, policy, earliest);
    algorithm.shrink(slots, AUDIT_SLOTS_MAX, policy);
  }
  const { blockForMs } = policy;
  if (blockForMs === undefined || admitted === requests || count.penaltyUntil > at) {
    return;
  }
  if (getRemainingAt(policy, slots, earliest) < 1) {
    count.penaltyUntil = after(at, blockForMs);
  }
}

/**
 * Counts all requests of the batch, whether rejected or not. Returns the demand within the current window.
 */
export function recordDemand(policy: RulePolicy, count: AuditCount, batch: RequestBatch): number {
  recordBatch(policy, count, batch, batch.requests);
  return getAlgorithm(policy).count(count.slots, [], policy, getTimeRange(policy, batch).latest);
}

/**
 * Applies the batch to the exact count. Returns how many requests it allows, and the quota that then remains.
 */
export function admitExactly(
  policy: RulePolicy,
  count: AuditCount,
  batch: RequestBatch,
): { readonly admitted: number; readonly left: number } {
  const { cost, requests, wasAdmitted } = batch;
  const { earliest, latest } = getTimeRange(policy, batch);
  // The earliest part of a merged slot may have expired long before its last one.
  const backdated = count.slots.map((slot) => ({
    ...slot,
    at: after(slot.at, durationMs(-(slot.spanMs ?? 0))),
  }));
  const remaining = wasAdmitted
    ? getRemainingAt(policy, backdated, latest)
    : getRemainingAt(policy, count.slots, earliest);
  const fitting = Math.min(requests, Math.max(0, Math.floor(remaining / cost)));
  const admitted = isBanned(policy, count, batch) ? 0 : fitting;
  recordBatch(policy, count, batch, admitted);
  return { admitted, left: Math.max(0, remaining - admitted * cost) };
}

/** Returns true if a ban covers the batch. A ban begins and ends at an unknown moment within a step. */
function isBanned(
  { blockForMs = durationMs(0) }: RulePolicy,
  { penaltyUntil }: AuditCount,
  { at, stepMs, wasAdmitted }: RequestBatch,
): boolean {
  if (!wasAdmitted) {
    return after(penaltyUntil, stepMs) > at;
  }
  return penaltyUntil >= after(at, stepMs) && after(penaltyUntil, durationMs(-blockForMs)) < at;
}

const getRemainingAt = (policy: RulePolicy, slots: readonly Spending[], at: EpochMs): number =>
  getCapacity(policy) - getAlgorithm(policy).count(slots, [], policy, at);

/**
 * Quota that was restored by `earliest` was certainly available to the step's requests. Quota that was not
 * restored by `latest` certainly was not. Fixed windows restore no quota during a step.
 */
const getTimeRange = (
  { algorithm }: RulePolicy,
  { at, stepMs }: RequestBatch,
): { readonly earliest: EpochMs; readonly latest: EpochMs } =>
  ALGORITHMS[algorithm].hasFixedWindows
    ? { earliest: at, latest: at }
    : { earliest: after(at, durationMs(-stepMs)), latest: after(at, durationMs(stepMs - 1)) };

/** Returns true if, from `at` on, the count gives the same results as an empty one. */
export const isCountExpired = (
  policy: RulePolicy,
  { slots, penaltyUntil }: AuditCount,
  at: EpochMs,
): boolean => penaltyUntil <= at && getAlgorithm(policy).whenAtMost(0, slots, [], policy, at) <= at;

/**
 * Returns how long earlier requests affect later decisions. A window is evaluated only if this whole period
 * before it was observed.
 */
export function getLookbackMs(policy: RulePolicy): DurationMs {
  const { algorithm, limit, grid, blockForMs = 0 } = policy;
  const { hasFixedWindows, refillsEvenly } = ALGORITHMS[algorithm];
  const windows = hasFixedWindows ? 0 : refillsEvenly ? getCapacity(policy) / limit : 1;
  return durationMs(Math.ceil(windows) * grid.lengthMs + blockForMs);
}
