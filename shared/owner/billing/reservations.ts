/**
 * What pays for a reservation (rule 4). Its purchases are postings with its ticket, and the plan pays the rest of its cost. A timely
 * settlement takes the same two steps as a late one.
 *
 *     grant ── holdPurchases ──▶ held ── endHolds ──▶ counted, on no invoice ── settleHold ──▶ on the invoice
 */
import { sumCosts } from "../../spending.ts";
import { type EpochMs, earlier, epochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { isLogged } from "../queue/expired-slots.ts";
import type { EndedSlot, ExpiredSlot, QueueSlot } from "../queue/slot-queue.ts";
import { listExpiries } from "../quota/algorithms.ts";
import { getOwnLimit, getPeriodEnd } from "../quota/period-quota.ts";
import { sumLots } from "./balance.ts";
import {
  addFigures,
  changeLog,
  changePostings,
  type Filter,
  hasPeriods,
  isHeld,
  listPostings,
  noteUnits,
  setPostings,
  undo,
} from "./ledger.ts";
import { addPlanUsage, notePlanUsage, pay, settleUp } from "./payments.ts";
import { countPlanUsage, findPeriod, hasPurchases } from "./quota.ts";
import { ABANDONED, type Posting } from "./state.ts";

/** Returns the tickets of the reservations that purchases have paid for. */
export const listPaidTickets = (account: Account): ReadonlySet<string | undefined> =>
  new Set(listPostings(account).map(({ ticket }) => ticket));

/** Call this before the slot is marked as notified. */
export function holdPurchases(account: Account, { ticket, cost, heldAt }: QueueSlot, now: EpochMs): void {
  if (!hasPurchases(account)) {
    return;
  }

  // A caller can use its ticket again after an expiry.
  const { queue } = account.leases;
  queue.expired = queue.expired.filter((slot) => slot.ticket !== ticket);
  changePostings(account, (one) => one.ticket === ticket, { ticket: ABANDONED });
  pay(account, { at: heldAt, cost }, now, { ticket });
}

/** Charges reservations that have left the queue in full, each to the period of its grant. The client must have purchases. */
export function endHolds(account: Account, ended: readonly EndedSlot[], now: EpochMs): ExpiredSlot[] {
  const { policy, ledger } = account;
  const held = Map.groupBy(listPostings(account).filter(isHeld), ({ ticket }) => ticket);
  const changed = new Map<Posting, Posting>();

  const charges = ended.map(({ slot: { ticket, cost, heldAt }, at: endedAt }): ExpiredSlot => {
    // This time is in the same period as the grant, under every plan's window.
    const end = listExpiries(policy, heldAt).reduce(earlier, getPeriodEnd(policy, heldAt));
    const at = earlier(endedAt, epochMs(end - 1));
    const period = findPeriod(account, at);
    const own = held.get(ticket) ?? [];
    const isCurrent = period?.end === ledger?.end;

    for (const posting of own) {
      const { start, end } = period ?? posting;
      const next = { ...posting, at, start, end, state: isCurrent ? "counted" : "left" } as const;
      changed.set(posting, next);
      noteUnits(account, next, next.amount);
    }
    addPlanUsage(account, { at, cost: isCurrent ? cost : cost - sumLots(own) }, now);
    return { ticket, cost, at };
  });

  setPostings(account, listPostings(account), changed);
  return charges;
}

/** Undoes `amount` of a reservation that is charged and not settled, in the reverse order of payment. */
export function releaseHold(account: Account, slot: ExpiredSlot, amount: number, now: EpochMs): void {
  const { ticket, at } = slot;
  const fromPlan = amount - sumCosts(undo(account, (one) => one.ticket === ticket, amount, now));
  const period = findPeriod(account, at);
  const isCurrent = period !== undefined && period === account.ledger && hasPeriods(account);

  // A charge that has left the log must not free other quota.
  if (isLogged(account, at)) {
    const cost = isCurrent ? Math.min(fromPlan, countPlanUsage(account, period)) : fromPlan;
    changeLog(account, { at, cost: -cost }, now);
  }
  if (at >= account.forgivenUntil) {
    notePlanUsage(account, { at, cost: -fromPlan });
  }
}

/** Lowers the charge of a reservation to `cost`, and puts the purchases that have paid for that on the invoice. */
export function settleHold(account: Account, slot: ExpiredSlot, cost: number, now: EpochMs): void {
  releaseHold(account, slot, Math.max(0, slot.cost - cost), now);

  const isOwn: Filter = ({ ticket }) => ticket === slot.ticket;
  const own = listPostings(account).filter(isOwn);
  const limit = getOwnLimit(account);
  const settled = own.map((one) => ({ ...one, ticket: undefined, limit: Math.max(one.limit, limit) }));
  setPostings(account, [...listPostings(account).filter((one) => !isOwn(one)), ...settled]);
  addFigures(account, 0, sumLots(own), 0);
  settleUp(account, now);
}

/** Returns the purchases of the reservations that the queue has lost, and notes which expired ones can no longer be settled. */
export function dropLostTickets(account: Account, now: EpochMs): void {
  if (!listPostings(account).some(({ ticket }) => ticket && ticket !== ABANDONED)) {
    return;
  }

  const { all, expired } = account.leases.queue;
  const tickets = new Set([...all, ...expired].map(({ ticket }) => ticket));
  const isLost: Filter = ({ ticket }) => ticket && !tickets.has(ticket);
  undo(account, (one) => isHeld(one) && isLost(one), Infinity, now);
  changePostings(account, isLost, { ticket: ABANDONED });
}
