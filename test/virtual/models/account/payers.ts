/** Who pays for a unit: rules 1, 2, 3, 5 and 8. */
import {
  type Account,
  canReturn,
  contains,
  countHeldQuota,
  countUsableTopUps,
  getFreeQuota,
  getLimit,
  getPlanUsage,
  getUnspentQuota,
  getUsed,
  hasCredits,
  isCredit,
  isSliding,
  listCounted,
  listJobs,
  listUnits,
  listUnsettled,
  repeat,
  type Unit,
} from "./account.ts";
import { LENGTHS_MS, type Span } from "./periods.ts";

const byTime = (a: number, b: number): number => (a === b ? 0 : a - b);

export function createUnit(account: Account, fields: Partial<Unit>): Unit {
  const { now, rule, window } = account;
  const period = isSliding(rule) ? { start: now, end: now + LENGTHS_MS[window] } : account.period;
  return { payer: "plan", at: now, period, limit: getLimit(account), isReturnable: true, ...fields };
}

export function addUnits(account: Account, count: number, fields: Partial<Unit> = {}): void {
  const unit = createUnit(account, fields);
  account.units.push(...Array.from({ length: count }, () => ({ ...unit })));
}

export function removeUnits(account: Account, units: readonly Unit[]): void {
  const removed = new Set(units);
  account.units = account.units.filter((unit) => !removed.has(unit));
}

/** Rule 1: the plan's quota pays, and then the top-ups. The cost has been granted, so any rest stays with the plan. */
export function payFromQuota(account: Account, cost: number, fields: Partial<Unit>): void {
  const beyondPlan = fields.isHeld ? 0 : Math.max(0, cost - getUnspentQuota(account));
  const topUps = account.topUps.splice(0, Math.min(beyondPlan, countUsableTopUps(account)));
  addUnits(account, cost - topUps.length, fields);
  account.units.push(
    ...topUps.map((expiresAt) => createUnit(account, { ...fields, payer: "top-up", expiresAt })),
  );
}

/** Rule 1. Returns the part of the cost that nothing covers. */
export function pay(account: Account, cost: number, fields: Partial<Unit> = {}): number {
  const own = Math.min(cost, getFreeQuota(account));
  const credits = account.credits.splice(0, cost - own);

  payFromQuota(account, own, fields);
  account.units.push(
    ...credits.map((expiresAt) => createUnit(account, { ...fields, payer: "credits", expiresAt })),
  );
  return cost - own - credits.length;
}

/** Under a sliding window, all of a charge fills the counter. The overage is beside it, and only on the invoice. */
function addSlidingOverage(account: Account, count: number): void {
  const { now, window } = account;
  const running = listUnits(account, "overage").filter((unit) => !unit.isFinal && now < unit.period.end);
  const period = {
    start: running[0]?.period.start ?? now - LENGTHS_MS[window],
    end: now + LENGTHS_MS[window],
  };
  for (const unit of running) {
    unit.period = period;
  }
  addUnits(account, count);
  addUnits(account, count, { payer: "overage", period, isCleared: true });
}

/** Under a sliding window, each part of an excess counts from the time at which it fits. */
function addSlidingExcess(account: Account, cost: number): void {
  const limit = Math.max(1, getLimit(account));
  const immediate = Math.min(cost, Math.max(0, limit - listCounted(account).length));
  addUnits(account, immediate);

  for (let rest = Math.min(cost - immediate, 100 * limit); rest > 0; rest -= limit) {
    const part = Math.min(rest, limit);
    const newestFirst = listCounted(account).sort((a, b) => b.at - a.at);
    addUnits(account, part, { at: (newestFirst[limit - part] as Unit).at + LENGTHS_MS[account.window] });
  }
}

/** Rule 2: counts a cost that cannot be rejected. */
export function payOrOwe(account: Account, cost: number, rest: "overage" | "debt", isNew = true): void {
  if (rest === "debt" && isSliding(account.rule)) {
    addSlidingExcess(account, cost);
    return;
  }

  const limit = getLimit(account);
  const goesNegative = limit === 0 && hasCredits(account);
  const unpaid = pay(account, cost);
  if (unpaid > 0 && countUsableTopUps(account) > 0) {
    account.exception ??= "held top-up";
  }

  if (goesNegative) {
    addUnits(account, unpaid, { payer: "negative" });
  } else if (rest === "overage" && unpaid > 0 && isSliding(account.rule)) {
    addSlidingOverage(account, unpaid);
  } else if (rest === "debt" && isNew) {
    const room = Math.max(0, 100 * Math.max(1, limit) - listUnits(account, "debt").length);
    const immediate = Number(unpaid > 0 && limit === 0 && getUsed(account) === 0);
    addUnits(account, immediate);
    addUnits(account, Math.min(unpaid - immediate, room), { payer: rest });
  } else {
    addUnits(account, unpaid, { payer: rest });
  }
}

/** Rule 3: credits first pay a negative balance, and become the payer of its oldest units. */
export function addCredits(account: Account, expiries: readonly number[]): void {
  const credits = [...account.credits, ...expiries].filter((until) => until > account.now).sort(byTime);
  account.owed -= credits.splice(0, account.owed).length;
  for (const unit of listUnits(account, "negative").slice(0, credits.length)) {
    Object.assign(unit, { payer: "credits", expiresAt: credits.shift() });
  }
  account.credits = credits;
}

/** Takes back credits without an expiry time. If those are spent or held, other credits pay for their latest units. */
export function takeBack(account: Account, amount: number): void {
  const unspent = Math.min(amount, account.credits.filter((until) => until === Infinity).length);
  account.credits.length -= unspent;

  const spent = listUnits(account, "credits").filter(({ expiresAt }) => expiresAt === Infinity);
  const replaced = spent.reverse().slice(0, amount - unspent);
  for (const unit of replaced) {
    unit.payer = "negative";
  }
  account.owed += amount - unspent - replaced.length;
  addCredits(account, []);
}

/** Rule 8: removes units, and returns each purchase with its own expiry time, or not at all. */
export function undo(account: Account, units: readonly Unit[]): void {
  const listExpiries = (payer: Unit["payer"]): number[] =>
    units.flatMap((unit) =>
      unit.payer === payer && canReturn(account, unit) ? [unit.expiresAt as number] : [],
    );

  removeUnits(account, units);
  account.topUps = [...account.topUps, ...listExpiries("top-up")].sort(byTime);
  addCredits(account, listExpiries("credits"));
}

/** Rule 8: under another window, what is left of a top-up becomes credits. */
export function convertTopUps(account: Account): void {
  if (account.topUps.length > 0 && listJobs(account, "open").length > 0) {
    account.exception ??= "held top-up";
  }
  for (const unit of listUnits(account, "top-up")) {
    unit.expiresAt = 0;
  }
  addCredits(account, account.topUps.splice(0));
}

/** Rule 7: sorts units as a refund takes them. */
export function sortForRefund(account: Account, units: readonly Unit[]): Unit[] {
  const counted = new Set(units.length > 0 ? listCounted(account) : []);
  const getRank = (unit: Unit): number =>
    2 * ["debt", "overage", "credits", "top-up", "plan"].indexOf(isCredit(unit) ? "credits" : unit.payer) +
    Number(!counted.has(unit));
  return units.toReversed().sort((a, b) => getRank(a) - getRank(b) || byTime(b.period.end, a.period.end));
}

/** Rule 3 */
export function rebalance(account: Account): void {
  const { now, period, rule } = account;
  const isInPeriod = (unit: Unit): boolean =>
    unit.isCleared ? period.start <= unit.period.start : contains(period, unit.at);
  const overage = listUnits(account, "overage").filter(
    (unit) => !unit.isFinal && !isSliding(rule) && now < unit.period.end && isInPeriod(unit),
  );
  if (overage.length > 0 && countUsableTopUps(account) > 0 && countHeldQuota(account) > 0) {
    account.exception ??= "held top-up";
  }
  const free = Math.max(0, getUnspentQuota(account) - countHeldQuota(account));
  for (const unit of sortForRefund(account, overage).slice(0, free)) {
    Object.assign(unit, { payer: "plan", isCleared: false }, unit.isCleared && { at: now });
  }

  // Under a limit of 0, a debt waits for the next purchase.
  const debt = listUnits(account, "debt");
  if (debt.length > 0 && getLimit(account) + account.credits.length > 0) {
    removeUnits(account, debt);
    payOrOwe(account, debt.length, "debt", false);
  }
}

/** Rule 5: the quota that a settlement has left free in a period pays in place of the credits that were spent under the same terms. */
export function returnCredits(account: Account, period: Span, job: number): void {
  rebalance(account);
  const spent = listCounted(account, period).filter(
    (unit) => isCredit(unit) && unit.isReturnable && canReturn(account, unit),
  );
  const isCurrent = period === account.period;
  const free = isCurrent
    ? getFreeQuota(account)
    : (spent.at(-1)?.limit ?? 0) - getPlanUsage(account, period) - countHeldQuota(account, period);

  const replaced = spent
    .sort((a, b) => byTime(b.expiresAt ?? Infinity, a.expiresAt ?? Infinity))
    .slice(0, Math.max(0, free));
  if (replaced.some((unit) => (unit.job ?? job) !== job)) {
    account.exception ??= "expired reservation";
  }

  undo(account, replaced);
  if (isCurrent) {
    for (const unit of replaced) {
      payFromQuota(account, 1, { job: unit.job });
    }
  } else {
    account.units.push(...replaced.map((unit): Unit => ({ ...unit, payer: "plan" })));
  }
}

/** Rule 5: the plan's quota that a late settlement has freed pays in place of the top-ups. */
export function returnTopUps(account: Account, job: number): void {
  const spent = listCounted(account).filter(({ payer }) => payer === "top-up");
  const replaced = spent.toReversed().slice(0, getUnspentQuota(account));
  if (spent.some(({ isReturnable }) => !isReturnable) || replaced.some((unit) => (unit.job ?? job) !== job)) {
    account.exception ??= "expired reservation";
  }

  undo(account, replaced);
  account.units.push(...replaced.map((unit): Unit => ({ ...unit, payer: "plan" })));
}

/** Call this when the customer's limit, top-ups or window have changed. */
export function noteNewTerms(account: Account): void {
  for (const job of listUnsettled(account)) {
    job.hasNewTerms = true;
  }
  for (const unit of account.units) {
    unit.isReturnable = false;
  }
}

export const buyCredits = (account: Account, amount: number, expiresAt = Infinity): void =>
  amount > 0 ? addCredits(account, repeat(amount, expiresAt)) : takeBack(account, -amount);
