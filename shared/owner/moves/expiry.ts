/** The notes of a move can outlast the account that has moved. They must not keep its plan, its billing day or its warnings. */
import type { EpochMs } from "../../time.ts";
import { Account, type AccountInit } from "../account.ts";
import { getAccountExpiry } from "../leases/lease-requests.ts";
import { pickFields } from "./fields.ts";

/** Empties an account whose row would have been deleted without its notes. */
export function expireBehindNotes(account: Account, init: AccountInit, now: EpochMs): void {
  const { notes, transfers, away } = account;
  const hasNotes = (notes ?? transfers) !== undefined && away === undefined;
  if (hasNotes && getAccountExpiry({ ...account, notes: undefined, transfers: undefined }, now) <= now) {
    Object.assign(account, pickFields(new Account(init), "counter", "merged"), { notes, transfers });
  }
}
