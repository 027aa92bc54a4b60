/**
 * Converts the row's field `idempotency`. Beside the idempotency keys, it holds an account's notes, and as JSON its log of
 * transfers, its credits and the plug-in's data.
 */

import * as v from "valibot";
import { tryParseJson } from "../json.ts";
import { transferLogSchema } from "../protocol/transfer.ts";
import { type EpochMs, NEVER } from "../time.ts";
import { type Account, getIdempotencyExpiry, type StoredRecord } from "./account.ts";
import { decodePurchases, encodePurchases } from "./credits/purchase-records.ts";
import { type CreditRecord, creditRecordSchema, encodeCredits } from "./credits/record.ts";
import { getBalanceExpiry } from "./credits/transfer-log.ts";

/** The records that hold JSON, by their IDs. The ID of a key is a hash. */
const jsonRecordsSchema = v.object({
  transfers: v.optional(transferLogSchema),
  credits: v.optional(creditRecordSchema),
  plugin: v.optional(v.unknown()),
});

const holdsJson = ([id]: StoredRecord): boolean => Object.hasOwn(jsonRecordsSchema.entries, id);

const isNote = ([, type]: StoredRecord): boolean => type === "seen" || type.startsWith("adopted-");

export function encodeRecords(account: Account, now: EpochMs): readonly StoredRecord[] | undefined {
  const { idempotency = [], notes = [], transfers, credits, pluginData } = account;
  const records = getIdempotencyExpiry(account) > now ? encodePurchases(idempotency) : [];
  // A reader takes the last of these records for the one that expires last.
  if (notes.length > 0 && getIdempotencyExpiry(account) > now) {
    records.push(...notes);
    records.sort((a, b) => a[3] - b[3]);
  }

  const addJson = (id: keyof typeof jsonRecordsSchema.entries, value: unknown): void => {
    if (value !== undefined) {
      records.push([id, JSON.stringify(value), 0, NEVER]);
    }
  };
  addJson("transfers", transfers && getBalanceExpiry(account) > now ? transfers : undefined);
  addJson("credits", credits && encodeCredits(account, credits));
  addJson("plugin", pluginData);
  return records.length > 0 ? records : undefined;
}

export interface DecodedRecords extends Pick<Account, "idempotency" | "notes" | "transfers" | "pluginData"> {
  readonly creditRecord: CreditRecord | undefined;
}

/** Returns `undefined` if the credits or their log are unreadable. Without the plug-in's data, the counter is still valid. */
export function decodeRecords(stored: readonly StoredRecord[]): DecodedRecords | undefined {
  const json = stored.filter(holdsJson).map(([id, text]) => [id, tryParseJson(text) ?? null]);
  const parsed = v.safeParse(jsonRecordsSchema, Object.fromEntries(json));
  if (!parsed.success) {
    return undefined;
  }

  const others = stored.filter((record) => !holdsJson(record));
  const [keys, notes] = [others.filter((record) => !isNote(record)), others.filter(isNote)];
  const { transfers, credits, plugin } = parsed.output;
  return {
    idempotency: keys.length > 0 ? decodePurchases(keys) : undefined,
    notes: notes.length > 0 ? notes : undefined,
    transfers,
    pluginData: plugin ?? undefined,
    creditRecord: credits,
  };
}
