/** The stored form of a client's credits. */

import * as v from "valibot";
import { type ClientCalendar, getCalendarWindow, getOwnCalendar } from "../../calendar.ts";
import { lotsSchema } from "../../protocol/credits.ts";
import { count } from "../../protocol/fields.ts";
import { sumCosts } from "../../spending.ts";
import { NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { deposit } from "./balance.ts";
import { addHeldCredits } from "./holds.ts";
import { type CreditPeriod, type Credits, creditsSchema, periodSchema } from "./state.ts";

/**
 * The record's `lots` and `owed` include reserved credits. If the account has queue slots, `holds` has the balance
 * without those credits, and the credits of each ticket.
 */
export const creditRecordSchema = v.object({
  ...creditsSchema.entries,
  /** The current period, if `periods` has it in the rule's own window. */
  active: v.optional(periodSchema),
  holds: v.optional(
    v.object({ lots: lotsSchema, owed: count, slots: v.array(v.strictTuple([v.string(), lotsSchema])) }),
  ),
});
export type CreditRecord = v.InferOutput<typeof creditRecordSchema>;

export function encodeCredits(account: Account, credits: Credits): object {
  const { all } = account.leases.queue;
  const slots = all.flatMap((slot) => (slot.credits ? [[slot.ticket, slot.credits]] : []));
  const holds = all.length > 0 ? { lots: credits.lots, owed: credits.owed, slots } : undefined;
  const widened = account.policy.windows && widenPeriod(account, credits);
  return { ...credits, ...addHeldCredits(account, credits, NEVER), holds, ...widened };
}

/**
 * After a rollback, version 0.11.0 counts in the rule's own window. If the current period were that of a shorter plan, it
 * would charge the credits for the window's other usage.
 */
function widenPeriod({ policy, slots }: Account, { periods }: Credits): object | undefined {
  const active = periods.at(-1) as CreditPeriod;
  const { start, end } = getCalendarWindow(getOwnCalendar(policy) as ClientCalendar, active.start);
  if (end - start <= active.end - active.start) {
    return undefined;
  }

  const earlier = sumCosts(slots.filter(({ at }) => start <= at && at < active.start));
  const { logged, counted, own } = active;
  const usage = { logged: logged + earlier, counted: counted + earlier, own: own + earlier };
  return { periods: periods.with(-1, { ...active, ...usage, start, end }), active };
}

export function restoreCredits(account: Account, { holds, active, ...stored }: CreditRecord): void {
  const credits = active === undefined ? stored : { ...stored, periods: stored.periods.with(-1, active) };
  if (holds === undefined) {
    account.credits = credits;
    return;
  }
  const reserved = account.leases.queue.all.filter(({ isNotified }) => isNotified);
  const held = new Map(holds.slots);
  for (const slot of reserved) {
    slot.credits = held.get(slot.ticket);
    held.delete(slot.ticket);
  }
  // The balance gets back the credits of the reservations that the row no longer has.
  account.credits = { ...credits, ...deposit(holds, [...held.values()].flat(), NEVER) };
}
