/**
 * Stores an account's `pluginData` among the idempotency records of its row, as `credits/record.ts` does with
 * credits. The data is usage that has not been billed.
 */
import { NEVER } from "../time.ts";
import { type Account, type IdempotencyRecord, takeRecord } from "./account.ts";

const RECORD_ID = "plugin";

export function appendPluginRecord(
  records: readonly IdempotencyRecord[] | undefined,
  { pluginData }: Account,
): readonly IdempotencyRecord[] | undefined {
  if (pluginData === undefined) {
    return records;
  }
  return [...(records ?? []), [RECORD_ID, JSON.stringify(pluginData), 0, NEVER]];
}

/** Moves the data from a decoded account's records to its field `pluginData`. */
export function extractPluginRecord(account: Account): void {
  const record = takeRecord(account, RECORD_ID);
  if (record === undefined) {
    return;
  }
  try {
    account.pluginData = JSON.parse(record);
  } catch {
    // The counter is still valid. Collectors log the missing usage.
  }
}
