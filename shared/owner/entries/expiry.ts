/** The notes of a move can outlast the account that has moved. They must not keep its plan, its billing day or its warnings. */
import type { EpochMs } from "../../time.ts";
import { Account, type AccountInit } from "../account.ts";
import { getAccountExpiry } from "../leases/lease-requests.ts";
import { pickFields } from "./fields.ts";

/** Empties an account whose row would have been deleted without its notes. */
export function expireBehindNotes(account: Account, init: AccountInit, now: EpochMs): void {
  const hasNotes = (account.notes ?? account.transfers) !== undefined && account.away === undefined;
  if (hasNotes && getAccountExpiry({ ...account, notes: undefined, transfers: undefined }, now) <= now) {
    const empty = pickFields(new Account(init), "counter");
    Object.assign(account, empty, { policy: init.rule, lastRequest: undefined });
  }
}
