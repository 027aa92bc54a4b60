/** What an edit of the rule or a new secret does to an account ("Edit a rule" in docs/reference/rules.md), and new billing days. */
import {
  type Account,
  type Choose,
  canReturn,
  createAccount,
  findHolder,
  findPeriod,
  getKind,
  getLimit,
  hasCredits,
  hasPurchases,
  isPurchased,
  isSliding,
  type Job,
  listCounted,
  listUnits,
  type Rule,
  type Unit,
} from "./account.ts";
import { addCredits, convertTopUps, rebalance, removeUnits } from "./payers.ts";
import { isCalendar, type Span } from "./periods.ts";
import { inheritRecords, rearm } from "./warnings.ts";

/** The counter stays, and its usage expires when it would have without the edits. */
function shiftPeriod(account: Account, next: Span): void {
  const { period, moved, units } = account;
  const { start, end } = next;
  const counted = new Set(listCounted(account));
  const amount = counted.size - listUnits(account, "debt").length;
  const isStillMoved = moved !== undefined && (moved.amount > 0 || moved.hasTopUp);
  const { since, until } = isStillMoved ? moved : { since: period.start, until: period.end };
  const hasTopUp =
    until > end && (account.topUps.length > 0 || [...counted].some(({ payer }) => payer === "top-up"));
  account.moved = { amount, hasTopUp, since, until };
  account.period = next;
  account.previous = { start: 0, end: 0 };
  for (const unit of units.filter(({ isHeld }) => !isHeld)) {
    Object.assign(unit, counted.has(unit) ? { at: Math.max(unit.at, start) } : { isCleared: true });
  }

  account.topUps = account.topUps.map(() => Math.max(until, end));
  for (const unit of units.filter((one) => one.period.end === period.end)) {
    unit.period = { start: unit.period.start, end };
    if (unit.payer === "top-up" && canReturn(account, unit)) {
      unit.expiresAt = Math.max(until, end);
    }
  }
}

/** Under another time zone, a billing day keeps its local time until a call states the anchor again. */
function keepLocalTime({ time_zone: from = "UTC" }: Rule, rule: Rule): Rule {
  if (rule.origin === undefined || !isCalendar(rule)) {
    return rule;
  }
  const local = Temporal.Instant.fromEpochMilliseconds(rule.origin)
    .toZonedDateTimeISO(from)
    .toPlainDateTime();
  return { ...rule, origin: local.toZonedDateTime(rule.time_zone ?? "UTC").epochMilliseconds };
}

/**
 * A new anchor waits for a period without usage or top-ups.
 * @param isSet true for a set count, with which it applies at once
 */
export function followAnchor(account: Account, isSet = false): void {
  const { rule, deployed, window, now, period, topUps, units } = account;
  if (!account.hasNextAnchor || !(isSet || listCounted(account).length + topUps.length === 0)) {
    return;
  }

  account.rule = { ...rule, origin: deployed.origin };
  account.hasNextAnchor = false;
  const since = units.some(({ isCleared, isHeld }) => !isCleared && !isHeld) ? period.start : 0;
  const next = findPeriod(account.rule, window, now);
  shiftPeriod(account, { start: Math.max(since, next.start), end: next.end });
  account.moved = undefined;
  account.topUps.fill(account.period.end);
}

export function noteAnchor(account: Account, isStated: boolean): void {
  const { rule, deployed } = account;
  account.hasNextAnchor ||= isStated && rule.origin !== deployed.origin;
  followAnchor(account);
}

/** Under a rule that counts alike, the whole account moves. */
function keepCounter(account: Account, deployed: Rule): void {
  const { rule, now } = account;
  // A window that an edit adds has only the current period's usage, as of its first request.
  const counted = new Set(listCounted(account));
  const first = Math.min(...Array.from(counted, ({ at }) => at));
  for (const unit of deployed.plans && !rule.plans ? account.units.filter(({ isHeld }) => !isHeld) : []) {
    unit.isCleared ||= unit.payer === "plan" && !counted.has(unit);
    unit.at = unit.payer === "plan" && counted.has(unit) ? first : unit.at;
  }

  if (deployed.plans && !rule.plans) {
    account.previous = { start: 0, end: 0 };
  }

  account.rule = isCalendar(rule) ? keepLocalTime(rule, { ...deployed, origin: rule.origin }) : deployed;
  account.hasNextAnchor &&= rule.time_zone === deployed.time_zone;
  const next = findPeriod(account.rule, account.window, now);
  if (next.end !== account.period.end && (rule.time_zone !== deployed.time_zone || !isCalendar(rule))) {
    shiftPeriod(account, next);
    account.editedAt = now;
  }
}

/**
 * Moves what a refund can still undo, and the purchases with all reservations. Under a sliding window, those wait at the earlier
 * address. That keeps its counter.
 */
function handOver(source: Account, target: Account): void {
  const takesPurchases = !isSliding(target.rule) && hasPurchases(source);
  const takesJobs = takesPurchases && hasCredits(source);
  if (takesPurchases) {
    convertTopUps(source);
    target.exception ??= source.exception;
    target.owed += source.owed;
    Object.assign(target.jobs, takesJobs && source.jobs);
    Object.assign(target, { spentBefore: source.spentBefore });
  }

  const leaves = (unit: Unit): boolean =>
    unit.payer === "overage" ||
    (takesPurchases && isPurchased(unit) && unit.job === undefined) ||
    (takesJobs && unit.job !== undefined);
  const leaving = source.units.filter(leaves);
  const copies = listCounted(source).filter(leaves);
  removeUnits(source, leaving);
  for (const unit of copies) {
    const copiedJob = unit.payer === "plan" ? unit.job : undefined;
    source.units.push({ ...unit, payer: "plan", job: undefined, isSet: true, copiedJob });
  }

  const { end } = target.period;
  for (const unit of leaving) {
    const period = { start: unit.period.start, end: Math.min(unit.period.end, end) };
    target.units.push({ ...unit, period, limit: 0, ...(!unit.isHeld && { isCleared: true, isFinal: true }) });
  }
  if (takesPurchases) {
    addCredits(target, source.credits);
    Object.assign(source, { credits: [], owed: 0 }, takesJobs && { jobs: {} });
  }
}

/** An expired reservation that returns to its counter is still on no invoice (rule 7). */
function reuniteJobs(account: Account): void {
  for (const copy of account.units.filter(({ copiedJob }) => copiedJob !== undefined)) {
    const returned = account.units.find(
      ({ job, payer, isCleared }) => job === copy.copiedJob && payer === "plan" && isCleared,
    );
    if (returned !== undefined) {
      removeUnits(account, [returned]);
      Object.assign(copy, { job: returned.job, isSet: false });
    }
    copy.copiedJob = undefined;
  }
}

const findLeft = ({ left }: Account, rule: Rule): Account | undefined =>
  left.findLast((one) => getKind(one.rule) === getKind(rule));

/** Takes the account to the counter of `home`, whose rule counts differently. */
function changeCounter(account: Account, home: Account): void {
  const { deployed, now, plan, override, bannedUntil, keys, usage, sent, lastPurchase, awaitsFall } = account;
  const source: Account = { ...account, deployed: account.rule, left: [] };
  const left = [...account.left.filter((one) => one !== home), source];
  const kept = {
    unbilled: account.unbilled,
    editedAt: now,
    plan,
    override,
    bannedUntil,
    keys,
    usage,
    sent,
    lastPurchase,
    awaitsFall,
  };
  Object.assign(account, home, kept, { deployed, left, requestedAt: undefined, calledAt: now });
  account.records = account.records.filter(({ limit }) => limit > 0);
  const bringsPurchases = hasPurchases(source) && !isSliding(account.rule);

  const ownJobs = new Set(Object.values(account.jobs));
  for (const one of left) {
    handOver(one, account);
  }
  reuniteJobs(account);
  for (const job of Object.values(account.jobs).filter((one) => !ownJobs.has(one))) {
    job.hasNewWindow = true;
  }

  if (bringsPurchases) {
    rearm(account);
  }

  // The periods of the warnings end now.
  account.records.push(...source.records.map((one) => ({ ...one, end: one.limit > 0 ? now : one.end })));
  rebalance(account);
  if (getLimit(account) !== getLimit(home)) {
    inheritRecords(account);
  }
}

/**
 * The first call after a deployment takes the account to the new rule. If that counts differently, the counter starts from 0. After an
 * undone edit, the earlier one may return.
 */
export function move(account: Account, statesAnchor: boolean, choose: Choose): void {
  const { rule, deployed, now } = account;
  account.isBehind = false;

  if (getKind(rule) !== getKind(deployed)) {
    const earlier = findLeft(account, deployed);
    const takesAnchor = !statesAnchor && isCalendar(rule) && isCalendar(deployed);
    const arrived = takesAnchor ? keepLocalTime(rule, { ...deployed, origin: rule.origin }) : deployed;
    changeCounter(account, earlier !== undefined && choose() ? earlier : createAccount(arrived, now));
  }
  keepCounter(account, deployed);
}

/** A reservation is settled under the rule that has granted it, with the plan that the customer had there. */
export function returnToGrant(account: Account, id: number, choose: Choose): void {
  const holder = findHolder(account, id) as Account;
  const { rule } = holder.jobs[id] as Job;
  const isHome = getKind(rule) === getKind(account.rule);
  // An erasure may leave an empty account at the earlier address.
  const findEarlier = () =>
    findLeft(account, rule) ?? (choose() ? createAccount(rule, account.now) : undefined);
  const home = holder !== account ? holder : isHome ? undefined : findEarlier();
  if (home !== undefined) {
    account.plan = account.plan.isFromCode ? account.plan : home.plan;
    changeCounter(account, home);
  }
  if (getKind(rule) === getKind(account.rule)) {
    keepCounter(account, { ...rule, ...(account.rule.plans && { plans: account.rule.plans }) });
  }
}
