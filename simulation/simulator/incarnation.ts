/** One in-memory instance of an owner, with the calls that wait for its replies. */

import type { Account } from "../../shared/owner/account.ts";
import { Accounts, getAccountName } from "../../shared/owner/accounts.ts";
import type { AddressedReply } from "../../shared/owner/leases/lease-requests.ts";
import type { LeaseReply } from "../../shared/protocol/messages.ts";

export class Incarnation {
  readonly accounts = new Accounts();
  alive = true;
  /** When all its writes so far are durable. */
  writtenAt = 0;
  /** The calls that wait for a reply, by the ids that the core uses for them. */
  readonly calls = new Map<number, (reply: LeaseReply) => void>();
  /** Commands that are in progress. They keep the object awake. */
  openCalls = 0;
  /** Calls that wait for a slot in a queue, by ticket. */
  readonly queued = new Map<string, (event: "granted" | "settled") => void>();
}

export function sendReplies(calls: Incarnation["calls"], replies: readonly AddressedReply[]): void {
  for (const { calls: waiting, reply } of replies) {
    for (const call of waiting) {
      calls.get(call)?.(reply);
      calls.delete(call);
    }
  }
}

export function findAccount({ accounts }: Incarnation, name: string): Account | undefined {
  // Comparing the key first avoids building the name of most accounts.
  for (const account of accounts.values()) {
    if (name.endsWith(account.key) && getAccountName({ rule: account.policy, key: account.key }) === name) {
      return account;
    }
  }
  return undefined;
}
