/** Finds all credits in the owners' storage. Unlike an export, this depends on no list, and wakes no object. */
import { FOREVER } from "../../../../shared/forever.ts";
import { listHeldCredits } from "../../../../shared/owner/credits/holds.ts";
import { expireOverdue } from "../../../../shared/owner/quota/charges.ts";
import { decodeRow } from "../../../../shared/owner/row.ts";
import type { Lots } from "../../../../shared/protocol/credits.ts";
import { epochMs } from "../../../../shared/time.ts";
import type { Shop } from "../../support/credit-shop.ts";

export interface Holdings {
  /** Includes credits in transit. A debt is a negative lot. */
  readonly balance: Lots;
  readonly held: Lots;
  /** Spent and not refunded. */
  readonly paid: Lots;
}

export function readHoldings({ site }: Shop): Holdings {
  const now = epochMs(site.now);
  const accounts = site
    .objects("owner")
    .flatMap(({ storage }) => [...storage.rows.values()].flatMap((row) => decodeRow(row) ?? []));
  for (const account of accounts) {
    expireOverdue(account, now);
  }
  const received = accounts.flatMap(({ transfers }) => transfers?.received ?? []);
  const inTransit = accounts
    .flatMap(({ transfers }) => transfers?.outgoing ?? [])
    .filter(({ id }) => !received.includes(id));
  const credits = accounts.flatMap((account) => account.credits ?? []);
  return {
    balance: [...credits, ...inTransit]
      .flatMap(({ lots, owed }) => [...lots, { amount: -owed, until: FOREVER }])
      .filter(({ until }) => until > now),
    held: accounts.flatMap(listHeldCredits),
    paid: credits.flatMap(({ periods }) => periods.flatMap(({ paid }) => paid)),
  };
}
