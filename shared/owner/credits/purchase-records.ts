/**
 * Converts idempotency records to and from their form in rows and transfers. A stored record has four fields, so
 * the expiry time of credits is stored as the amount of a second record.
 */
import { epochMs } from "../../time.ts";
import type { IdempotencyRecord, StoredRecord } from "../account.ts";

const EXPIRY_TYPE = "expire-credits";

export const encodePurchases = (records: readonly IdempotencyRecord[]): StoredRecord[] =>
  records.flatMap(([id, type, amount, until, expiresAt]): StoredRecord[] => {
    const record = [id, type, amount, until] as const;
    return expiresAt === undefined ? [record] : [[`${id}.`, EXPIRY_TYPE, expiresAt, until], record];
  });

export function decodePurchases(stored: readonly StoredRecord[]): IdempotencyRecord[] {
  const amounts = new Map(stored.map(([id, , amount]) => [id, amount]));
  return stored
    .filter(([, type]) => type !== EXPIRY_TYPE)
    .map((record) => {
      const expiresAt = amounts.get(`${record[0]}.`);
      return expiresAt === undefined ? record : [...record, epochMs(expiresAt)];
    });
}
