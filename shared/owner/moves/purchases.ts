/** Adds what an arriving account has bought: its credits with their reservations, and the top-ups that are new here. */

import type { Lots } from "../../protocol/credits.ts";
import { hashVersion } from "../../rules/ids/rule-versions.ts";
import { LIMIT_MAX } from "../../rules/parsing/rule-schema.ts";
import { type EpochMs, NEVER } from "../../time.ts";
import type { Account, StoredRecord } from "../account.ts";
import { openCredits, updateTransferLog, withdraw } from "../billing/billing.ts";
import { getMovedId, listRecords } from "../commands/idempotency.ts";
import { ADOPTED_SUM, ADOPTED_TOP_UP, deleteNote, listNotes, readAmount, writeNotes } from "./notes.ts";
import { depositTransfer } from "./transfer.ts";

/** Deposits the balance, and takes over the reservations. Returns false if no credits have arrived. */
export function receiveCredits(account: Account, arriving: Account, held: Lots, now: EpochMs): boolean {
  const { outgoing, received = [] } = arriving.transfers ?? {};
  const { known = [], copy, isOpen } = account.transfers ?? {};
  let hasCredits = false;
  if (outgoing !== undefined && arriving.credits !== undefined) {
    // A balance that this account has had, and that never came from here, is a copy that an import of version 0.3.0 has made.
    const isCopy =
      copy === undefined && received.length === 0 && outgoing.origins.some((at) => known.includes(at));
    const transfer = isCopy ? { ...outgoing, lots: [], owed: 0, purchases: [] } : outgoing;
    hasCredits = depositTransfer(account, transfer, now) === undefined && !isCopy;
    updateTransferLog(account, { isOpen }, now);
  }

  const { queue } = account.leases;
  const { all, expired } = arriving.leases.queue;
  const slots = all.filter(({ ticket }) => queue.find(ticket) === undefined);
  queue.all = [...queue.all, ...slots];
  queue.expired = [...queue.expired, ...expired].sort((a, b) => a.at - b.at);

  // The transfer includes the credits that the reservations hold.
  for (const { amount, until } of hasCredits ? held : []) {
    const credits = openCredits(account, undefined, now);
    account.credits = until > now ? { ...credits, ...withdraw(credits, amount, until) } : credits;
  }
  if (hasCredits) {
    const { spent, warned, skipped } = arriving.credits ?? {};
    account.credits &&= { ...account.credits, spent, warned, skipped };
  }
  return hasCredits;
}

const getTopUpExpiry = ({ ledger }: Account): EpochMs => ledger?.end ?? NEVER;

const getTopUpId = (account: Account): string =>
  hashVersion(`top-up.${account.key}.${getTopUpExpiry(account)}`);

/** Splits the top-ups by the address at which they were bought. Only older rows have copies from another. */
function listTopUps(account: Account, now: EpochMs): StoredRecord[] {
  const amount = (account.ledger?.topUp ?? 0) - readAmount(account, ADOPTED_SUM, now);
  const own: StoredRecord[] =
    amount > 0 ? [[getTopUpId(account), ADOPTED_TOP_UP, amount, getTopUpExpiry(account)]] : [];
  return [...own, ...listNotes(account, ADOPTED_TOP_UP, now)];
}

/** Lowers the arriving top-ups to the part that the account lacks. Call this before the idempotency keys are merged. */
export function dropKnownTopUps(account: Account, arriving: Account, now: EpochMs): void {
  if (!arriving.ledger?.topUp) {
    return;
  }

  const known = new Map(listTopUps(account, now).map(([id, , amount]) => [id, amount]));
  const added = listTopUps(arriving, now).map(([id, , amount]) => Math.max(0, amount - (known.get(id) ?? 0)));

  // A payment's webhook may have reached both accounts.
  const keys = new Set(listRecords(account, now).map(([id]) => id));
  const doubled = listRecords(arriving, now).flatMap(([id, type, amount]) =>
    type === "top-up" && keys.has(id) && !keys.has(getMovedId(id, type)) ? -amount : [],
  );

  // The source has given up its top-ups, so this account's copy of them is now the original.
  const sourceId = getTopUpId(arriving);
  const copiedSum = readAmount(account, ADOPTED_SUM, now) - readAmount(account, sourceId, now);
  deleteNote(account, sourceId);
  deleteNote(account, ADOPTED_SUM);
  if (copiedSum > 0) {
    writeNotes(account, [[ADOPTED_SUM, ADOPTED_SUM, copiedSum, getTopUpExpiry(account)]], now);
  }

  const total = [...added, ...doubled].reduce((sum, amount) => sum + amount, 0);
  const topUp = Math.max(0, Math.min(total, LIMIT_MAX - (account.ledger?.topUp ?? 0)));
  arriving.ledger = { ...arriving.ledger, topUp };
}
