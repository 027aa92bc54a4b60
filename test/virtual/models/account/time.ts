/** What happens without a call: periods, holds and overrides end. Also changes of the plan (rule 10) and edits of the rule. */
import { isDeepStrictEqual } from "node:util";
import {
  type Account,
  type Choose,
  canReturn,
  DEFAULT_PLAN,
  findPeriod,
  getKind,
  getLimit,
  isSliding,
  listCounted,
  listJobs,
  listUnits,
  type Rule,
  repeat,
} from "./account.ts";
import { addUnits, convertTopUps, rebalance, removeUnits } from "./payers.ts";
import { isCalendar, LENGTHS_MS } from "./periods.ts";
import { DAY } from "./program.ts";
import { cancel, endHold, holdsNoPurchase } from "./reservations.ts";
import { inheritRecords, mayWarn, renewRecords } from "./warnings.ts";

const sumMoved = ({ moved }: Account): number => moved.reduce((sum, { amount }) => sum + amount, 0);

/** Enters the window of the plan, or the rule's own under an override above 0. */
function enterWindow(account: Account): void {
  const { rule, plan, override, now } = account;
  account.window = (override?.limit ? undefined : plan.window) ?? rule.window;
  account.period = findPeriod(rule, account.window, now);
  account.previous = findPeriod(rule, account.window, account.period.start - 1);
  for (const job of [...listJobs(account, "open"), ...listJobs(account, "expired")]) {
    job.hasNewWindow = true;
  }
}

/** Rule 10: changes the plan or the override. Under another window, only the plan's units and a debt still count. */
export function changeLimit(account: Account, change: Partial<Pick<Account, "plan" | "override">>): void {
  const [limit, window] = [getLimit(account), account.window];
  // A limit from code does not outlast an override.
  if ("override" in change && account.override !== undefined && account.plan.isFromCode) {
    account.plan = DEFAULT_PLAN;
  }
  const { plan, override, rule } = Object.assign(account, change);

  if (window !== ((override?.limit ? undefined : plan.window) ?? rule.window)) {
    for (const unit of account.units.filter(
      ({ payer, isHeld }) => payer !== "plan" && payer !== "debt" && !isHeld,
    )) {
      unit.isCleared = true;
    }
    convertTopUps(account);
    enterWindow(account);
  }
  rebalance(account);
  if (limit !== getLimit(account) || window !== account.window) {
    inheritRecords(account);
  }
}

/** Rule 3: a period begins by paying a debt up to the limit, or all of it under a limit of 0. */
function startPeriod(account: Account): void {
  const { rule, window, now, period } = account;
  account.previous = period;
  account.period = { start: now, end: findPeriod(rule, window, now).end };
  addUnits(account, sumMoved(account), { isSet: true });
  for (const unit of listUnits(account, "top-up")) {
    unit.expiresAt = 0;
  }

  if (getLimit(account) === 0) {
    const debt = listUnits(account, "debt");
    removeUnits(account, debt);
    addUnits(account, debt.length);
  }
}

/** The usage from before a shift stops counting, the plan's first. */
function dropMoved(account: Account): void {
  const ended = account.moved.filter(({ until }) => until <= account.now);
  account.moved = account.moved.filter(({ until }) => until > account.now);

  const counted = listCounted(account).filter(({ payer }) => payer !== "debt");
  counted.sort((a, b) => Number(b.payer === "plan") - Number(a.payer === "plan"));
  for (const unit of counted.slice(0, sumMoved({ ...account, moved: ended }))) {
    unit.isCleared = true;
  }
}

function findNextEvent(account: Account): number {
  const { period, override, moved, rule, window, now } = account;
  const slides = isSliding(rule) ? listCounted(account).map(({ at }) => at + LENGTHS_MS[window]) : [];
  const times = [
    ...[period.end, override?.until ?? Infinity, ...new Set(slides)],
    ...[...listJobs(account, "open"), ...moved].map(({ until }) => until),
  ];
  return Math.min(...times.filter((time) => time > now));
}

function setClock(account: Account, now: number): void {
  account.now = now;
  account.credits = account.credits.filter((until) => until > now);
  account.topUps = account.topUps.filter((until) => until > now);
}

export function advance(account: Account, until: number, choose: Choose): void {
  for (let now = findNextEvent(account); now <= until; now = findNextEvent(account)) {
    setClock(account, now);
    dropMoved(account);
    if (account.period.end <= now) {
      startPeriod(account);
    }
    if (account.override !== undefined && account.override.until <= now) {
      changeLimit(account, { override: undefined });
    }
    const expired = listJobs(account, "open").filter((job) => job.until <= now);
    for (const job of expired) {
      endHold(account, job);
    }
    rebalance(account);
    if (!isSliding(account.rule)) {
      renewRecords(account);
    }
    if (expired.length > 0) {
      mayWarn(account, choose);
    }
  }
  setClock(account, until);
}

/** The counter stays, and its usage expires when it would have. */
function shiftPeriod(account: Account, end: number): void {
  const { period } = account;
  const amount = listCounted(account).length - listUnits(account, "debt").length - sumMoved(account);
  account.moved.push({ amount: Math.max(0, amount), until: period.end });
  account.period = { start: period.start, end };

  account.topUps = account.topUps.map((until) => Math.max(until, end));
  for (const unit of account.units.filter((one) => one.period.end === period.end)) {
    unit.period = { start: unit.period.start, end };
    if (unit.payer === "top-up" && canReturn(account, unit)) {
      unit.expiresAt = Math.max(unit.expiresAt as number, end);
    }
  }
}

/** Takes everything out of the counter, and remembers it in case the edit is undone. */
function leaveCounter(account: Account): void {
  const { rule, window, period, records } = account;
  const debt = listUnits(account, "debt");
  const paid = listCounted(account).filter(({ payer }) => payer !== "debt");
  const nextEnd = period.end === Infinity ? Infinity : findPeriod(rule, window, period.end).end;
  const ends = [
    ...paid.map(({ at }) => (isSliding(rule) ? at + LENGTHS_MS[window] : period.end)),
    ...repeat(debt.length, nextEnd),
  ];
  account.left.push({ kind: getKind(rule), ends, records });

  removeUnits(account, debt);
  Object.assign(account, { moved: [], setCount: undefined });
  account.records = records.filter(({ limit }) => limit === 0);
  for (const unit of account.units.filter(({ isHeld }) => !isHeld)) {
    Object.assign(unit, { isCleared: true, isFinal: true });
  }
}

/** After an undone edit, the earlier counter may return. */
function findCounterAgain(account: Account, choose: Choose): void {
  const { rule, window, period, now } = account;
  const left = account.left.findLast(({ kind }) => kind === getKind(rule));
  if (left === undefined || !choose()) {
    return;
  }

  account.records = left.records;
  for (const [until, { length }] of Map.groupBy(left.ends, (end) => end)) {
    if (until > now) {
      addUnits(account, length, { isSet: true, ...(isSliding(rule) && { at: until - LENGTHS_MS[window] }) });
      account.moved.push(...(isSliding(rule) || until === period.end ? [] : [{ amount: length, until }]));
    }
  }
}

/** Under another time zone, a billing day keeps its local time until the period ends. That can add one short period. */
function keepLocalTime({ time_zone: from = "UTC" }: Rule, rule: Rule): Rule {
  if (rule.origin === undefined || !isCalendar(rule)) {
    return rule;
  }
  const local = Temporal.Instant.fromEpochMilliseconds(rule.origin)
    .toZonedDateTimeISO(from)
    .toPlainDateTime();
  return { ...rule, origin: local.toZonedDateTime(rule.time_zone ?? "UTC").epochMilliseconds };
}

/** An anchor that differs from the billing day, as after an edit of the time zone, applies at once with `setCount`. */
export function followAnchor(account: Account): void {
  const { end } = findPeriod(account.rule, account.window, account.now);
  if (end !== account.period.end) {
    shiftPeriod(account, end);
    account.topUps.fill(end);
  }
}

/** The first call after a deployment takes the account to the new rule. */
export function move(account: Account, choose: Choose): void {
  const { rule, deployed, now } = account;
  if (isDeepStrictEqual(rule, deployed)) {
    return;
  }
  if (getKind(rule) === getKind(deployed)) {
    // A window that an edit adds has only the current period's usage, as of its first request.
    const counted = new Set(listCounted(account));
    const first = Math.min(...Array.from(counted, ({ at }) => at));
    for (const unit of deployed.plans && !rule.plans ? account.units.filter(({ isHeld }) => !isHeld) : []) {
      unit.isCleared ||= unit.payer === "plan" && !counted.has(unit);
      unit.at = unit.payer === "plan" && counted.has(unit) ? first : unit.at;
    }
    account.rule = deployed;
    const { end } = findPeriod(keepLocalTime(rule, deployed), account.window, now);
    if (end !== account.period.end && (rule.time_zone !== deployed.time_zone || !isCalendar(rule))) {
      shiftPeriod(account, end);
    }
    return;
  }

  // A reservation moves with its credits. Any other may stay with the old counter.
  for (const job of [...listJobs(account, "open"), ...listJobs(account, "expired")]) {
    if (holdsNoPurchase(account, job) && now < job.at + DAY && choose()) {
      cancel(account, job);
    }
    job.mayHaveStayed = holdsNoPurchase(account, job);
  }
  leaveCounter(account);
  Object.assign(account, { rule: deployed, requestedAt: undefined });
  enterWindow(account);
  const { end } = isSliding(deployed) ? { end: Infinity } : account.period;
  for (const unit of account.units.filter(({ period }) => period.end > end)) {
    unit.period = { start: unit.period.start, end };
  }

  // A top-up waits under a sliding window, and may then find its own window again.
  const mayStay = isSliding(rule) && account.topUps.includes(end);
  if (!isSliding(deployed) && !(mayStay && choose())) {
    convertTopUps(account);
  }
  findCounterAgain(account, choose);
  rebalance(account);
}
