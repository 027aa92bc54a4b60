/** Buying top-ups and credits, taking credits back, and how long they last. */
import { FOREVER } from "../../forever.ts";
import type { Adjustment } from "../../protocol/commands.ts";
import { CREDIT_REFUND_TTL } from "../../protocol/credits.ts";
import type { Stamp } from "../../protocol/list-entries.ts";
import { after, type EpochMs, later, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { listWithdrawn, sumLots, withdraw } from "./balance.ts";
import {
  depositCredits,
  type Filter,
  listPostings,
  openLedger,
  replacePayer,
  updateLedger,
} from "./ledger.ts";
import { listHeldCredits } from "./quota.ts";
import type { Credits } from "./state.ts";

export function addTopUp(account: Account, amount: number, stamp: Stamp | undefined, now: EpochMs): void {
  const topUp = openLedger(account, now).topUp + amount;
  updateLedger(account, { topUp, stamp: account.policy.windows && stamp }, now);
}

/** Gives the account a balance if it has none, and returns its credits. */
export function openCredits(account: Account, stamp: Stamp | undefined, now: EpochMs): Credits {
  openLedger(account, now);
  account.credits = { lots: [], owed: 0, ...account.credits, stamp: account.credits?.stamp ?? stamp };
  return account.credits;
}

/** Other credits are taken in place of those that are spent or held. They then count as the payer of that usage. */
function takeBack(account: Account, credits: Credits, amount: number, until: EpochMs): void {
  const others = credits.lots.filter((lot) => lot.until !== until);
  const missing = amount - sumLots(credits.lots) + sumLots(others);
  replacePayer(account, until, listWithdrawn({ lots: others, owed: 0 }, Math.max(0, missing)));
  account.credits = { ...credits, ...withdraw(credits, amount, until) };
}

/** Adds, removes or imports credits. */
export function adjustCredits(account: Account, adjustment: Adjustment, now: EpochMs): void {
  const { type, amount, expiresAt: until = FOREVER, lots = [], stamp } = adjustment;
  const hadCredits = account.credits !== undefined;
  const credits = openCredits(account, stamp, now);

  if (type === "add-credits") {
    account.credits = amount > 0 ? { ...credits, spent: 0, warned: undefined } : credits;
    depositCredits(account, [{ amount, until }], now);
    return;
  }

  // Credits that have expired are gone already. Other credits must not be taken in their place.
  if (type === "remove-credits") {
    takeBack(account, credits, until > now ? amount : 0, until);
    return;
  }

  // An import adds a balance only once, and never to the balance that it was exported from.
  const { imported = [] } = credits;
  const origin = stamp?.at ?? 0;
  if (!hadCredits || !(credits.stamp?.at === origin || imported.includes(origin))) {
    account.credits = { ...credits, ...withdraw(credits, amount), imported: [...imported, origin] };
    depositCredits(account, lots, now);
  }
}

/** Returns until when a refund can reach these postings, or NEVER if there are none. */
export const getRefundExpiry = (account: Account, isWanted: Filter = () => true): EpochMs =>
  listPostings(account).reduce(
    (last, one) => (isWanted(one) ? later(last, after(one.end, CREDIT_REFUND_TTL)) : last),
    NEVER,
  );

/** Returns until when the credits can be spent or refunded, or NEVER if there are none. */
export function getCreditsExpiry(account: Account): EpochMs {
  const { credits } = account;
  if (credits === undefined || credits.owed > 0) {
    return credits ? FOREVER : NEVER;
  }
  return [...credits.lots.slice(-1), ...listHeldCredits(account)].reduce(
    (last, { until }) => later(last, until),
    getRefundExpiry(account, ({ source }) => source === "credit"),
  );
}
