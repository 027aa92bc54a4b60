/** Builds the ledger of a row that version 0.12.0 or an older one has written. Those store only sums for each period. */
import type { Lots } from "../../protocol/credits.ts";
import { epochMs, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { getOwnLimit } from "../quota/period-quota.ts";
import { splitLots, sumLots } from "./balance.ts";
import {
  addFigures,
  changePostings,
  contains,
  depositCredits,
  getPeriod,
  hasPeriods,
  isCounted,
  isPurchase,
  sumPostings,
} from "./ledger.ts";
import { spendPurchases } from "./payments.ts";
import { getFreeQuota, sumLog } from "./quota.ts";
import type { Ledger, Period, Posting } from "./state.ts";
import type { BillingFields, CreditRecord } from "./stored-fields.ts";

export function convertToLedger(account: Account, row: BillingFields, record?: CreditRecord): void {
  const { topUp, overage = [] } = row;
  const current = record?.active ?? record?.periods.at(-1);
  const lastAt = topUp?.at ?? epochMs((overage.at(-1)?.end ?? 0) - 1);
  if (current === undefined && lastAt < 0) {
    return;
  }

  const period = current ? { start: current.start, end: current.end } : getPeriod(account, lastAt);
  const limit = getOwnLimit(account) || (topUp?.limit ?? 0);
  const final = { state: account.forgivenUntil > period.start ? "reset" : "closed" } as const;
  const postings: Posting[] = [];
  function add({ start, end }: Period, lots: Lots | [{ amount: number }], fields: Partial<Posting>): void {
    const at = account.usage.findLast((entry) => contains({ start, end }, entry.at))?.at ?? start;
    for (const lot of lots.filter(({ amount }) => amount > 0)) {
      postings.push({ source: "credit", at, start, end, state: "counted", limit: 0, ...lot, ...fields });
    }
  }

  // The counter cannot include more than the log has.
  let logged = hasPeriods(account) ? sumLog(account, period) : Infinity;
  function takeLogged(amount: number): number {
    const taken = Math.max(0, Math.min(amount, logged));
    logged -= taken;
    return taken;
  }

  for (const { amount, isCleared, ...own } of overage) {
    const counted = !isCleared && own.end === period.end ? takeLogged(amount) : 0;
    add(own, [{ amount: amount - counted }], { source: "overage", ...final });
    add(own, [{ amount: counted }], { source: "overage" });
  }

  // Rows from before version 0.12.0 do not say what the top-up has paid for. That is the usage above the limit.
  const { paid = [], counted = 0, own = 0, returnable = 0, noted } = current ?? {};
  const { amount = 0, spent = limit && Math.min(amount, logged - (counted - own) - limit) } = topUp ?? {};
  add(period, [{ amount: takeLogged(spent) }], { source: "top-up" });

  // The newest credits may have stood in for leases or grants, which now are paid when they are reported.
  const [earlier, inCounter] = splitLots(paid, Math.max(0, sumLots(paid) - (counted - own)));
  const [used, standIns] = splitLots(inCounter, takeLogged(sumLots(inCounter)));
  for (const ended of record?.periods.slice(0, -1) ?? []) {
    add(ended, ended.paid, { state: "closed" });
  }
  add(period, earlier, final);
  add(period, used, {});

  const heldAt = new Map(account.leases.queue.all.map((slot) => [slot.ticket, slot.heldAt]));
  for (const [ticket, lots] of record?.holds?.slots ?? []) {
    const at = heldAt.get(ticket) ?? period.start;
    add(getPeriod(account, at), lots, { at, ticket, state: "held", limit: getOwnLimit(account) });
  }

  const isOlder = noted === undefined && topUp?.spent === undefined;
  const isUnnoted = (isOlder && (paid.length > 0 || spent > 0)) || undefined;
  account.ledger = { ...period, topUp: amount, stamp: topUp?.stamp, postings, isUnnoted };
  depositCredits(account, standIns, NEVER);
  addFigures(account, 0, isOlder ? 0 : -sumLots(standIns), 0);
  changePostings(account, (one) => one.until && isCounted(one), { limit: getOwnLimit(account) }, returnable);

  // The older rows do not say what has paid for an expired reservation, so all of its period's purchases may return.
  for (const [index, { ticket, cost, at }] of account.leases.queue.expired.entries()) {
    const prepaid = row.expiredPrepaid?.[index] ?? (isOlder ? cost : 0);
    changePostings(
      account,
      (one) => isPurchase(one) && !one.ticket && contains(one, at),
      { ticket },
      prepaid,
    );
  }
  holdExcess(account, account.ledger, limit, record?.holds === undefined);
}

/** No version has stored which reservations count on the top-up. Version 0.3.0 has not stored which credits they hold either. */
function holdExcess(account: Account, ledger: Ledger, limit: number, takesCredits: boolean): void {
  const { credits, leases } = account;
  const { start, end } = ledger;
  let excess = -getFreeQuota(account, ledger, limit);
  account.credits = takesCredits ? credits : undefined;
  for (const { ticket, cost, heldAt: at, isNotified } of leases.queue.all.toReversed()) {
    if (excess > 0 && isNotified && contains(ledger, at)) {
      const amount = Math.min(excess, cost - sumPostings(account, (one) => one.ticket === ticket));
      excess -= spendPurchases(account, ledger, { amount, at, start, end, ticket, limit, state: "held" });
    }
  }
  account.credits ??= credits;
}
