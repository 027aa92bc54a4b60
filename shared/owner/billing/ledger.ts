/**
 * The ledger's two operations. The usage log has all usage. A posting says which part of it a purchase has paid for, or which is
 * overage, and the plan has paid for the rest.
 *
 *     balance, top-up ── post ──▶ postings ── undo ──▶ balance, top-up
 *                                    └──▶ `unrecorded` ── the usage plug-in, in the same write ──▶ invoice
 *
 * Invariant: credits bought − taken back − expired = the balance + their postings.
 */
import { ALGORITHMS } from "../../algorithms/table.ts";
import { getAlignmentAt } from "../../calendar.ts";
import { FOREVER } from "../../forever.ts";
import type { Lots } from "../../protocol/credits.ts";
import type { Spending } from "../../spending.ts";
import { type EpochMs, NEVER, windowAt, windowStart } from "../../time.ts";
import type { Account } from "../account.ts";
import { cancelUsage, getAlgorithm } from "../quota/algorithms.ts";
import { getBaseQuota, getPeriodEnd } from "../quota/period-quota.ts";
import { deposit, listWithdrawn, sumLots, withdraw } from "./balance.ts";
import type { Figures, Ledger, Period, Posting } from "./state.ts";

export type Filter = (posting: Posting) => unknown;

export const contains = ({ start, end }: Period, at: EpochMs): boolean => start <= at && at < end;

export const isPurchase: Filter = ({ source }) => source !== "overage";
export const isHeld: Filter = ({ state }) => state === "held";
export const isCounted: Filter = ({ state }) => state === "counted";

export const hasPeriods = ({ policy }: Account): boolean => ALGORITHMS[policy.algorithm].hasFixedWindows;

/** Under a sliding window or a token bucket, the period is the window that starts at `at`. */
export function getPeriod(account: Account, at: EpochMs): Period {
  const alignment = getAlignmentAt(account.policy, at);
  return {
    start: hasPeriods(account) ? windowStart(alignment, windowAt(alignment, at)) : at,
    end: getPeriodEnd(account.policy, at),
  };
}

/** Gives the account a ledger if it has none. */
export function openLedger(account: Account, now: EpochMs): Ledger {
  account.ledger ??= { topUp: 0, postings: [], ...getPeriod(account, now) };
  return account.ledger;
}

export function updateLedger(account: Account, changes: Partial<Ledger>, now: EpochMs): void {
  account.ledger = { ...openLedger(account, now), ...changes };
}

export const listPostings = ({ ledger }: Account): readonly Posting[] => ledger?.postings ?? [];

export const sumPostings = (account: Account, isWanted: Filter): number =>
  listPostings(account).reduce((sum, posting) => (isWanted(posting) ? sum + posting.amount : sum), 0);

/** @param changed what takes the place of some of those postings */
export function setPostings(
  account: Account,
  all: readonly Posting[],
  changed?: Map<Posting, Posting>,
): void {
  const postings = all.map((one) => changed?.get(one) ?? one).filter(({ amount }) => amount > 0);
  account.ledger &&= { ...account.ledger, postings };
}

/** Changes up to `amount` units of these postings, starting with the newest after the first `skipped`. */
export function changePostings(
  account: Account,
  isWanted: Filter,
  changes: Partial<Posting>,
  amount = Infinity,
  skipped = 0,
): void {
  let position = 0;
  const split = (posting: Posting): Posting[] => {
    const kept = Math.max(0, skipped - position);
    const changed = Math.max(0, Math.min(posting.amount, skipped + amount - position) - kept);
    position += posting.amount;
    const parts = [
      { ...posting, amount: kept },
      { ...posting, ...changes, amount: changed },
      { ...posting, amount: posting.amount - kept - changed },
    ];
    return changed > 0 ? parts : [posting];
  };
  const newestFirst = listPostings(account).toReversed();
  setPostings(account, newestFirst.flatMap((one) => (isWanted(one) ? split(one) : one)).reverse());
}

/** Adds usage to the log, or removes it if the cost is negative. */
export function changeLog(account: Account, { at, cost }: Spending, now: EpochMs): void {
  // A view of the account shares its log.
  account.usage = [...account.usage];
  if (cost > 0) {
    getAlgorithm(account.policy).add(account.usage, { at, cost }, account.policy, now);
  } else {
    cancelUsage(account.usage, { at, cost: -cost }, getBaseQuota(account));
  }
}

export function addFigures(account: Account, ...added: Figures): void {
  if (added.some((figure) => figure !== 0)) {
    account.unrecorded = added.map((figure, index) => figure + (account.unrecorded?.[index] ?? 0)) as never;
  }
}

/** Notes units that were spent, or with a negative amount that have returned, for the invoice and for `warn_at`. */
export function noteUnits(account: Account, posting: Posting, amount: number): void {
  if (posting.ticket === undefined) {
    addFigures(account, 0, isPurchase(posting) ? amount : 0, isPurchase(posting) ? 0 : amount);
  }
  if (posting.source === "credit" && !isHeld(posting)) {
    account.credits &&= { ...account.credits, spent: Math.max(0, (account.credits.spent ?? 0) + amount) };
  }
}

/** Records a payer. The caller adds counted units to the log. */
export function post(account: Account, posting: Posting): void {
  const { source, amount, until } = posting;
  if (amount <= 0) {
    return;
  }

  if (source === "credit") {
    account.credits &&= { ...account.credits, ...withdraw(account.credits, amount, until) };
  }
  setPostings(account, [...listPostings(account), posting]);
  noteUnits(account, posting, amount);
}

const UNDO_ORDER = { overage: 0, credit: 1, "top-up": 2 } as const;
const getLifetime = ({ until }: Lots[number]): string => (until === FOREVER ? "lasting" : "expiring");

/** Undoes up to `cost` units of these postings, in the reverse order of payment (rules 7 and 8). Returns those units. */
export function undo(account: Account, isWanted: Filter, cost: number, now: EpochMs): Spending[] {
  const getRank = (one: Posting): number => (isCounted(one) ? FOREVER + 1 : one.end);
  const wanted = listPostings(account)
    .filter(isWanted)
    .reverse()
    .sort((a, b) => UNDO_ORDER[a.source] - UNDO_ORDER[b.source] || getRank(b) - getRank(a));

  const undone: Spending[] = [];
  const rests = new Map<Posting, Posting>();
  const returned: Lots[number][] = [];
  let missing = cost;
  for (const posting of wanted) {
    const { at, until = NEVER } = posting;
    const amount = Math.min(missing, posting.amount);
    if (amount <= 0) {
      break;
    }

    rests.set(posting, { ...posting, amount: posting.amount - amount });
    returned.push({ amount, until });
    noteUnits(account, posting, -amount);
    if (isCounted(posting) && hasPeriods(account)) {
      changeLog(account, { at, cost: -amount }, now);
    }
    undone.push({ at, cost: amount });
    missing -= amount;
  }

  if (undone.length > 0) {
    setPostings(account, listPostings(account), rests);
    // Undone units of a negative balance cancel it. Otherwise expiring credits would pay it, and lasting ones would appear.
    const { lasting = [], expiring = [] } = Object.groupBy(returned, getLifetime);
    depositCredits(account, lasting, now);
    depositCredits(account, expiring, now);
  }
  return undone;
}

/** Gives the newest units that credits with the expiry time `until` have paid for to `payers`, the oldest unit to the first. */
export function replacePayer(account: Account, until: EpochMs, payers: Lots): void {
  let skipped = sumLots(payers);
  for (const payer of payers) {
    skipped -= payer.amount;
    changePostings(account, (one) => one.until === until, { until: payer.until }, payer.amount, skipped);
  }
}

/** Adds credits to the balance. Those that pay a negative balance become the payer of its usage (rule 3). */
export function depositCredits(account: Account, lots: Lots, now: EpochMs): void {
  const { credits } = account;
  if (credits === undefined) {
    return;
  }

  const payers = listWithdrawn(deposit({ lots: [], owed: 0 }, lots, now), credits.owed);
  replacePayer(account, FOREVER, payers);
  account.credits = { ...credits, ...deposit(credits, lots, now) };
}
