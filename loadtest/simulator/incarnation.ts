/** One life of an owner object's memory, and the calls that wait for an answer in it. */

import type { Account } from "../../shared/owner/account.ts";
import { Accounts, getAccountName } from "../../shared/owner/accounts.ts";
import type { AddressedReply } from "../../shared/owner/lease-requests.ts";
import type { LeaseReply } from "../../shared/protocol/messages.ts";

export class Incarnation {
  readonly accounts = new Accounts();
  alive = true;
  /** When everything it wrote so far is durable. */
  writtenAt = 0;
  /** Calls that wait for an answer, by the names that the core knows them by. */
  readonly calls = new Map<number, (answer: LeaseReply) => void>();
  /** Commands that are in progress. They keep the object awake. */
  openCalls = 0;
  /** Calls that wait for a slot in a queue, by ticket. */
  readonly queued = new Map<string, () => void>();
}

export function answerAll(calls: Incarnation["calls"], answers: readonly AddressedReply[]): void {
  for (const { calls: waiting, reply } of answers)
    for (const call of waiting) {
      calls.get(call)?.(reply);
      calls.delete(call);
    }
}

export function accountIn({ accounts }: Incarnation, name: string): Account | undefined {
  // Most are told apart by their keys, without a name for each.
  for (const account of accounts.values())
    if (name.endsWith(account.key) && getAccountName({ rule: account.policy, key: account.key }) === name)
      return account;
  return undefined;
}
