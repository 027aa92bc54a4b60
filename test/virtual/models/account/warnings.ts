/** When `warn_at` and `warn_remaining` send a warning. A level is sent when the customer is at it, unless a record covers it. */
import {
  type Account,
  type Choose,
  canReturn,
  countUsableTopUps,
  getBalance,
  getLimit,
  getUsed,
  hasCredits,
  hasPurchases,
  isCredit,
  isCurrent,
  isPurchased,
  isSliding,
  isSuspended,
  type Level,
  listCounted,
  listUnits,
  type Unit,
  type WarningRecord,
} from "./account.ts";
import { LENGTHS_MS } from "./periods.ts";
import { DAY, REMAINING_LEVELS, RULE } from "./program.ts";

const LEVELS: readonly Level[] = [
  ...RULE.warn_at.map((level): Level => ({ kind: "warn_at", level })),
  ...REMAINING_LEVELS.map((level): Level => ({ kind: "warn_remaining", level })),
];

interface Figures {
  readonly used: number;
  readonly limit: number;
  readonly remaining: number;
}

/** Returns how many of the reserved units of this kind would return. */
const countHeld = (account: Account, isWanted: (unit: Unit) => boolean): number =>
  account.units.filter((unit) => unit.isHeld && isWanted(unit) && canReturn(account, unit)).length;

export const countSpentCredits = ({ units }: Account): number =>
  units.filter((unit) => !unit.isHeld && isCredit(unit)).length;

/** Returns the figures of a warning. Reserved quota counts as left. */
function measure(account: Account): Figures {
  const quota = getLimit(account);
  const credits = Math.max(0, getBalance(account) + countHeld(account, isCredit));
  if (quota === 0) {
    const used = hasCredits(account) ? Math.max(0, countSpentCredits(account) - account.spentBefore) : 0;
    return {
      used,
      limit: used + getBalance(account) + countHeld(account, isCredit),
      remaining: credits,
    };
  }

  const counted = listCounted(account);
  const spent = counted.filter(isPurchased).length;
  const heldTopUps = countHeld(account, ({ payer }) => payer === "top-up");
  const unspent = credits + countUsableTopUps(account) + heldTopUps;
  // Rule 1: usage above the limit takes nothing from a purchase.
  const own = counted.length - spent - listUnits(account, "debt").length;
  const limit = (unspent > 0 ? Math.max(quota, own) : quota) + spent + unspent;
  return { used: counted.length, limit, remaining: Math.max(0, limit - counted.length) };
}

const isAt = ({ kind, level }: Level, { used, limit, remaining }: Figures): boolean =>
  kind === "warn_at" ? limit > 0 && used / limit >= level : remaining <= level;

const isSame = (a: Level, b: Level): boolean => a.kind === b.kind && a.level === b.level;

/** A record runs until the first call after its period. */
const listRunning = ({ records }: Account, level: Level): WarningRecord[] =>
  records.filter((record) => isSame(record, level));

/** Under a limit of 0, each level of `warn_at` is sent once for a purchase, whatever other plans have sent. */
const isPerPurchase = ({ kind }: Level, limit: number): boolean => kind === "warn_at" && limit === 0;

const isCovered = (account: Account, level: Level): boolean =>
  isPerPurchase(level, getLimit(account))
    ? listRunning(account, level).some(({ limit }) => limit === 0)
    : listRunning(account, level).some(
        ({ window, limit }) => (window === account.window || limit === 0) && limit >= getLimit(account),
      );

/** A customer without purchases gets no level of `warn_remaining` that is at or above its whole quota. */
const isMeant = (account: Account, { kind, level }: Level): boolean =>
  kind === "warn_at" ||
  hasPurchases(account) ||
  account.lastPurchase > 0 ||
  level < Math.max(account.plan.limit, getLimit(account));

/** A record ends with its period, except under a limit of 0. */
function record(account: Account, { kind, level }: Level): void {
  const { now, rule, window, period } = account;
  const limit = getLimit(account);
  const end = isSliding(rule) ? now + LENGTHS_MS[window] : period.end;
  if (isMeant(account, { kind, level }) && !isCovered(account, { kind, level })) {
    account.records.push({ kind, level, limit, window, end: limit === 0 ? Infinity : end });
  }
}

/** A new period or a higher plan must not hide the fall that follows. */
function noteRise(account: Account): void {
  if (account.awaitsFall !== undefined) {
    account.awaitsFall = Math.max(account.awaitsFall, measure(account).remaining);
  }
}

/** The levels that a purchase has rearmed wait for the remaining quota to fall. */
const waits = ({ awaitsFall }: Account, { kind }: Level): boolean =>
  kind === "warn_remaining" && awaitsFall !== undefined;

/** A customer who is already at a level when a plan begins inherits any running record of it. */
export function inheritRecords(account: Account): void {
  noteRise(account);
  const figures = measure(account);
  const sent = LEVELS.filter(
    (one) =>
      !isPerPurchase(one, getLimit(account)) &&
      listRunning(account, one).some(({ limit, end }) => !isPerPurchase(one, limit) && end > account.now),
  );
  for (const level of sent.filter((one) => isAt(one, figures) && !waits(account, one))) {
    record(account, level);
  }
}

/** A new period rearms a level of `warn_remaining` only if it puts the customer above it, under the plan of its first call. */
export function renewRecords(account: Account): void {
  noteRise(account);
  const ended = account.records.filter(({ end }) => end <= account.now);
  account.records = account.records.filter(({ end }) => end > account.now);
  for (const level of ended.filter((one) => one.kind === "warn_remaining" && isAt(one, measure(account)))) {
    record(account, level);
  }
}

/** A purchase, an override, a reset or a set count rearms the levels that the customer is now clear of. */
export function rearm(account: Account): void {
  // Under a limit of 0, the records of other plans are judged by the period's usage, as a result shows it.
  const { remaining, ...own } = measure(account);
  const used = listCounted(account).length;
  const figures = {
    remaining,
    ...(getLimit(account) > 0 ? own : { used, limit: remaining && used + remaining }),
  };
  account.records = account.records.filter((one) => isPerPurchase(one, one.limit) || isAt(one, figures));
}

/** A set count sends nothing. */
export function recordSilently(account: Account): void {
  const figures = measure(account);
  account.awaitsFall = account.awaitsFall === undefined ? undefined : figures.remaining;
  for (const level of LEVELS.filter(
    (one) => isAt(one, figures) && !waits(account, one) && !isPerPurchase(one, getLimit(account)),
  )) {
    record(account, level);
  }
}

/** A usable purchase rearms all levels of `warn_remaining`, which then wait for the remaining quota to fall. */
export function notePurchase(account: Account, amount: number, isCredits: boolean): void {
  if (isCredits) {
    account.records = account.records.filter((one) => !isPerPurchase(one, one.limit));
  }
  const kept = account.records.filter(({ kind, limit }) => !isCredits && kind !== "warn_at" && limit === 0);
  if (isCredits || getLimit(account) > 0) {
    rearm(account);
    account.records = [...account.records.filter(({ kind }) => kind === "warn_at"), ...kept];
    Object.assign(account, { lastPurchase: amount, awaitsFall: measure(account).remaining });
  }
}

/** Call this before each call. An idle counter may have been deleted, but not within 90 days of an unnoticed expiry. */
export function mayForgetPurchase(account: Account, choose: Choose): void {
  const { now, calledAt, expiredAt, lastPurchase, lastCost, records, window } = account;
  const isIdle =
    now > account.allowedAt + 3 * LENGTHS_MS[window] && !hasPurchases(account) && getUsed(account) === 0;
  const awaitsNotice = expiredAt > calledAt && now < expiredAt + 90 * DAY;
  const hasKeys = Object.entries(account.keys).some(
    ([key, until]) => /^(topUp|buy)/.test(key) && until > now,
  );
  if (isIdle && !awaitsNotice && !hasKeys && lastPurchase + lastCost + records.length > 0 && choose()) {
    Object.assign(account, { lastPurchase: 0, awaitsFall: undefined, lastCost: 0, records: [] });
  }
  account.calledAt = now;
}

function isReachedByRejection(
  account: Account,
  { kind, level }: Level,
  cost: number,
  figures: Figures,
): boolean {
  const { limit, remaining } = figures;
  if (cost <= remaining || isSuspended(account)) {
    return false;
  }
  return kind === "warn_at"
    ? level === 1 &&
        limit > 0 &&
        (cost <= limit || hasCredits(account)) &&
        (remaining < limit / 10 || remaining < account.lastCost)
    : level === Math.max(...REMAINING_LEVELS) && cost <= account.lastPurchase;
}

/** Returns the levels that are due. */
function listDue(account: Account, rejected = 0): Level[] {
  const figures = measure(account);
  const isWaiting = rejected <= figures.remaining && figures.remaining >= (account.awaitsFall ?? Infinity);

  const { setCount } = account;
  const isPassedBySetCount = (level: Level): boolean =>
    setCount !== undefined &&
    getLimit(account) > 0 &&
    isCurrent(account, setCount.at) &&
    isAt(level, { ...figures, used: setCount.amount });

  return LEVELS.filter(
    (level) =>
      (level.kind === "warn_at" ? !isPassedBySetCount(level) : !isWaiting && isMeant(account, level)) &&
      (isAt(level, figures) || isReachedByRejection(account, level, rejected, figures)) &&
      !isCovered(account, level),
  );
}

/** @param rejected the cost of a request that was just rejected */
export function warn(account: Account, rejected = 0): void {
  account.spentBefore = Math.min(account.spentBefore, countSpentCredits(account));
  const figures = measure(account);
  for (const level of listDue(account, rejected)) {
    account.sent.push({ ...level, ...figures });
    record(account, level);
  }

  const stillWaits = rejected <= figures.remaining && figures.remaining >= (account.awaitsFall ?? Number.NaN);
  account.awaitsFall = stillWaits ? figures.remaining : undefined;
}

/** The manual does not say whether a due warning is sent at a moment that counts nothing, or waits for the next request. */
export function mayWarn(account: Account, choose: Choose): void {
  if (listDue(account).length === 0 || choose()) {
    warn(account);
  }
}
