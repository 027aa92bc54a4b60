/** One customer's account as a list of units, and the figures that follow from it. Rule numbers are those of "Who pays". */
import { getWindow, LENGTHS_MS, type Span } from "./periods.ts";
import { DAY, RULE, type Shape, type Window } from "./program.ts";

export type Payer = "plan" | "top-up" | "credits" | "negative" | "overage" | "debt";

/** The cases of "Where the rules are not exact". */
export type Exception = "new terms" | "held top-up" | "expired reservation" | "windows" | "edit";

/** One unit of a cost. */
export interface Unit {
  payer: Payer;
  /** The time that decides in which windows it counts. */
  at: number;
  /** The period and the plan's quota under which it was paid. */
  period: Span;
  limit: number;
  /** True until the customer's terms change (rule 5). */
  isReturnable: boolean;
  /** When the purchase that has paid it expires. */
  expiresAt?: number;
  /** Its reservation, until that is settled. */
  job?: number | undefined;
  isHeld?: boolean;
  /** True once a reset, an edit or a change of window has taken it out of the counter. */
  isCleared?: boolean;
  /** True if the window has changed since a purchase has paid it, or since it became overage. */
  hasLeft?: boolean;
  /** True if it is from before a reset. */
  isReset?: boolean;
  /** True for overage that no quota pays any more. */
  isFinal?: boolean;
  /** True for a unit that is on no invoice: that of a set count, or the copy of one that an edit has carried over. */
  isSet?: boolean;
  /** For such a copy, the reservation of its original. */
  copiedJob?: number | undefined;
  /** True if it counts only under "forever" (rule 9). */
  isKept?: boolean;
}

export interface Job {
  readonly id: number;
  readonly key: string | undefined;
  readonly at: number;
  readonly until: number;
  /** The rule under which it was granted. */
  readonly rule: Rule;
  state: "open" | "expired" | "cancelled" | "settled";
  hasNewWindow?: boolean;
  /** True if the customer's limit, top-ups or window have changed since the grant. */
  hasNewTerms?: boolean;
  /** True if a refund, a reset or a set count has lowered the counter since it expired. */
  isOvertaken?: boolean;
}

export interface Plan {
  readonly limit: number;
  /** Its own window, if it has one. */
  readonly window: Window | undefined;
  readonly isFromCode?: boolean;
  /** True for a limit from code that was passed during an override, which has ended since. */
  readonly isReplaced?: boolean;
}

export const DEFAULT_PLAN: Plan = { limit: RULE.limit, window: undefined };

/** A rule's shape, with the customer's anchor or the end of any window that is aligned by the key. */
export interface Rule extends Shape {
  readonly origin: number | undefined;
}

export interface Level {
  readonly kind: "warn_at" | "warn_remaining";
  readonly level: number;
}

/** Says that a level has been sent under this limit and window. */
export interface WarningRecord extends Level {
  readonly limit: number;
  readonly window: Window;
  end: number;
}

/** Plain data, so that it can be copied. */
export interface Account {
  now: number;
  /** The rule at the customer's last call, and the one that is deployed. */
  rule: Rule;
  deployed: Rule;
  /** When an edit has last changed the customer's periods. */
  editedAt?: number;
  /** True from the end of an override until the next call. */
  awaitsCall?: boolean;
  /** True if there has been a deployment since that call. */
  isBehind?: boolean;
  /** True if a call has stated an anchor that is not in force yet. */
  hasNextAnchor: boolean;
  window: Window;
  period: Span;
  previous: Span;
  plan: Plan;
  /** The time of the latest request, if that has stated `plan`. */
  requestedAt: number | undefined;
  override: { readonly limit: number; readonly windowMs: number; readonly until: number } | undefined;
  bannedUntil: number;

  /** In the order of payment. A refund removes its units. */
  units: Unit[];
  /** The expiry time of each unspent unit, earliest first. */
  topUps: number[];
  credits: number[];
  /** The purchased units of expired reservations that refunds have undone. They lower `prepaid`, which never included them. */
  unbilled: number;
  /** Set once the manual no longer says exactly who has paid. */
  exception?: Exception | undefined;
  /** Credits that were taken back, and that no unit stands for. */
  owed: number;
  /** By the id of each step that has returned the receipt. */
  jobs: Record<number, Job>;
  /** Until when each idempotency key is certainly remembered. */
  keys: Record<string, number>;

  /** The usage from before an edit has shifted the period, and the period in which it counts. */
  moved: { amount: number; hasTopUp: boolean; since: number; until: number } | undefined;
  /** What edits have left at earlier addresses. Those accounts share `keys`, `usage` and `sent` with this one. */
  left: Account[];
  /** Each allowed cost, and each refund as a negative cost at the time of its charge. */
  usage: { readonly at: number; readonly cost: number }[];

  records: WarningRecord[];
  /** The warnings since the last step began. */
  sent: (Level & { readonly used: number; readonly limit: number; readonly remaining: number })[];
  /** The last set count, until its period ends. */
  setCount: { readonly amount: number; readonly at: number } | undefined;
  /** The time of the latest call, of the latest reset or set count, and at which unspent credits have last expired. */
  calledAt: number;
  resetAt: number;
  expiredAt: number;
  /** The invoice at the latest call. What time has changed since may not be recorded yet. */
  invoice?: Record<string, number>;
  /** The cost and the time of the latest allowed request. */
  lastCost: number;
  allowedAt: number;
  lastPurchase: number;
  /** The units that credits had paid by the last purchase of credits. */
  spentBefore: number;
  /** What has remained since the last purchase, until that falls. */
  awaitsFall: number | undefined;
}

/** Is called where the manual allows two outcomes. The step is then tried with both answers. */
export type Choose = () => boolean;

export const repeat = <Value>(count: number, value: Value): Value[] => Array<Value>(count).fill(value);
export const contains = ({ start, end }: Span, at: number): boolean => start <= at && at < end;
export const isSliding = ({ algorithm }: Shape): boolean => algorithm === "sliding-window";
export const isCredit = ({ payer }: Unit): boolean => payer === "credits" || payer === "negative";
export const isPurchased = (unit: Unit): boolean => isCredit(unit) || unit.payer === "top-up";

/** Rules of one kind count alike. */
export const getKind = ({ algorithm, window }: Shape): string => `${algorithm} ${window}`;

/** A sliding window has one period without an end. */
export const findPeriod = (rule: Rule, window: Window, at: number): Span =>
  isSliding(rule) ? { start: 0, end: Infinity } : getWindow({ ...rule, window }, rule.origin, at);

export function createAccount(rule: Rule, now: number): Account {
  const period = findPeriod(rule, rule.window, now);
  return {
    ...{ now, rule, deployed: rule, window: rule.window, period, previous: { start: 0, end: 0 } },
    ...{ hasNextAnchor: false, plan: DEFAULT_PLAN, requestedAt: undefined },
    ...{ override: undefined, bannedUntil: 0 },
    ...{
      units: [],
      topUps: [],
      credits: [],
      owed: 0,
      unbilled: 0,
      jobs: {},
      keys: {},
      moved: undefined,
      left: [],
      usage: [],
    },
    ...{
      records: [],
      sent: [],
      setCount: undefined,
      calledAt: now,
      resetAt: 0,
      expiredAt: 0,
      lastCost: 0,
      allowedAt: 0,
      lastPurchase: 0,
      spentBefore: 0,
      awaitsFall: undefined,
    },
  };
}

/** Returns the plan's quota. An override keeps its rate under another window, and one of 0 only rejects requests. */
export function getLimit({ override, plan, rule }: Account): number {
  return override?.limit
    ? Math.ceil((override.limit * LENGTHS_MS[rule.window]) / override.windowMs)
    : plan.limit;
}

export const isSuspended = ({ bannedUntil, now, override }: Account): boolean =>
  bannedUntil > now || override?.limit === 0;

export const listJobs = ({ jobs }: Account, state: Job["state"]): Job[] =>
  [...new Set(Object.values(jobs))].filter((job) => job.state === state);

export const listUnsettled = (account: Account): Job[] => [
  ...listJobs(account, "open"),
  ...listJobs(account, "expired"),
];

/** Returns the account that has the reservation of a step, which may be one that an edit has left. */
export const findHolder = (account: Account, id: number): Account | undefined =>
  [account, ...account.left].find(({ jobs }) => id in jobs);

export const listUnits = ({ units }: Account, payer: Payer): Unit[] =>
  units.filter((unit) => unit.payer === payer);

export const getBalance = (account: Account): number =>
  account.credits.length - account.owed - listUnits(account, "negative").length;

/** Returns true if a time is in the current period, or still in a sliding window. */
export const isCurrent = ({ rule, window, period, moved, now }: Account, at: number): boolean =>
  isSliding(rule)
    ? now < at + LENGTHS_MS[window]
    : contains(period, at) || at >= (moved?.amount ? moved.since : Infinity);

/** Rule 7: a refund reaches back 90 days. */
export const isRefundable = ({ now }: Account, { period }: Unit): boolean => now < period.end + 90 * DAY;

/** Rule 8 */
export const canReturn = ({ now }: Account, { payer, expiresAt = 0 }: Unit): boolean =>
  payer === "negative" || expiresAt > now;

/** Rule 2 */
export function hasCredits(account: Account): boolean {
  const isRecent = (unit: Unit) => isCredit(unit) && isRefundable(account, unit);
  return getBalance(account) !== 0 || account.units.some(isRecent);
}

export const hasPurchases = (account: Account): boolean => hasCredits(account) || account.topUps.length > 0;

/** Rule 10: returns the units in a period's counter, without those that open reservations hold. */
export function listCounted(
  { units, rule, window, now, period: current }: Account,
  period = current,
): Unit[] {
  const isInPeriod = ({ at, payer }: Unit): boolean =>
    isSliding(rule)
      ? now < at + LENGTHS_MS[window]
      : contains(period, at) || (payer === "debt" && period === current);
  return units.filter(
    (unit) => !unit.isHeld && !unit.isCleared && (window === "forever" || !unit.isKept) && isInPeriod(unit),
  );
}

/** True if plans have different windows, and the plan has paid on a later day than a purchase or overage of this period. */
export function hasPlanUsageOnTop(account: Account): boolean {
  const { rule } = account;
  const counted = rule.plans ? listCounted(account) : [];
  const first = Math.min(
    ...counted.filter(({ payer }) => payer !== "plan" && payer !== "debt").map(({ at }) => at),
  );
  const dayEnd = Number.isFinite(first) ? findPeriod(rule, "day", first).end : Infinity;
  return counted.some(({ payer, at }) => payer === "plan" && at >= dayEnd);
}

/** Rule 4: returns what open reservations hold of a period's quota and top-ups. */
export function countHeldQuota(account: Account, period = account.period): number {
  const isDatedToGrant = hasCredits(account);
  return listUnits(account, "plan").filter(
    ({ isHeld, at }) => isHeld && (isDatedToGrant ? contains(period, at) : period === account.period),
  ).length;
}

export const getPlanUsage = (account: Account, period = account.period): number =>
  listCounted(account, period).filter(({ payer }) => payer === "plan").length;

/** Returns the part of the plan's quota that has paid for nothing. Reservations may hold it. */
export const getUnspentQuota = (account: Account): number =>
  Math.max(0, getLimit(account) - getPlanUsage(account));

/** Rule 1: under a limit of 0, top-ups pay nothing. */
export const countUsableTopUps = (account: Account): number =>
  getLimit(account) > 0 ? account.topUps.length : 0;

/** Returns what the plan's quota and the top-ups can still pay. */
export const getFreeQuota = (account: Account): number =>
  Math.max(0, getUnspentQuota(account) + countUsableTopUps(account) - countHeldQuota(account));

export const getRemaining = (account: Account): number =>
  isSuspended(account) ? 0 : getFreeQuota(account) + account.credits.length;

export const getUsed = (account: Account): number =>
  listCounted(account).length + account.units.filter(({ isHeld }) => isHeld).length;

/** An invoice has no unsettled reservation and no set count. */
export function getInvoice({ units, left, usage, unbilled }: Account): Record<string, number> {
  const billed = [...units, ...left.flatMap((one) => one.units)].filter(
    ({ job, isSet }) => job === undefined && !isSet,
  );
  const allowed = usage.reduce((sum, { cost }) => sum + Math.max(0, cost), 0);
  const refunded = usage.reduce((sum, { cost }) => sum + Math.max(0, -cost), 0);
  const prepaid = billed.filter(isPurchased).length - unbilled;
  const overage = billed.filter(({ payer }) => payer === "overage").length;
  return { allowed, refunded, prepaid, overage, billable: allowed - refunded - prepaid };
}
