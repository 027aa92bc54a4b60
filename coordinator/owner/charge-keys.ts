/**
 * Remembers the idempotency keys of charges and reservations (`reservation-keys.ts`), and those of refunds for which the row has no space.
 * A client can have millions, so they are not in the account's row, which every request rewrites. They are written in the same turn as that row, so a charge and its key become durable together.
 *
 *     charges:<week>:<account>:<first digits of the key's hash>  ──▶  { the key's hash: the amount, … }
 *
 * The week comes first, so that the alarm finds the expired rows without reading the others.
 */

import type { Account } from "../../shared/owner/account.ts";
import { getAccountName, SWEEP_INTERVAL } from "../../shared/owner/accounts.ts";
import { isRefund } from "../../shared/owner/commands/adjustments.ts";
import {
  type ActionByKind,
  type Command,
  type CommandAction,
  type CommandRefusal,
  type CommandResult,
  IDEMPOTENCY_TTL,
  KEY_ROW_DIGITS,
  type KeyValue,
} from "../../shared/protocol/commands.ts";
import { after, type DurationMs, durationMs, type EpochMs, epochMs } from "../../shared/time.ts";
import type { Kv } from "../kv.ts";

const PREFIX = "charges:";
const WEEK_MS = 7 * 86_400_000;

/** A week's keys are kept for IDEMPOTENCY_TTL after its end. */
const KEPT_WEEKS = 1 + Math.ceil(IDEMPOTENCY_TTL / WEEK_MS);

/** No key is kept for longer. */
export const CHARGE_KEY_TTL_MAX: DurationMs = durationMs(KEPT_WEEKS * WEEK_MS);

/** The documented capacity of a million keys a week puts 244 into the average row, so no row is full by then. */
const ROW_KEYS_MAX = 512;

/** An alarm deletes at most this many rows, so that it does not hold up the requests of a shared owner. */
const DELETE_BATCH_MAX = 5_000;

type ValuesById = Readonly<Record<string, KeyValue>>;

const getWeek = (now: EpochMs): number => Math.floor(now / WEEK_MS);
const getExpiry = (week: number): EpochMs => epochMs((week + KEPT_WEEKS) * WEEK_MS);
const parseWeek = (rowName: string): number => Number.parseInt(rowName.slice(PREFIX.length), 10);

const getAccountPrefix = (week: number, account: string): string =>
  `${PREFIX}${String(week).padStart(5, "0")}:${account}:`;
const getRowName = (week: number, account: string, id: string): string =>
  getAccountPrefix(week, account) + id.slice(0, KEY_ROW_DIGITS);
export const readRow = (kv: Kv, name: string): ValuesById => (kv.get(name) ?? {}) as ValuesById;

/** Returns the rows that may have a key. An object that has moved may have a clock that is behind, so this includes the next week. */
export const listRowNames = (account: string, id: string, now: EpochMs): readonly string[] =>
  Array.from({ length: KEPT_WEEKS + 1 }, (_, index) => getRowName(getWeek(now) + 1 - index, account, id));

/** Returns the value of a key, if it was used here. */
export function findCharge(kv: Kv, account: string, id: string, now: EpochMs): KeyValue | undefined {
  return listRowNames(account, id, now)
    .map((name) => readRow(kv, name)[id])
    .find((value) => value !== undefined);
}

/**
 * Returns `duplicate` if the charge was counted before, a refusal if its key cannot be used, and otherwise `undefined`.
 * @param elsewhere the amount that another address of the client has counted for the key
 */
export function checkChargeKey(
  kv: Kv,
  account: string,
  id: string,
  amount: number | undefined,
  now: EpochMs,
  elsewhere?: KeyValue,
): "duplicate" | "key-reused" | "too-many-charges" | undefined {
  const known = elsewhere ?? findCharge(kv, account, id, now);
  if (known !== undefined) {
    return known === amount ? "duplicate" : "key-reused";
  }
  const row = readRow(kv, getRowName(getWeek(now), account, id));
  return Object.keys(row).length >= ROW_KEYS_MAX ? "too-many-charges" : undefined;
}

/** Returns the name of an action's key in these rows, if it may be there. A job's charge and its refund can have the same key. */
function getKeyName(action: CommandAction): string | undefined {
  if (action.kind === "charge" || action.kind === "acquire") {
    return action.id;
  }
  return action.kind === "adjust" && isRefund(action) ? action.id && `${action.id}r` : undefined;
}

/** Returns the command, which says whether it is a repeat, or a refusal if its key cannot be used. */
export function markDuplicateCharge(
  kv: Kv,
  command: Command,
  now: EpochMs,
  elsewhere?: KeyValue,
): Command | { readonly error: CommandRefusal } {
  const action = command.action as ActionByKind<"charge" | "adjust">;
  const id = getKeyName(action);
  if (id === undefined) {
    return command;
  }

  const status = checkChargeKey(kv, getAccountName(command), id, action.amount, now, elsewhere);
  const isDuplicate = status === "duplicate";
  return status === undefined || isDuplicate
    ? { ...command, action: { ...action, isDuplicate } }
    : { error: status };
}

/** Returns when the alarm has to delete the key. */
export function addChargeKey(kv: Kv, account: string, id: string, value: KeyValue, now: EpochMs): EpochMs {
  const week = getWeek(now);
  const name = getRowName(week, account, id);
  kv.put(name, { ...readRow(kv, name), [id]: value });
  return getExpiry(week);
}

/** Calls `addChargeKey` if an executed command has a new key. */
export function storeChargeKey(
  kv: Kv,
  command: Command,
  account: Account | undefined,
  { turn }: CommandResult,
  now: EpochMs,
): EpochMs | undefined {
  const action = command.action as ActionByKind<"charge" | "adjust" | "acquire">;
  const id = getKeyName(action);
  if (id === undefined) {
    return undefined;
  }

  const name = getAccountName(command);
  if (action.kind === "acquire") {
    return turn?.state === "held" ? addChargeKey(kv, name, id, `${name}.${action.ticket}`, now) : undefined;
  }
  const isInRow = (): boolean =>
    action.kind === "adjust" && account?.idempotency?.some(([other]) => other === action.id) === true;
  return action.isDuplicate || isInRow() ? undefined : addChargeKey(kv, name, id, action.amount, now);
}

function findOldestRow(kv: Kv): string | undefined {
  const [oldest] = kv.list({ prefix: PREFIX, limit: 1 });
  return oldest?.[0];
}

/** Erases the keys of one account. */
export function deleteChargeKeys(kv: Kv, account: string, now: EpochMs): void {
  const oldest = findOldestRow(kv);
  if (oldest === undefined) {
    return;
  }
  for (let week = parseWeek(oldest); week <= getWeek(now) + 1; week += 1) {
    for (const name of Array.from(kv.list({ prefix: getAccountPrefix(week, account) }), ([row]) => row)) {
      kv.delete(name);
    }
  }
}

/** Returns when to call this again, or `undefined` if no key remains. */
export function deleteExpiredChargeKeys(kv: Kv, now: EpochMs): EpochMs | undefined {
  for (let deleted = 0; deleted < DELETE_BATCH_MAX; deleted += 1) {
    const oldest = findOldestRow(kv);
    if (oldest === undefined) {
      return undefined;
    }
    const expiresAt = getExpiry(parseWeek(oldest));
    if (expiresAt > now) {
      return expiresAt;
    }
    kv.delete(oldest);
  }
  return after(now, SWEEP_INTERVAL);
}
