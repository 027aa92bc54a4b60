/**
 * Stores an account's `pluginData` among the idempotency records of its row, as `credits/record.ts` does with
 * credits. The data is usage that has not been billed, and it survives a rollback to version 0.2.0 this way.
 */
import { after, type DurationMs, durationMs, type EpochMs, later, NEVER } from "../time.ts";
import { type Account, type IdempotencyRecord, takeRecord } from "./account.ts";

const RECORD_ID = "plugin";

/** How long version 0.2.0 keeps the record. */
const ROLLBACK_RETENTION: DurationMs = durationMs(35 * 86_400_000);

/** The record goes last, so it must not expire before the others. */
export function appendPluginRecord(
  records: readonly IdempotencyRecord[] | undefined,
  { pluginData }: Account,
  now: EpochMs,
): readonly IdempotencyRecord[] | undefined {
  if (pluginData === undefined) {
    return records;
  }
  const until = later(after(now, ROLLBACK_RETENTION), records?.at(-1)?.[3] ?? NEVER);
  return [...(records ?? []), [RECORD_ID, JSON.stringify(pluginData), 0, until]];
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
