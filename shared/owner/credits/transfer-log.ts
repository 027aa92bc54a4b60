/** What an account remembers about the credits that have arrived or left. */

import { FOREVER } from "../../forever.ts";
import { CREDIT_REFUND_TTL } from "../../protocol/credits.ts";
import { parseTransferId, type TransferLog } from "../../protocol/transfer.ts";
import { after, type EpochMs, earlier, later, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { getCreditsExpiry } from "./credits.ts";

/** Returns the times that identify the account's balance, and the balances that were added to it. */
export const listOrigins = ({ credits }: Account): number[] => [
  ...new Set([...(credits?.stamp ? [credits.stamp.at] : []), ...(credits?.imported ?? [])]),
];

/**
 * Requests can move credits back and forth without end, and each move adds an ID and an origin. This many moves from one
 * source take half an hour, and no isolate repeats a deposit so late.
 */
const HISTORY_MAX = 64;

/** Keeps the oldest and the newest origins. */
export const trimOrigins = (origins: readonly number[]): number[] =>
  [...new Set(origins)]
    .sort((a, b) => a - b)
    .filter((_, index, all) => index < HISTORY_MAX || index >= all.length - HISTORY_MAX);

/** Drops only an ID of the same source, which has confirmed its earlier transfers. */
export function addReceived(received: readonly string[], id: string): string[] {
  const { source } = parseTransferId(id);
  const dropped = received.filter((other) => parseTransferId(other).source === source).at(-HISTORY_MAX);
  return [...received.filter((other) => other !== dropped), id];
}

/** Also remembers the current balance, so that no backup restores it. */
export function updateTransferLog(account: Account, changes: Partial<TransferLog>, now: EpochMs): void {
  const { transfers, credits } = account;
  account.transfers = {
    received: [],
    ...transfers,
    changedAt: now,
    stamp: credits?.stamp ?? transfers?.stamp,
    known: trimOrigins([...(transfers?.known ?? []), ...listOrigins(account)]),
    ...changes,
  };
}

/** Under `warn_remaining`, returns until when the client's next request notices that its credits have expired. */
export function getExpiryNoticeEnd({ purchase, credits }: Account): EpochMs {
  const last = purchase && credits?.lots.at(-1);
  return last ? earlier(FOREVER, after(last.until, CREDIT_REFUND_TTL)) : NEVER;
}

/** Returns until when the account's credits or its log are needed, or NEVER if it has neither. */
export function getBalanceExpiry(account: Account): EpochMs {
  const { transfers } = account;
  if (transfers?.isOpen || transfers?.outgoing) {
    return FOREVER;
  }
  return later(getCreditsExpiry(account), transfers ? after(transfers.changedAt, CREDIT_REFUND_TTL) : NEVER);
}
