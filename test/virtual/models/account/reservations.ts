/** Rule 4: reservations and their settlements. */
import { type Account, contains, hasCredits, isPurchased, type Job, type Unit } from "./account.ts";
import {
  createUnit,
  pay,
  payFromQuota,
  payOrOwe,
  rebalance,
  removeUnits,
  returnCredits,
  returnTopUps,
  undo,
} from "./payers.ts";

/** In the order of payment. */
export const listJobUnits = ({ units }: Account, { id }: Job): Unit[] =>
  units.filter(({ job }) => job === id).sort((a, b) => Number(isPurchased(a)) - Number(isPurchased(b)));

export function grant(account: Account, job: Job, cost: number): void {
  account.jobs[job.id] = job;
  pay(account, cost, { job: job.id, isHeld: true });
}

/** A cancelled reservation can still be settled. Its cost is then on the invoice, but counts nowhere. */
export function cancel(account: Account, job: Job): void {
  removeUnits(account, listJobUnits(account, job));
  job.state = "cancelled";
}

function moveToEnd(account: Account, units: readonly Unit[]): void {
  removeUnits(account, units);
  account.units.push(...units);
}

/** True if a purchase can pay for the reservation, or has paid for usage beside it. */
const isBesidePurchase = (account: Account, job: Job): boolean =>
  account.topUps.length > 0 || account.units.some((unit) => isPurchased(unit) && unit.period.end > job.at);

/** Puts the first `cost` of the held units into the counter, and undoes the others. */
export function endHold(account: Account, job: Job, cost = Infinity): void {
  const isEarlier = !contains(account.period, job.at);
  if (isBesidePurchase(account, job) && job.hasNewTerms) {
    account.exception ??= "new terms";
  }

  const isDatedToGrant = hasCredits(account);
  const units = listJobUnits(account, job);
  undo(account, units.splice(cost));
  moveToEnd(account, units);
  if (!(isDatedToGrant && isEarlier)) {
    const own = units.filter((unit) => !isPurchased(unit));
    removeUnits(account, own);
    payFromQuota(account, own.length, { job: job.id });
  }

  const { at, period } = createUnit(account, {});
  for (const unit of units) {
    Object.assign(unit, { isHeld: false }, !isEarlier && { at, period });
  }
  job.state = "expired";
  if (isDatedToGrant) {
    returnCredits(account, isEarlier ? account.previous : account.period, job.id);
  }
}

/** A late settlement undoes the unused part in reverse order. */
function correctCharge(account: Account, job: Job, cost: number): void {
  const units = listJobUnits(account, job);
  const reserved = units.length;
  const isPurchaseAffected = isBesidePurchase(account, job) && cost < reserved;
  if (job.isOvertaken || (isPurchaseAffected && (job.hasNewTerms || !contains(account.period, job.at)))) {
    account.exception ??= "expired reservation";
  }

  undo(account, units.splice(cost));
  if (cost < reserved) {
    returnTopUps(account, job.id);
    returnCredits(account, account.period, job.id);
  }
}

export function settle(account: Account, job: Job, cost: number): void {
  account.usage.push({ at: account.now, cost });
  if (job.state === "cancelled") {
    job.state = "settled";
    return;
  }

  const excess = Math.max(0, cost - listJobUnits(account, job).length);
  if (job.state === "open") {
    endHold(account, job, cost);
  } else {
    correctCharge(account, job, cost);
  }
  job.state = "settled";
  for (const unit of listJobUnits(account, job)) {
    unit.job = undefined;
  }

  rebalance(account);
  payOrOwe(account, excess, "debt");
}
