/**
 * The owner records the allowed cost that a purchase pays for, in the same write as its payer. If the isolate recorded it, an
 * eviction could lose one of the two, and the invoice would bill prepaid units or become negative.
 *
 *     reply with `recordsAll` ──▶ the isolate adds to its total ── `usageTotal` ──▶ `unrecordedCost` ──▶ usage records
 *
 * The usage of a lost lease is thus missing from the allowed cost and from `prepaid` alike.
 */
import type { LeaseRequest } from "../../protocol/messages.ts";
import { sumCosts } from "../../spending.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import type { LeaseRecord } from "../leases/leases.ts";
import { countUsage, getLimitValue } from "../quota/quota.ts";

/** True if a purchase pays for usage or for a lease, and the account has usage records. */
export const spendsPurchase = (account: Account, now: EpochMs): boolean =>
  (account.credits ?? account.topUp) !== undefined &&
  account.pluginData !== undefined &&
  countUsage(account, account.leases.getPotentialUsage(now), now) > getLimitValue(account).limit;

/** Records the isolate's total, and the grants that it does not have to report. */
export function recordTotal(account: Account, record: LeaseRecord, { usageTotal }: LeaseRequest): void {
  // A row that version 0.12.0 has written does not say how much was recorded.
  const [total = 0, confirmed = 0] = usageTotal ?? [];
  const before = record.recordedTotal ?? confirmed;
  if (record.recordsAll || before + total > 0) {
    record.recordedTotal = total + (record.recordsAll ? sumCosts(record.charges) : 0);
    account.unrecordedCost += record.recordedTotal - before;
  }
}

/** Records a cost that the owner charges without a report. If a report follows, it corrects the record. */
export function recordUnreported(account: Account, record: LeaseRecord, cost: number, now: EpochMs): void {
  if (record.recordedTotal !== undefined && (record.recordsAll ?? spendsPurchase(account, now))) {
    record.recordedTotal += cost;
    account.unrecordedCost += cost;
  }
}
