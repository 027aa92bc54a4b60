/** Rule 4: reservations and their settlements. */
import {
  type Account,
  contains,
  getLimit,
  hasPurchases,
  isPurchased,
  type Job,
  type Unit,
} from "./account.ts";
import { createUnit, pay, payOrOwe, rebalance, removeUnits, undo } from "./payers.ts";

/** In the order of payment. */
export const listJobUnits = ({ units }: Account, { id }: Job): Unit[] =>
  units.filter(({ job }) => job === id).sort((a, b) => Number(isPurchased(a)) - Number(isPurchased(b)));

export function grant(account: Account, job: Job, cost: number): void {
  account.jobs[job.id] = job;
  pay(account, cost, { job: job.id, isHeld: true });
}

export const holdsNoPurchase = (account: Account, job: Job): boolean =>
  !listJobUnits(account, job).some(isPurchased);

/** A cancelled reservation can still be settled. Its cost is then on the invoice, but counts nowhere. */
export function cancel(account: Account, job: Job): void {
  removeUnits(account, listJobUnits(account, job));
  job.state = "cancelled";
}

function moveToEnd(account: Account, units: readonly Unit[]): void {
  removeUnits(account, units);
  account.units.push(...units);
}

/** Puts the held units into the counter. That changes no payer. */
export function endHold(account: Account, job: Job): void {
  const units = listJobUnits(account, job);
  const isDatedToGrant = hasPurchases(account);
  const { at, period } = createUnit(account, {});

  for (const unit of units) {
    unit.isHeld = false;
    if (!isDatedToGrant && !isPurchased(unit)) {
      Object.assign(unit, { at, period });
    } else if (contains(account.period, job.at)) {
      unit.period = period;
    } else if (job.hasNewWindow && isPurchased(unit)) {
      unit.isCleared = true;
    }
  }
  job.state = "expired";
}

export function settle(account: Account, job: Job, cost: number): void {
  account.usage.push({ at: account.now, cost });
  if (job.state === "cancelled") {
    job.state = "settled";
    return;
  }
  if (job.state === "open") {
    endHold(account, job);
  }
  job.state = "settled";

  const units = listJobUnits(account, job);
  undo(account, units.splice(cost));
  moveToEnd(account, units);
  for (const unit of units) {
    unit.job = undefined;
  }

  // Rule 5: its own purchases are judged by the higher limit.
  for (const unit of units) {
    unit.limit = Math.max(unit.limit, getLimit(account));
  }
  rebalance(account);
  payOrOwe(account, cost - units.length, "debt");
}
