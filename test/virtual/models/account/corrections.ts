/** Rules 7 and 9: refunds, resets and set counts. */
import {
  type Account,
  type Choose,
  canReturn,
  contains,
  countUsableTopUps,
  findPeriod,
  getLimit,
  hasCredits,
  hasPlanUsageOnTop,
  isCredit,
  isCurrent,
  isPurchased,
  isRefundable,
  isSliding,
  type Job,
  listCounted,
  listJobs,
  listUnits,
  listUnsettled,
  type Unit,
} from "./account.ts";
import { addUnits, createUnit, removeUnits, sortForRefund, undo } from "./payers.ts";
import { getWindow, isCalendar, LENGTHS_MS, listWindows } from "./periods.ts";
import { MINUTE, SECOND } from "./program.ts";
import { cancel, listJobUnits } from "./reservations.ts";

/** Returns the plan's units that count in the same windows as the charge. If that is current, older and then newer ones follow. */
function listPlanUnits(account: Account, statedAt: number | undefined): Unit[] {
  const { rule, now } = account;
  const chargedAt = statedAt ?? now;
  const isOwnPeriod = isCurrent(account, chargedAt);
  const units = (isOwnPeriod ? listCounted(account) : account.units)
    .filter(({ payer, isHeld, isCleared }) => payer === "plan" && !isHeld && !isCleared)
    .reverse();
  const sortByDistance = (): Unit[] =>
    units.sort((a, b) => Math.abs(a.at - chargedAt) - Math.abs(b.at - chargedAt));
  if (statedAt === undefined && !rule.plans) {
    return units.sort((a, b) => b.at - a.at);
  }
  if (!rule.plans) {
    return isOwnPeriod ? sortByDistance() : [];
  }

  const listRunning = (at: number): string =>
    listWindows(rule)
      .filter((one) => now < findPeriod(rule, one, at).end)
      .join();
  const own = listRunning(chargedAt);
  const times = [...new Set(units.map(({ at }) => at))];
  const alike = new Set(times.filter((at) => own !== "" && listRunning(at) === own));
  const others = isOwnPeriod ? sortByDistance().filter(({ at }) => !alike.has(at)) : [];
  return [
    ...units.filter(({ at }) => alike.has(at)),
    ...others.filter(({ at }) => at < chargedAt),
    ...others.filter(({ at }) => at >= chargedAt),
  ];
}

const isSlidingOverage = ({ rule }: Account, { payer, isFinal }: Unit): boolean =>
  isSliding(rule) && payer === "overage" && !isFinal;

/** Returns the units of the charge's period, in the order of rule 7. */
function listRefundable(account: Account, statedAt: number | undefined): Unit[] {
  const chargedAt = statedAt ?? account.now;
  const counted = new Set(isCurrent(account, chargedAt) ? listCounted(account) : []);
  const isInPeriod = (unit: Unit): boolean =>
    counted.has(unit) ||
    ((isCredit(unit) || unit.payer === "overage") &&
      contains(unit.period, chargedAt) &&
      isRefundable(account, unit));
  const others = account.units.filter((unit) => unit.payer !== "plan" && !unit.isHeld && isInPeriod(unit));
  const doubled = others.filter((unit) => isSlidingOverage(account, unit)).length;

  const all = [...sortForRefund(account, others), ...listPlanUnits(account, statedAt).slice(doubled)];
  return chargedAt < account.resetAt || !isCurrent(account, account.resetAt)
    ? all
    : [...all.filter(({ isReset }) => !isReset), ...all.filter(({ isReset }) => isReset)];
}

/** Call this when the counter falls. */
function overtakeExpired(account: Account): void {
  for (const job of listJobs(account, "expired")) {
    job.isOvertaken = true;
  }
}

/** Returns what the usage records have for the period of a charge, less its refunds. */
function getRefundable(account: Account, chargedAt: number, choose: Choose): number {
  const { deployed: rule, usage, now, resetAt } = account;
  // A step of the previous minute is 59 s old, plus the latency.
  if (now - chargedAt < MINUTE - 2 * SECOND || (now - chargedAt < MINUTE && choose())) {
    return isCurrent(account, chargedAt) && chargedAt > resetAt ? 0 : Infinity;
  }

  const period = isCalendar(rule)
    ? findPeriod(rule, rule.window === "forever" ? "month" : rule.window, chargedAt)
    : getWindow({ window: "month" }, undefined, chargedAt);
  return usage.reduce((sum, { at, cost }) => (contains(period, at) ? sum + cost : sum), 0);
}

export function refund(account: Account, cost: number, chargedAt: number | undefined, choose: Choose): void {
  const hasLeftUnits = account.units.some(
    (unit) => unit.hasLeft && unit.payer !== "top-up" && isRefundable(account, unit),
  );
  if (hasLeftUnits || hasPlanUsageOnTop(account)) {
    account.exception ??= "windows";
  }

  const editedUntil = (account.editedAt ?? -Infinity) + LENGTHS_MS[account.window];
  if (
    account.units.some(
      (unit) => unit.payer !== "plan" && unit.at < editedUntil && isRefundable(account, unit),
    )
  ) {
    account.exception ??= "edit";
  }

  const units = listRefundable(account, chargedAt).slice(0, cost);
  const counted = new Set(listCounted(account));
  const undone = units.filter((unit) => unit.payer !== "plan" || counted.has(unit)).length;
  account.unbilled += units.filter(
    (unit) => isPurchased(unit) && (unit.job !== undefined || unit.isSet),
  ).length;
  undo(account, units);
  overtakeExpired(account);

  // Under a sliding window, the counter also has the usage that was overage.
  const overage = units.filter((unit) => isSlidingOverage(account, unit));
  removeUnits(account, listPlanUnits(account, chargedAt).slice(0, overage.length));

  // With the time of its charge, a refund is on the invoice even if it undoes nothing.
  const recorded = chargedAt === undefined ? 0 : getRefundable(account, chargedAt, choose);
  const refunded = Math.min(cost, Math.max(undone, recorded));
  account.usage.push({ at: chargedAt ?? account.now, cost: -refunded });

  if (account.moved !== undefined) {
    account.moved.amount = Math.min(account.moved.amount, listCounted(account).length);
  }
}

/** Rule 9: empties the counter, forgives a debt and restores the spent top-ups. */
function clearCounter(account: Account): void {
  removeUnits(account, listUnits(account, "debt"));
  account.moved &&= { ...account.moved, amount: 0 };
  account.setCount = undefined;
  account.resetAt = account.now;
  overtakeExpired(account);

  for (const unit of account.units.filter(({ isHeld }) => !isHeld)) {
    if (unit.payer === "top-up" && canReturn(account, unit)) {
      account.topUps.push(unit.expiresAt as number);
      unit.expiresAt = 0;
    }
    if (unit.payer !== "plan") {
      Object.assign(unit, { isCleared: true, isFinal: true, isReset: true });
    } else {
      unit.isCleared = true;
    }
  }
}

export function reset(account: Account): void {
  const keepsExpired = hasCredits(account);
  const isCancelled = (job: Job): boolean =>
    job.state === "open" ? !listJobUnits(account, job).some(isCredit) : !keepsExpired;
  clearCounter(account);
  for (const job of listUnsettled(account).filter(isCancelled)) {
    cancel(account, job);
  }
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

  const excess = Math.max(0, listCounted(account).length + count - getLimit(account));
  const topUps = account.topUps.splice(0, Math.min(excess, countUsableTopUps(account)));
  const fields = { isSet: true };
  const fromKept = listCounted(account).slice(0, Math.max(0, topUps.length - count));
  removeUnits(account, fromKept);
  addUnits(account, Math.max(0, count - topUps.length), fields);
  account.units.push(
    ...topUps.map((expiresAt) => createUnit(account, { ...fields, payer: "top-up", expiresAt })),
  );
}
