/** Stores a client's credits among the idempotency records of its row, because version 0.10.0 reads them only there. */

import * as v from "valibot";
import { tryParseJson } from "../../json.ts";
import { lotsSchema } from "../../protocol/credits.ts";
import { count } from "../../protocol/fields.ts";
import { NEVER } from "../../time.ts";
import { type Account, type IdempotencyRecord, takeRecord } from "../account.ts";
import { deposit } from "./balance.ts";
import { addHeldCredits } from "./holds.ts";
import { type Credits, creditsSchema } from "./state.ts";

/** The id of any other record is a hash. */
const RECORD_ID = "credits";

/**
 * The record's `lots` and `owed` include reserved credits. If the account has queue slots, `holds` has the balance
 * without those credits, and the credits of each ticket.
 */
const recordSchema = v.object({
  ...creditsSchema.entries,
  holds: v.optional(
    v.object({ lots: lotsSchema, owed: count, slots: v.array(v.strictTuple([v.string(), lotsSchema])) }),
  ),
});
export type CreditRecord = v.InferOutput<typeof recordSchema>;

function encodeCredits(account: Account, credits: Credits): string {
  const { all } = account.leases.queue;
  const slots = all.flatMap((slot) => (slot.credits ? [[slot.ticket, slot.credits]] : []));
  const holds = all.length > 0 ? { lots: credits.lots, owed: credits.owed, slots } : undefined;
  return JSON.stringify({ ...credits, ...addHeldCredits(account, credits, NEVER), holds });
}

export function restoreCredits(account: Account, { holds, ...credits }: CreditRecord): void {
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

export function appendCreditRecord(
  records: readonly IdempotencyRecord[] | undefined,
  account: Account,
): readonly IdempotencyRecord[] | undefined {
  if (account.credits === undefined) {
    return records;
  }
  return [...(records ?? []), [RECORD_ID, encodeCredits(account, account.credits), 0, NEVER]];
}

/** Removes the credits from a decoded account's records, and returns them. */
export function takeCreditRecord(account: Account): CreditRecord | "unreadable" | undefined {
  const record = takeRecord(account, RECORD_ID);
  if (record === undefined) {
    return undefined;
  }
  const parsed = v.safeParse(recordSchema, tryParseJson(record));
  return parsed.success ? parsed.output : "unreadable";
}
