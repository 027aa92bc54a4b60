/**
 * What open reservations hold. A reservation's credits are in its slot, and not in the balance. The rest of its cost
 * comes from the own quota of the period in which it was granted. `credits/reservations.ts` changes the holds.
 */
import type { Lots } from "../../protocol/credits.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { LeaseTable } from "../leases/leases.ts";
import type { QueueSlot } from "../queue/slot-queue.ts";
import { type Balance, deposit, sumLots } from "./balance.ts";
import type { CreditPeriod } from "./state.ts";

export const contains = ({ start, end }: Pick<CreditPeriod, "start" | "end">, at: EpochMs): boolean =>
  start <= at && at < end;

export const getOwnShare = ({ cost, credits = [] }: QueueSlot): number => cost - sumLots(credits);

const sumOwnShares = ({ leases }: Account, isIncluded: (slot: QueueSlot) => boolean): number =>
  leases.queue.all.reduce(
    (sum, slot) => (slot.isNotified && isIncluded(slot) ? sum + getOwnShare(slot) : sum),
    0,
  );

/** Returns the part of a period's own quota that is spent, leased or reserved. */
export const getOwnUsage = (account: Account, period: CreditPeriod): number =>
  period.own + sumOwnShares(account, ({ heldAt }) => contains(period, heldAt));

/** Returns the reserved cost that the current counter includes, although the quota of an earlier period pays for it. */
export function getEarlierShares(account: Account): number {
  const start = account.credits?.periods.at(-1)?.start ?? 0;
  return sumOwnShares(account, ({ heldAt, countsFromGrant }) => heldAt < start && !countsFromGrant);
}

/** The result includes credits that have expired since they were reserved. */
export const listHeldCredits = ({ leases }: Account): Lots =>
  leases.queue.all.flatMap(({ credits = [] }) => credits);

/** Returns the balance as it would be if all reservations were cancelled at `now`. */
export const addHeldCredits = (account: Account, balance: Balance, now: EpochMs): Balance =>
  deposit(balance, listHeldCredits(account), now);

/** Returns a view of the account in which all reservations are cancelled. */
export function omitReservations(account: Account, now: EpochMs): Account {
  const { credits, leases } = account;
  if (credits === undefined || leases.queue.all.length === 0) {
    return account;
  }
  return {
    ...account,
    leases: Object.assign(new LeaseTable(), { all: leases.all }),
    credits: { ...credits, ...addHeldCredits(account, credits, now) },
  };
}
