/** Merges the count, the top-ups and the idempotency keys of a client's account in another group into this one. */
import { ALGORITHMS } from "../../algorithms/table.ts";
import { getCalendarAlignment } from "../../calendar.ts";
import { getCountId, getTopUpId } from "../../entries/copies.ts";
import type { ActionByKind } from "../../protocol/commands.ts";
import type { SharedEntries, SharedUsage } from "../../protocol/entries.ts";
import { LIMIT_MAX } from "../../rules/parsing/rule-schema.ts";
import type { Spending } from "../../spending.ts";
import { type EpochMs, later } from "../../time.ts";
import type { Account, IdempotencyRecord, StoredRecord } from "../account.ts";
import { applyRaisedLimit, applyTopUp } from "../commands/adjustments.ts";
import { getMovedId, listRecords } from "../commands/idempotency.ts";
import { moveCreditPeriodEnd } from "../credits/credits.ts";
import { addCarriedUsage, carry } from "../quota/carried-usage.ts";
import { getPeriodEnd, getUsedQuota } from "../quota/quota.ts";
import { ADOPTED_COUNT, ADOPTED_SUM, ADOPTED_TOP_UP, listNotes, readAmount, writeNotes } from "./notes.ts";

export function adoptUsage(account: Account, { entries, source }: ActionByKind<"adopt">, now: EpochMs): void {
  const { usage, calendar } = entries;
  const { policy } = account;
  const count = getUsedQuota(account, now).cost;
  if (calendar !== undefined && policy.calendar?.anchor === undefined && count === 0) {
    account.policy = { ...policy, calendar, grid: getCalendarAlignment(calendar, now) };
    moveCreditPeriodEnd(account, now);
  }

  const id = getCountId(source.hash);
  const added = (usage?.count ?? 0) - readAmount(account, id, now);
  if (usage === undefined || usage.until <= now || added <= 0) {
    return;
  }

  // If either count includes that of a third account, or of the other one, their sum would have that part twice.
  const mayOverlap = usage.isMerged || listNotes(account, ADOPTED_COUNT, now).some(([other]) => other !== id);
  const cost = mayOverlap ? Math.min(added, usage.count - count) : added;
  writeNotes(account, [[id, ADOPTED_COUNT, usage.count, usage.until]], now);
  if (cost > 0) {
    addCarriedUsage(account, listNewestUsage(account, usage, cost, now), usage.until, now);
  }
}

/** Under a sliding window, usage keeps its times, so that it expires as it would have. */
function listNewestUsage({ policy }: Account, { log }: SharedUsage, cost: number, now: EpochMs): Spending[] {
  const { hasFixedWindows, refillsEvenly } = ALGORITHMS[policy.algorithm];
  const parts: Spending[] = [];
  let rest = cost;
  for (const entry of hasFixedWindows || refillsEvenly ? [] : [...log].reverse()) {
    if (rest > 0 && getPeriodEnd(policy, entry.at) > now) {
      parts.push({ at: entry.at, cost: Math.min(rest, entry.cost) });
      rest -= entry.cost;
    }
  }
  return rest > 0 ? [...parts, { at: now, cost: rest }] : parts;
}

/** Call this before `adoptKeys`. */
export function adoptTopUps(
  account: Account,
  { entries, source }: ActionByKind<"adopt">,
  now: EpochMs,
): void {
  const { topUps, keys } = entries;
  const parts = topUps.filter(({ id, until }) => until > now && id !== getTopUpId(account.key, until));
  const added = parts
    .map((part) => ({ ...part, added: part.amount - readAmount(account, part.id, now) }))
    .filter(({ added }) => added > 0);
  if (added.length === 0) {
    return;
  }

  // A payment's webhook may have reached both accounts.
  const known = new Set(listRecords(account, now).map(([id]) => id));
  const doubled = keys.filter(
    ([id, type]) => type === "top-up" && known.has(id) && !known.has(getMovedId(id, type)),
  );
  const total =
    added.reduce((sum, part) => sum + part.added, 0) - doubled.reduce((sum, key) => sum + key[2], 0);
  const amount = Math.max(0, Math.min(total, LIMIT_MAX - (account.topUp?.amount ?? 0)));

  const sum = readAmount(account, ADOPTED_SUM, now) + amount;
  writeNotes(
    account,
    [
      ...added.map(({ id, amount, until }): StoredRecord => [id, ADOPTED_TOP_UP, amount, until]),
      [ADOPTED_SUM, ADOPTED_SUM, sum, getPeriodEnd(account.policy, now)],
    ],
    now,
  );
  if (amount > 0) {
    applyTopUp(account, amount, now);
    applyRaisedLimit(account, now);
  }
  if (amount > 0 && source.version === account.policy.version) {
    carry(account, { amount: 0, topUp: amount }, added.map(({ until }) => until).reduce(later), now);
  }
}

/** A key arrives as the record of a change that another account has had, so that a repeat is a duplicate here too. */
export function adoptKeys(account: Account, { keys }: SharedEntries, now: EpochMs): void {
  const known = new Set(listRecords(account, now).map(([id]) => id));
  const added = keys.flatMap(([id, type, amount, until]): IdempotencyRecord[] => {
    const [ownId = id, movedId] = type === "moved" ? [id.split(" ")[1], id] : [id, getMovedId(id, type)];
    // `adoptTopUps` has to know which of its own top-ups it has found at the other account.
    const isKnown = known.has(movedId) || (known.has(ownId) && type !== "top-up");
    return isKnown || until <= now ? [] : [[movedId, "moved", amount, until]];
  });
  if (added.length > 0) {
    account.idempotency = [...listRecords(account, now), ...added].sort((a, b) => a[3] - b[3]);
  }
}
