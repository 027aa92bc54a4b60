import {
  type Account,
  type Choose,
  DEFAULT_PLAN,
  findPeriod,
  getLimit,
  hasPlanUsageOnTop,
  isSliding,
  listCounted,
  listJobs,
  listUnits,
  listUnsettled,
} from "./account.ts";
import { followAnchor } from "./edits.ts";
import { addUnits, convertTopUps, noteNewTerms, rebalance, removeUnits } from "./payers.ts";
import { LENGTHS_MS } from "./periods.ts";
import { endHold } from "./reservations.ts";
import { inheritRecords, mayWarn, renewRecords } from "./warnings.ts";

/** Enters the window of the plan, or the rule's own under an override above 0. */
function enterWindow(account: Account): void {
  const { rule, plan, override, now } = account;
  account.window = (override?.limit ? undefined : plan.window) ?? rule.window;
  account.period = findPeriod(rule, account.window, now);
  account.previous = findPeriod(rule, account.window, account.period.start - 1);
  for (const job of listUnsettled(account)) {
    job.hasNewWindow = true;
  }
}

/** Rule 10: changes the plan or the override. Under another window, only the plan's units and a debt still count. */
export function changeLimit(
  account: Account,
  change: Partial<Pick<Account, "plan" | "override">>,
  isCall = false,
): void {
  const [limit, window] = [getLimit(account), account.window];
  // A limit from code does not outlast an override.
  if ("override" in change && account.plan.isFromCode) {
    account.plan = change.override ? DEFAULT_PLAN : { ...account.plan, isReplaced: true };
  }
  const { plan, override, rule } = Object.assign(account, change);

  if (window !== ((override?.limit ? undefined : plan.window) ?? rule.window)) {
    if (hasPlanUsageOnTop(account)) {
      account.exception ??= "windows";
    }
    for (const unit of account.units.filter(
      ({ payer, isHeld }) => payer !== "plan" && payer !== "debt" && !isHeld,
    )) {
      Object.assign(unit, { isCleared: true, hasLeft: true });
    }
    convertTopUps(account);
    enterWindow(account);
  }
  rebalance(account);
  if (isCall) {
    renewRecords(account);
  }
  if (limit !== getLimit(account) || window !== account.window) {
    noteNewTerms(account);
    if (!account.awaitsCall) {
      inheritRecords(account);
    }
  }
}

/** Rule 3: a period begins by paying a debt up to the limit, and under a limit of 0 up to the earlier limit or all of it. */
function startPeriod(account: Account, choose: Choose): void {
  const { rule, window, now, period } = account;
  if (hasPlanUsageOnTop({ ...account, now: now - 1 })) {
    account.exception ??= "windows";
  }
  account.previous = period;
  account.period = { start: now, end: findPeriod(rule, window, now).end };

  // Moved usage does not keep a new anchor waiting.
  const { moved, topUps } = account;
  if (moved !== undefined && listCounted(account).length === 0) {
    followAnchor(account, true);
    Object.assign(account, { moved, topUps });
  }
  addUnits(account, account.moved?.amount ?? 0, { isSet: true });
  for (const unit of listUnits(account, "top-up")) {
    unit.expiresAt = 0;
  }

  if (getLimit(account) === 0) {
    const all = listUnits(account, "debt");
    const debt = all.length > 1 && choose() ? all : all.slice(0, Math.max(1, all[0]?.limit ?? 0));
    removeUnits(account, debt);
    addUnits(account, debt.length);
  }
}

/** Call this before each call. The limit that follows an override may inherit its warnings only then. */
export function catchUp(account: Account): void {
  if (account.awaitsCall) {
    account.awaitsCall = false;
    inheritRecords(account);
  }
}

/** The usage from before a shift stops counting, the plan's first. */
function dropMoved(account: Account): void {
  const { moved, now } = account;
  if (moved === undefined || moved.until > now) {
    return;
  }
  account.moved = undefined;

  const counted = listCounted(account).filter(({ payer }) => payer !== "debt");
  counted.sort((a, b) => Number(b.payer === "plan") - Number(a.payer === "plan"));
  for (const unit of counted.slice(0, moved.amount)) {
    unit.isCleared = true;
  }
  if (moved.amount > 0 && (counted.some(({ payer }) => payer !== "plan") || account.topUps.length > 0)) {
    account.exception ??= "edit";
  }
}

function findNextEvent(account: Account): number {
  const { period, override, moved, rule, window, now } = account;
  const slides = isSliding(rule) ? listCounted(account).map(({ at }) => at + LENGTHS_MS[window]) : [];
  const times = [
    ...[period.end, override?.until ?? Infinity, moved?.until ?? Infinity, ...new Set(slides)],
    ...listJobs(account, "open").map(({ until }) => until),
  ];
  return Math.min(...times.filter((time) => time > now));
}

function setClock(account: Account, now: number): void {
  account.now = now;
  account.expiredAt = account.credits.findLast((until) => until <= now) ?? account.expiredAt;
  account.credits = account.credits.filter((until) => until > now);
  if (account.topUps.some((until) => until <= now) && listJobs(account, "open").length > 0) {
    account.exception ??= "held top-up";
  }
  account.topUps = account.topUps.filter((until) => until > now);
}

export function advance(account: Account, until: number, choose: Choose): void {
  for (let now = findNextEvent(account); now <= until; now = findNextEvent(account)) {
    setClock(account, now);
    if (account.period.end <= now) {
      startPeriod(account, choose);
    }
    dropMoved(account);
    if (account.override !== undefined && account.override.until <= now) {
      account.awaitsCall = account.records.length > 0 && !choose();
      changeLimit(account, { override: undefined });
    }
    const expired = listJobs(account, "open").filter((job) => job.until <= now);
    for (const job of expired) {
      endHold(account, job);
    }
    rebalance(account);
    if (expired.length > 0) {
      mayWarn(account, choose);
    }
  }
  setClock(account, until);
}
