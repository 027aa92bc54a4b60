/** Rules 7 and 9: refunds, resets and set counts. */
import {
  type Account,
  canReturn,
  contains,
  findPeriod,
  getLimit,
  getUsablePurchases,
  isCurrent,
  isPurchased,
  isRefundable,
  isSliding,
  listCounted,
  listJobs,
  listUnits,
  type Unit,
} from "./account.ts";
import { addUnits, createUnit, removeUnits, sortForRefund, undo } from "./payers.ts";
import { getWindow, isCalendar, listWindows } from "./periods.ts";
import { cancel, holdsNoPurchase } from "./reservations.ts";

/** Returns the plan's units that still count in a window of the charge: those of its own time, older ones, and newer ones. */
function listPlanUnits(account: Account, chargedAt: number): Unit[] {
  const { rule, now } = account;
  const counted = new Set(listCounted(account));
  const spans = rule.plans ? listWindows(rule).map((one) => findPeriod(rule, one, chargedAt)) : [];
  const ownEnd = isSliding(rule) ? chargedAt : Math.min(...spans.map(({ end }) => end));
  const countsElsewhere = ({ at, isCleared }: Unit): boolean =>
    !isCleared && at < ownEnd && spans.some((span) => contains(span, at) && now < span.end);

  return listUnits(account, "plan")
    .filter(
      (unit) => !unit.isHeld && (isCurrent(account, chargedAt) ? counted.has(unit) : countsElsewhere(unit)),
    )
    .reverse()
    .sort((a, b) => Number(a.at > ownEnd) - Number(b.at > ownEnd) || b.at - a.at);
}

/** Returns the units of the charge's period, in the order of rule 7. */
function listRefundable(account: Account, chargedAt: number): Unit[] {
  const { rule, units } = account;
  const counted = new Set(isCurrent(account, chargedAt) ? listCounted(account) : []);
  const isInPeriod = (unit: Unit): boolean =>
    counted.has(unit) ||
    (unit.payer !== "debt" && contains(unit.period, chargedAt) && isRefundable(account, unit));
  const waits = (unit: Unit): boolean => isPurchased(unit) && isSliding(rule);
  const others = units.filter(
    (unit) => unit.payer !== "plan" && !unit.isHeld && isInPeriod(unit) && !waits(unit),
  );
  // Under a sliding window, overage that arose after the charge is not of its period.
  const isLater = (unit: Unit): boolean => isSliding(rule) && unit.payer === "overage" && unit.at > chargedAt;
  const all = [
    ...sortForRefund(others.filter((unit) => !isLater(unit))),
    ...listPlanUnits(account, chargedAt),
    ...others.filter(isLater),
  ];

  const settled = all.filter(({ job }) => job === undefined);
  const reachable = new Set(all);
  const hasExpiredInPeriod = ({ at }: Unit): boolean =>
    contains(findPeriod(rule, account.window, chargedAt), at);
  return [
    ...settled.filter(({ resetAt }) => resetAt !== undefined && chargedAt < resetAt),
    ...settled.filter(({ resetAt }) => resetAt === undefined),
    ...settled.filter(({ resetAt }) => resetAt !== undefined && chargedAt >= resetAt),
    ...units
      .filter((unit) => unit.job !== undefined && reachable.has(unit) && hasExpiredInPeriod(unit))
      .reverse(),
  ];
}

/** Returns what the usage records have for the period of a charge, less its refunds. */
function getRecordedUsage({ rule, usage }: Account, chargedAt: number): number {
  const period = isCalendar(rule)
    ? findPeriod(rule, rule.window === "forever" ? "month" : rule.window, chargedAt)
    : getWindow({ window: "month" }, undefined, chargedAt);
  return usage.reduce((sum, { at, cost }) => (contains(period, at) ? sum + cost : sum), 0);
}

export function refund(account: Account, cost: number, chargedAt: number | undefined): void {
  const units = listRefundable(account, chargedAt ?? account.now).slice(0, cost);
  const counted = new Set(listCounted(account));
  const settled = units.filter(({ job }) => job === undefined);
  const undone = settled.filter((unit) => unit.payer !== "plan" || counted.has(unit)).length;
  undo(account, units);

  // With the time of its charge, a refund is on the invoice even if it undoes nothing. Expired reservations never are.
  const recorded = chargedAt === undefined ? 0 : getRecordedUsage(account, chargedAt);
  const refunded = Math.min(cost - (units.length - settled.length), Math.max(undone, recorded));
  account.usage.push({ at: chargedAt ?? account.now, cost: -refunded });

  let rest = listCounted(account).length;
  for (const moved of account.moved) {
    moved.amount = Math.min(moved.amount, rest);
    rest -= moved.amount;
  }
}

/** Rule 9: empties the counter, forgives a debt and restores the spent top-ups. */
function clearCounter(account: Account): void {
  removeUnits(account, listUnits(account, "debt"));
  account.moved = [];
  account.setCount = undefined;

  for (const unit of account.units.filter(({ isHeld }) => !isHeld)) {
    if (unit.payer === "top-up" && canReturn(account, unit)) {
      account.topUps.push(unit.expiresAt as number);
      unit.expiresAt = 0;
    }
    if (unit.payer !== "plan") {
      Object.assign(unit, { isCleared: true, isFinal: true, resetAt: account.now });
    } else {
      unit.isCleared = true;
    }
  }
}

export function reset(account: Account): void {
  for (const job of listJobs(account, "open").filter((one) => holdsNoPurchase(account, one))) {
    cancel(account, job);
  }
  clearCounter(account);
}

/** @param hasOtherPlan true if the call is not one for the plan with "forever" */
export function setCount(account: Account, count: number, hasOtherPlan: boolean): void {
  const keepsForever = listWindows(account.rule).includes("forever") && hasOtherPlan;
  const lifetime = listUnits(account, "plan").filter(({ isHeld, isCleared }) => !isHeld && !isCleared);
  clearCounter(account);
  addUnits(account, keepsForever ? Math.max(0, lifetime.length - count) : 0, {
    at: 0,
    isSet: true,
    isKept: true,
  });
  account.setCount = { amount: count, at: account.now };

  const excess = Math.max(0, count - getLimit(account));
  const topUps = account.topUps.splice(0, Math.min(excess, getUsablePurchases(account).topUps));
  const fields = { isSet: true };
  addUnits(account, count - topUps.length, fields);
  account.units.push(
    ...topUps.map((expiresAt) => createUnit(account, { ...fields, payer: "top-up", expiresAt })),
  );
}
