/**
 * Reservations that were not settled in time. The owner charges them in full, because their callers may have
 * crashed. A caller may also be slow, as the stream of a language model is. So the owner remembers each
 * charge, and a late settlement corrects it once.
 */
import { ALGORITHMS } from "../../algorithms/table.ts";
import { SLOT_HOLD_MAX } from "../../rules/bounds/lease-limits.ts";
import { after, type DurationMs, durationMs, type EpochMs, later, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { getReportWindow } from "../quota/period-quota.ts";
import type { ExpiredSlot } from "./slot-queue.ts";

/** A late settlement is accepted for this long after the expiry, or for one window if that is longer. */
const LATE_SETTLEMENT_MIN: DurationMs = durationMs(86_400_000);

/**
 * Only the newest charges are remembered. Otherwise a caller that never settles would fill the row. They take
 * about 30 KB.
 */
export const EXPIRED_SLOTS_MAX = 1_024;

/** With credits, a charge is dated to the period of its grant, which can end this long before the expiry. */
const BACKDATING_MAX: DurationMs = SLOT_HOLD_MAX;

const getDeadline = ({ policy, credits }: Account, expiredAt: EpochMs): EpochMs =>
  after(
    expiredAt,
    durationMs(Math.max(LATE_SETTLEMENT_MIN, getReportWindow(policy)) + (credits ? BACKDATING_MAX : 0)),
  );

/** Adds newly expired reservations, and forgets those that can no longer be settled. */
export function rememberExpiredSlots(account: Account, slots: readonly ExpiredSlot[], now: EpochMs): void {
  const { queue } = account.leases;
  const [oldest] = queue.expired;
  if (slots.length === 0 && (oldest === undefined || getDeadline(account, oldest.at) > now)) {
    return;
  }
  queue.expired = [...queue.expired, ...slots]
    .filter(({ at }) => getDeadline(account, at) > now)
    .sort((a, b) => a.at - b.at)
    .slice(-EXPIRED_SLOTS_MAX);
}

/** Returns until when the account is needed for a late settlement, or NEVER if it has no reservations. */
export function getLateSettlementEnd(account: Account): EpochMs {
  const { expired, endsAt } = account.leases.queue;
  const last = later(expired.at(-1)?.at ?? NEVER, endsAt);
  return last === NEVER || account.policy.atOnce === true ? NEVER : getDeadline(account, last);
}

/** Removes and returns the expired reservation with this ticket. */
export function takeExpiredSlot({ leases: { queue } }: Account, ticket: string): ExpiredSlot | undefined {
  const slot = queue.expired.find((candidate) => candidate.ticket === ticket);
  if (slot !== undefined) {
    queue.expired = queue.expired.filter((other) => other !== slot);
  }
  return slot;
}

/** Returns the index of the log entry that contains the time `chargedAt`, or -1. */
export const findChargeEntry = ({ usage }: Account, chargedAt: EpochMs): number =>
  usage.findIndex(({ at, spanMs = 0 }) => at >= chargedAt && at - spanMs <= chargedAt);

/**
 * Subtracts `cost` from the log entry that contains the time `chargedAt`. Does nothing if that entry has
 * expired, so that a charge from an earlier window never frees quota in the current one.
 */
export function reduceCharge(account: Account, chargedAt: EpochMs, cost: number): void {
  const { usage, policy } = account;
  const index = findChargeEntry(account, chargedAt);
  const entry = usage[index];
  if (entry === undefined) {
    return;
  }
  // With an even refill, log entries are in units of cost × window.
  const remaining =
    entry.cost - cost * (ALGORITHMS[policy.algorithm].refillsEvenly ? policy.grid.lengthMs : 1);
  if (remaining > 0) {
    usage[index] = { ...entry, cost: remaining };
  } else {
    usage.splice(index, 1);
  }
}
