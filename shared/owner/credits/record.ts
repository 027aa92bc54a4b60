/**
 * Stores a client's credits among the idempotency records of its row. Version 0.2.0 drops unknown fields when
 * it writes a row, and deletes the row of an idle client. It does keep these records, and the row with them,
 * so the credits survive a rollback.
 */

import * as v from "valibot";
import { tryParseJson } from "../../json.ts";
import { lotsSchema } from "../../protocol/credits.ts";
import { count } from "../../protocol/fields.ts";
import { later, NEVER } from "../../time.ts";
import { type Account, getIdempotencyExpiry, type IdempotencyRecord, takeRecord } from "../account.ts";
import { deposit } from "./balance.ts";
import { acceptCounter, getCreditsExpiry } from "./credits.ts";
import { addHeldCredits } from "./holds.ts";
import { holdCredits } from "./reservations.ts";
import { type Credits, creditsSchema } from "./state.ts";

/** The id of any other record is a hash. */
const RECORD_ID = "credits";

/**
 * Version 0.3.0 expects reserved credits in the balance, so the record's `lots` and `owed` include them. `holds` has
 * the balance without them, and the credits of each ticket. That version drops the field when it writes the row.
 */
const recordSchema = v.object({
  ...creditsSchema.entries,
  holds: v.optional(
    v.object({ lots: lotsSchema, owed: count, slots: v.array(v.strictTuple([v.string(), lotsSchema])) }),
  ),
});

function encodeCredits(account: Account, credits: Credits): string {
  const { all } = account.leases.queue;
  const slots = all.flatMap((slot) => (slot.credits ? [[slot.ticket, slot.credits]] : []));
  const holds = all.length > 0 ? { lots: credits.lots, owed: credits.owed, slots } : undefined;
  return JSON.stringify({ ...credits, ...addHeldCredits(account, credits, NEVER), holds });
}

function restoreCredits(account: Account, { holds, ...credits }: v.InferOutput<typeof recordSchema>): void {
  const reserved = account.leases.queue.all.filter(({ isNotified }) => isNotified);
  account.credits = credits;
  if (holds === undefined) {
    // Each reservation gets what the earlier ones have left.
    for (const slot of reserved) {
      slot.isNotified = false;
    }
    for (const slot of reserved) {
      holdCredits(account, slot);
    }
    return;
  }
  const held = new Map(holds.slots);
  for (const slot of reserved) {
    slot.credits = held.get(slot.ticket);
    held.delete(slot.ticket);
  }
  // The other reservations have ended under a release without credits.
  account.credits = { ...credits, ...deposit(holds, [...held.values()].flat(), NEVER) };
}

/** The record goes last, because the last record decides how long the row is kept. */
export function appendCreditRecord(
  records: readonly IdempotencyRecord[] | undefined,
  account: Account,
): readonly IdempotencyRecord[] | undefined {
  if (account.credits === undefined) {
    return records;
  }
  const until = later(getCreditsExpiry(account), getIdempotencyExpiry(account));
  return [...(records ?? []), [RECORD_ID, encodeCredits(account, account.credits), 0, until]];
}

/**
 * Moves the credits from a decoded account's records to its field `credits`. Returns false if they are unreadable.
 * @param isCharged false if a release without credits has written the row. The usage that it counted then
 *   costs no credits.
 */
export function extractCreditRecord(account: Account, isCharged: boolean): boolean {
  const record = takeRecord(account, RECORD_ID);
  if (record === undefined) {
    return true;
  }
  const parsed = v.safeParse(recordSchema, tryParseJson(record));
  if (!parsed.success) {
    return false;
  }
  restoreCredits(account, parsed.output);
  if (!isCharged) {
    acceptCounter(account, false);
  }
  return true;
}
