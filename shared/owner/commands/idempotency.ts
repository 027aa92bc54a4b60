/**
 * Remembers the idempotency keys of a client's adjustments, so that a repeated call is applied once. The keys
 * are stored in the account's row, so an adjustment and its key become durable together.
 */
import { MAX_WINDOW_LENGTH } from "../../calendar.ts";
import { FOREVER } from "../../forever.ts";
import type { Adjustment, CommandRefusal } from "../../protocol/commands.ts";
import { changesCredits, IDEMPOTENCY_KEYS_MAX, IDEMPOTENCY_TTL } from "../../protocol/commands.ts";
import { after, type EpochMs, earlier, later } from "../../time.ts";
import type { Account, IdempotencyRecord } from "../account.ts";
import { getLastExpiry } from "../quota/period-quota.ts";

export const listRecords = ({ idempotency = [] }: Account, now: EpochMs): IdempotencyRecord[] =>
  idempotency.filter(([, , , until]) => until > now);

/** A refund is the same operation with and without the time of its charge. */
const getOperation = ({ type }: Adjustment): string => (type === "refund-charge" ? "refund" : type);

/**
 * Returns `duplicate` if the adjustment was applied before, a refusal if its key cannot be used, and
 * otherwise `undefined`.
 */
export function checkIdempotencyKey(
  account: Account,
  adjustment: Adjustment,
  now: EpochMs,
): "duplicate" | CommandRefusal | undefined {
  const { id, amount } = adjustment;
  const type = getOperation(adjustment);
  if (id === undefined) {
    return undefined;
  }
  if (adjustment.isDuplicate) {
    return "duplicate";
  }
  const records = listRecords(account, now);
  const movedId = getMovedId(id, type);
  const moved = records.find((record) => record[0] === movedId);
  if (moved !== undefined) {
    return moved[2] === amount ? "duplicate" : "key-reused";
  }
  const known = records.find((record) => record[0] === id);
  if (known !== undefined) {
    return known[1] === type && known[2] === amount ? "duplicate" : "key-reused";
  }
  return type !== "refund" && isFull(records, type) ? "too-many-keys" : undefined;
}

/** Each type has its own maximum. The runtime layer stores the keys of further refunds, as it does those of charges. */
const isFull = (records: readonly IdempotencyRecord[], type: string): boolean =>
  records.filter((record) => record[1] === type).length >= IDEMPOTENCY_KEYS_MAX;

/** Names the record that stays behind when a purchase moves to another counter, so that a repeat is still a duplicate. */
export const getMovedId = (id: string, type: string): string => `${type} ${id}`;

/** Records an adjustment's key, if it has one, and drops the expired keys. */
export function recordIdempotencyKey(account: Account, adjustment: Adjustment, now: EpochMs): void {
  const { id, amount, expiresAt = FOREVER } = adjustment;
  if (id === undefined || isFull(listRecords(account, now), getOperation(adjustment))) {
    return;
  }
  const periodEnd = earlier(getLastExpiry(account.policy, now), after(now, MAX_WINDOW_LENGTH.forever));
  const until = later(after(now, IDEMPOTENCY_TTL), periodEnd);
  const record = [id, getOperation(adjustment), amount, until] as const;
  const hasExpiry = changesCredits(adjustment) && amount > 0;
  const records: IdempotencyRecord[] = [
    ...listRecords(account, now),
    hasExpiry ? [...record, expiresAt] : record,
  ];
  // A record from an account with a longer window can outlast the new one.
  account.idempotency = records.sort((a, b) => a[3] - b[3]);
}
