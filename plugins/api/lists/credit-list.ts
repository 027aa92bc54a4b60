/**
 * Lists the clients' credits. A hub knows only which clients have credits, because a balance
 * changes with every request. Each balance is therefore read from its owner.
 */
import { isForever } from "../../../shared/forever.ts";
import { deposit, withdraw } from "../../../shared/owner/credits/balance.ts";
import type { CreditEntry, CreditPage, ListOptions } from "../../../shared/protocol/list-entries.ts";
import { epochMs } from "../../../shared/time.ts";
import {
  type EntrySelection,
  fetchStoredPage,
  type ListSource,
  toListEntry,
} from "../../../worker/operations/commands/lists.ts";
import { type CallAccount, fetchAccount } from "./credit-accounts.ts";

/** The maximum number of owners that one page calls. They are called at once. */
const CREDIT_PAGE_MAX = 50;

/** A page omits the clients whose balance is 0, so it can be short or empty although more pages follow. */
export async function fetchCreditPage(
  source: ListSource,
  options: ListOptions,
  selection: EntrySelection,
  call: CallAccount,
): Promise<CreditPage> {
  const { entries, cursor } = await fetchStoredPage(source, "credits", options, selection, CREDIT_PAGE_MAX);
  const credits = await Promise.all(
    entries.map(async (entry): Promise<CreditEntry[]> => {
      const account = await fetchAccount(call, entry);
      const { outgoing, isOpen } = account.status.log ?? {};
      // An entry has the balance as it would be if all reservations were cancelled.
      let balance = { lots: account.lots, owed: Math.max(0, -account.balance - (account.status.held ?? 0)) };
      if (outgoing !== undefined) {
        // Credits belong to their source until they arrive.
        const { status } = await fetchAccount(call, { ...entry, ...outgoing.to });
        if (!status.log?.received.includes(outgoing.id)) {
          balance = withdraw(deposit(balance, outgoing.lots, epochMs(Date.now())), outgoing.owed);
        }
      }
      // Importing the entry finishes its transfer, even if it has no credits.
      const isUnfinished = selection !== "active" && (isOpen || outgoing !== undefined);
      if (balance.lots.length + balance.owed === 0 && !isUnfinished) {
        return [];
      }
      const { until: _, ...client } = toListEntry(source, entry);
      const lots = balance.lots.map(({ amount, until }) => ({
        amount,
        until: isForever(until) ? ("forever" as const) : until,
      }));
      return [{ ...client, lots, owed: balance.owed }];
    }),
  );
  return { credits: credits.flat(), cursor };
}
