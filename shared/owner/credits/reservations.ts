/**
 * Reservations of a client with credits. The grant decides what pays for a reservation, so the end of a period, a
 * top-up, a plan or a lot of credits never shifts its cost to the client's other credits.
 *
 *     balance ── holdCredits ──▶ the slot ── settleHolds ─┬─ used ───▶ `paid`, in the period of the grant
 *                                                         └─ unused ─▶ balance, unless they have expired
 */
import { type Spending, sumCosts } from "../../spending.ts";
import { type EpochMs, earlier, epochMs, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import type { EndedSlot, ExpiredSlot, QueueSlot } from "../queue/slot-queue.ts";
import { getAlgorithm } from "../quota/algorithms.ts";
import { addLateUsage } from "../quota/period-quota.ts";
import { appendLots, deposit, listWithdrawn, splitLots, sumLots, withdraw } from "./balance.ts";
import { addCredits, chargeCredits, getPrice, measure, replacePeriod } from "./credits.ts";
import { contains, getOwnShare, getOwnUsage } from "./holds.ts";
import type { CreditPeriod, Credits } from "./state.ts";

/** Marks a granted slot as notified, and moves the credits that it needs into it. Call `chargeCredits` first. */
export function holdCredits(account: Account, slot: QueueSlot): void {
  const { credits } = account;
  const period = credits?.periods.find((candidate) => contains(candidate, slot.heldAt));
  const price = credits && period ? getPrice(account, credits, period, slot.cost) : 0;
  if (credits !== undefined && period !== undefined && price > 0) {
    // The reservation gets the own quota that is only leased. Credits stand in for those leases until they return.
    const own = Math.max(0, period.own - Math.max(0, period.leased - period.returnable));
    const heldPrice = getPrice(account, credits, { ...period, own }, slot.cost);
    const [held, forLeases] = splitLots(listWithdrawn(credits, price), heldPrice);
    if (heldPrice > 0) {
      slot.credits = held;
    }
    account.credits = replacePeriod({ ...credits, ...withdraw(credits, price) }, period, {
      ...period,
      own: period.own - sumLots(forLeases),
      paid: appendLots(period.paid, forLeases),
      returnable: period.returnable + sumLots(forLeases),
    });
  }
  slot.isNotified = true;
}

/**
 * `holdCredits` assumes that leases are unused. If a report shows usage from before a reservation, that usage gets the own
 * quota back, and the reservation holds the credits that have stood in. Otherwise a cancellation might not return them.
 */
export function correctHolds(account: Account, reported: readonly Spending[], now: EpochMs): void {
  if (account.credits === undefined) {
    return;
  }
  const { start } = account.credits.periods.at(-1) as CreditPeriod;
  const getEarlierCost = ({ heldAt }: QueueSlot): number =>
    sumCosts(reported.filter(({ at }) => start <= at && at <= heldAt));
  // If a reservation has left own quota, later usage may be what needs the credits.
  const mayHaveFit = ({ credits, heldAt }: QueueSlot): boolean =>
    credits === undefined && account.usage.some(({ at }) => at > heldAt);
  const slots = account.leases.queue.all.filter(
    (slot) => slot.isNotified && !mayHaveFit(slot) && getEarlierCost(slot) > 0,
  );
  if (slots.length > 0) {
    chargeCredits(account, now);
  }
  let moved = 0;
  for (const slot of slots.reverse()) {
    const period = account.credits.periods.at(-1) as CreditPeriod;
    const { own, paid, leased, returnable } = period;
    const amount = Math.min(getEarlierCost(slot) - moved, getOwnShare(slot), returnable - leased);
    if (amount <= 0) {
      continue;
    }
    const [earlierLots, recent] = splitLots(paid, sumLots(paid) - returnable);
    const [standIns, kept] = splitLots(recent, amount);
    slot.credits = appendLots(slot.credits ?? [], standIns);
    account.credits = replacePeriod(account.credits, period, {
      ...period,
      own: own + amount,
      paid: appendLots(earlierLots, kept),
      returnable: returnable - amount,
    });
    moved += amount;
  }
}

/**
 * Charges reservations to what they hold, and releases the rest. Returns the charges, dated to the periods that
 * paid. The account must have credits. Call `chargeCredits` before the slots leave the queue.
 */
export function settleHolds(account: Account, ended: readonly EndedSlot[], now: EpochMs): ExpiredSlot[] {
  const charges = ended.map((one) => ({
    ticket: one.slot.ticket,
    cost: one.cost,
    at: settleHold(account, one, now),
  }));
  for (const period of (account.credits as Credits).periods) {
    if (ended.some(({ slot }) => contains(period, slot.heldAt))) {
      spendOwnQuotaFirst(account, period, now);
    }
  }
  return charges;
}

function settleHold(account: Account, { slot, cost, at }: EndedSlot, now: EpochMs): EpochMs {
  const price = Math.max(0, cost - getOwnShare(slot));
  const [spent, unused] = splitLots(slot.credits ?? [], price);
  const credits = addCredits(account.credits as Credits, unused, now);
  account.credits = credits;
  // If plans have different windows, a longer one has to count the cost even after a shorter one has ended.
  const { policy } = account;
  const current = credits.periods.at(-1);
  const period =
    credits.periods.find((candidate) => contains(candidate, slot.heldAt)) ?? (policy.windows && current);
  if (period === undefined) {
    return slot.heldAt;
  }
  const isCurrent = period === current;
  const charge = { at: earlier(at, epochMs(period.end - 1)), cost: isCurrent ? cost : cost - price };
  if (charge.cost > 0 && (isCurrent || policy.windows)) {
    getAlgorithm(policy).add(account.usage, charge, policy, now);
  }
  addLateUsage(account, { at: slot.heldAt, cost: cost - price });
  const usage = measure(account, { ...period, logged: period.logged + cost }, isCurrent);
  account.credits = replacePeriod(account.credits, period, {
    ...period,
    ...usage,
    own: Math.min(usage.counted, period.own + cost - price),
    paid: appendLots(period.paid, spent),
    returnable: period.returnable + price,
  });
  return charge.at;
}

/** Returns credits that were spent while the period's own quota was only reserved, and charges that quota instead. */
function spendOwnQuotaFirst(account: Account, period: CreditPeriod, now: EpochMs): void {
  const credits = account.credits as Credits;
  const { limit, own, counted, returnable } = period;
  const [earlierLots, recent] = splitLots(period.paid, sumLots(period.paid) - returnable);
  // The client would lose quota for expired credits, and get nothing back.
  const valid = recent.filter(({ until }) => until > now);
  const amount = Math.min(limit - getOwnUsage(account, period), counted - own, sumLots(valid));
  if (amount <= 0) {
    return;
  }
  const [returned, kept] = splitLots(
    [...recent].sort((a, b) => b.until - a.until),
    amount,
  );
  account.credits = replacePeriod({ ...credits, ...deposit(credits, returned, now) }, period, {
    ...period,
    own: own + amount,
    paid: appendLots(earlierLots, [...kept].reverse()),
    returnable: returnable - amount,
  });
}

/**
 * Prepares the removal of `amount` credits that expire at `until`. Reservations that hold them get other credits
 * instead. Otherwise a cancellation would bring back the removed credits, and the client would lose the others.
 */
export function releaseLot(account: Account, amount: number, until: EpochMs): void {
  const isRemoved = (lot: { readonly until: EpochMs }): boolean => lot.until === until;
  for (const slot of account.leases.queue.all) {
    const { credits } = account;
    if (credits === undefined || slot.credits === undefined) {
      continue;
    }
    const missing = Math.max(0, amount - sumLots(credits.lots.filter(isRemoved)));
    const [substitutes] = splitLots(
      credits.lots.filter((lot) => !isRemoved(lot)),
      Math.min(missing, sumLots(slot.credits.filter(isRemoved))),
    );
    const swapped = sumLots(substitutes);
    slot.credits = deposit(
      withdraw({ lots: slot.credits, owed: 0 }, swapped, until),
      substitutes,
      NEVER,
    ).lots;
    let balance = deposit(credits, [{ amount: swapped, until }], NEVER);
    for (const lot of substitutes) {
      balance = withdraw(balance, lot.amount, lot.until);
    }
    account.credits = { ...credits, ...balance };
  }
}
