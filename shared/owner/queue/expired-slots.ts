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

function getDeadline({ policy, ledger }: Account, chargedAt: EpochMs): EpochMs {
  // With purchases, a charge is dated to the period of its grant, which can end a whole hold before the expiry.
  const expiredAt = ledger ? after(chargedAt, SLOT_HOLD_MAX) : chargedAt;
  return after(expiredAt, durationMs(Math.max(LATE_SETTLEMENT_MIN, getReportWindow(policy))));
}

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

/** Whether the log still has a charge from the time `chargedAt`. Windows that an edit has added date it earlier. */
export function isLogged({ usage, policy, forgivenUntil }: Account, chargedAt: EpochMs): boolean {
  const mayBeEarlier = policy.windows !== undefined && chargedAt >= forgivenUntil;
  return usage.some(({ at, spanMs = 0 }) => at - spanMs <= chargedAt && (at >= chargedAt || mayBeEarlier));
}
