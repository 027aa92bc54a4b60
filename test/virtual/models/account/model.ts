/**
 * What the manual promises for one customer's account. The model knows no isolates, owners or addresses, and imports
 * nothing from the product. It throws `Unspecified` for a step whose result the manual leaves open.
 */
import { getWindow, isCalendar, LENGTHS_MS, listWindows, type Span } from "./periods.ts";
import {
  DAY,
  formatTime,
  HOUR,
  MINUTE,
  REMAINING_LEVELS,
  RULE,
  readLimit,
  readWindow,
  SECOND,
  type Step,
  type Terms,
  type Version,
  type Window,
} from "./program.ts";
import {
  type Change,
  createRemainingWarnings,
  endWarningPeriods,
  predictRemainingWarnings,
  type RemainingWarnings,
} from "./remaining-warnings.ts";

export class Unspecified extends Error {}

function assume(condition: boolean): asserts condition {
  if (!condition) {
    throw new Unspecified();
  }
}

/** One number for each credit: the time at which it expires. */
type Credits = number[];

/** Stands for a unit of a negative balance, until a credit pays for it. */
const OWED = Number.MAX_VALUE;

interface Period extends Span {
  start: number;
  end: number;
  /** True if an edit has moved its end. */
  isCut?: true;
  /** The end of its window under that edit, if the counter lasts longer. Refunds are possible for 90 days after it. */
  windowEnd?: number;
  isSliding?: boolean;
  /** The counter. */
  count: number;
  /** The part of the counter that credits have not paid for. */
  own: number;
  topUp: number;
  /** The parts of `own` that top-ups have paid for, and that nothing has. */
  spentTopUp: number;
  overage: number;
  /** The overage from before a reset or an edit, which the counter no longer has. */
  clearedOverage: number;
  /** The time of the last reset, and the units of `clearedOverage` and of `paid` from before it. */
  forgiven?: { readonly at: number; overage: number; credits: number };
  /** The levels of the warnings so far, or `undefined` if that is unspecified. */
  warned: number[] | undefined;
  /** The credits that the period has spent, in that order. */
  paid: Credits;
  /** When it spent the first of them. */
  paidAt?: number;
  /** The start of its last window, if that is before its own. */
  windowStart?: number;
  /** The part of `clearedOverage` whose window began before the current one, and when. */
  earlierOverage?: { readonly start: number; amount: number };
  /** If an edit has begun the period, the start of the new rule's window. */
  editedStart?: number;
  /** The limit with top-ups, as of the last step in the period. */
  quota: number;
  /** The latest plan's limit above 0 since the top-up, unless a charge has followed under a limit of 0. */
  limit: number;
}

interface Reservation {
  readonly id: number;
  readonly cost: number;
  readonly at: number;
  readonly until: number;
  readonly credits: Credits;
  /** The limit of its plan. */
  readonly limit: number;
  period: Period;
  isExpired: boolean;
  /** What purchases have paid for it when it expired. */
  prepaid: number;
  /** For each credit that its expiry has spent, and for each that was spent while it held quota: the quota at that time. */
  spent: number[];
  spentBeside: number[];
  /** True if refunds have emptied the counter since it expired. */
  isRefunded?: true;
}

interface Receipt {
  /** The step that has made the reservation. */
  readonly id: number;
  readonly at: number;
  readonly key: string | undefined;
  isSettled: boolean;
}

/** Plain data, so that a step can be tried on a copy. */
export interface Account {
  now: number;
  /** The version of the customer's last call. */
  version: Version;
  deployed: Version;
  /** The last one is the current period. A sliding window has one without an end. */
  periods: Period[];
  /** The window of the latest plan, and the one that is in force. Each is `undefined` if it is the rule's. */
  planWindow: Window | undefined;
  window: Window | undefined;
  /** When it last changed. */
  switchedAt: number;
  /** The time of each unit that counts in any of the rule's windows, oldest first. */
  log: number[];
  /** Before this time, no plan had its own window. */
  logSince: number;
  /** The overage of the windows that the customer has left, which is a part of the period's `clearedOverage`. */
  leftOverage: (Span & { amount: number; readonly period: Period })[];
  /** From this time on, it is open which window's credits or overage a refund reaches. */
  refundsUntil: number;
  /** Until this time, a warning from another window may prevent one. */
  warnedElsewhereUntil: number;
  remainingWarnings: RemainingWarnings;
  /** Under a sliding window, the time at which each unit of the counter expires. */
  expiries: number[];
  /** What the next period has to pay for. */
  debt: number;
  balance: Credits;
  owed: number;
  reservations: Reservation[];
  /** The plan or the limit of the last request, for as long as the manual promises to keep it. */
  planLimit: number | undefined;
  override: { readonly limit: number; readonly windowMs: number; readonly until: number } | undefined;
  bannedUntil: number;
  /** When each idempotency key was first used. */
  keys: Record<string, number>;
  /** By the id of each step that has returned one. */
  receipts: Record<number, Receipt>;
  /** The idempotency keys of reservations. */
  reserved: Record<string, Receipt | undefined>;
  /** The times at which the counter is unspecified. */
  unsure: Span[];
  /** Until when the counter of each kind of window that the customer has left may return. */
  leftUntil: Record<string, number>;
  /** The limit of the latest request in this period, for `peek`. It is `null` if that is unspecified. */
  requestLimit: number | undefined | null;
  requestWindow: Window | undefined;
  lastCost: number;
  /** The credits that were spent since the last purchase, and the highest level of a warning about them. */
  purchase: { spent: number; warned: number } | undefined;
  /** The totals of the usage records. */
  invoice: { allowed: number; refunded: number; prepaid: number; overage: number };
  /** Each recorded cost, and each refund as a negative cost at the time of its charge. */
  usage: (readonly [at: number, cost: number])[];
}

/** Returns the anchor of a calendar window, or the end of any window that is aligned by the key. */
export type GetOrigin = (version: Version) => number | undefined;

type Expectation = Record<string, unknown>;
type StepOf<Kind> = Step & { readonly kind: Kind };

const createPeriod = (span: Span, debt = 0): Period => ({
  ...span,
  count: debt,
  own: debt,
  topUp: 0,
  spentTopUp: 0,
  overage: 0,
  clearedOverage: 0,
  warned: debt > 0 ? undefined : [],
  paid: [],
  quota: 0,
  limit: 0,
});

export const createAccount = (version: Version, now: number): Account => ({
  now,
  version,
  deployed: version,
  periods: [createPeriod({ start: 0, end: 0 })],
  planWindow: undefined,
  window: undefined,
  switchedAt: 0,
  log: [],
  logSince: 0,
  leftOverage: [],
  refundsUntil: Number.POSITIVE_INFINITY,
  warnedElsewhereUntil: 0,
  remainingWarnings: createRemainingWarnings(),
  expiries: [],
  debt: 0,
  balance: [],
  owed: 0,
  reservations: [],
  planLimit: undefined,
  override: undefined,
  bannedUntil: 0,
  keys: {},
  receipts: {},
  reserved: {},
  unsure: [],
  leftUntil: {},
  requestLimit: undefined,
  requestWindow: undefined,
  lastCost: 0,
  purchase: undefined,
  invoice: { allowed: 0, refunded: 0, prepaid: 0, overage: 0 },
  usage: [],
});

const getKind = ({ shape }: Version): string => `${shape.algorithm} ${shape.window}`;
const isSliding = ({ shape }: Version): boolean => shape.algorithm === "sliding-window";
const repeat = (count: number, value: number): number[] => Array<number>(count).fill(value);
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export class Model {
  readonly #account: Account;
  readonly #getOrigin: GetOrigin;
  /** What was left for `warn_remaining` before the step, under its plan. */
  #before: number | undefined;

  constructor(account: Account, getOrigin: GetOrigin) {
    this.#account = account;
    this.#getOrigin = getOrigin;
  }

  /** Changes the account, and returns the fields that the step's result must have. */
  apply(step: Step): Expectation {
    const account = this.#account;
    this.#advance(step.at);
    if (step.kind === "deploy") {
      this.#deploy({ shape: step.shape, secret: step.secret });
      return {};
    }
    this.#move();
    // Without a receipt, the application makes no call.
    assume(step.kind !== "settle" || step.id in account.receipts);

    const before = { limit: account.planLimit, override: account.override };
    this.#before = this.#measureLeft();
    const expectation = this.#call(step);
    if ((account.planLimit ?? account.override) !== undefined) {
      this.#period.quota = this.#getQuota();
      this.#period.limit = this.#period.topUp > 0 ? account.planLimit || this.#period.limit : 0;
    }
    this.#coverOverage();
    // Free quota would pay in place of a reservation's credits.
    assume(
      this.#open.every(
        ({ credits, period }) =>
          credits.length === 0 || period !== this.#period || this.#getFreeQuota() === 0,
      ),
    );

    // So would the quota of an unknown plan, once an override has ended.
    const overrideEnd = account.planLimit === undefined ? account.override?.until : undefined;
    assume(
      this.#open.every(({ credits, until }) => credits.length === 0 || until < (overrideEnd ?? Infinity)),
    );

    // A ban leaves the warnings that are due to the next call.
    if (step.kind === "block") {
      return { warnings: [], ...Object.fromEntries(REMAINING_LEVELS.map((level) => [`left${level}`, []])) };
    }
    const hasNewLimit = before.limit !== account.planLimit || before.override !== account.override;
    const warnings = this.#warn(step, expectation, hasNewLimit);
    return { ...expectation, ...warnings, ...this.#warnRemaining(step, expectation) };
  }

  /** Returns the quota and the credits that are left or reserved, unless that is unspecified. */
  #measureLeft(): number | undefined {
    const { planLimit, override, debt, version } = this.#account;
    const isPlain = this.#isSure && debt === 0 && this.#open.every(({ period }) => period === this.#period);
    if (!isPlain || (planLimit ?? override) === undefined || override?.limit === 0) {
      return undefined;
    }
    const { used, limit } = this.#measure();
    const quota = isSliding(version) ? this.#getQuota() : limit;
    return Math.max(0, quota - used);
  }

  #getWarningEffect(step: Step): Change["effect"] {
    switch (step.kind) {
      case "buy":
        return step.amount > 0 ? "credits" : "none";
      case "topUp":
        return this.#buysCredits(step) ? "credits" : this.#getLimit() > 0 ? "top-up" : "none";
      case "reset":
        return "rearms";
      case "override":
      case "removeOverride":
        return "override";
      default:
        return step.kind === "peek" ? "looks" : "none";
    }
  }

  #warnRemaining(step: Step, { success, served, duplicate }: Expectation): Expectation {
    const { remainingWarnings, now, version, planLimit, override, window } = this.#account;
    if (step.kind === "forget") {
      return {};
    }

    // After an edit, it is open where a period ends. Under a sliding window, it ends one window after a warning.
    const { isCut, topUp } = this.#period;
    const lengthMs = LENGTHS_MS[version.shape.window];
    const end = isSliding(version) ? now + lengthMs : isCut ? now : this.#period.end;
    const ends = listWindows(version.shape).map((one) => this.#getWindow(version, now, one).end);
    const lastEnd = isSliding(version) ? end + MINUTE : Math.max(this.#period.end, ...ends);
    const limit = (planLimit ?? override) === undefined ? undefined : this.#getLimit();

    const isRejected =
      step.kind !== "peek" && "cost" in step && step.kind !== "refund" && (success === false || served === 0);
    return predictRemainingWarnings(remainingWarnings, {
      now,
      plan: limit === undefined ? undefined : { limit, window, end },
      lastEnd,
      before: this.#before,
      after: this.#measureLeft(),
      effect: duplicate ? "looks" : this.#getWarningEffect(step),
      amount: "amount" in step ? step.amount : step.kind === "burst" ? 1 : "cost" in step ? step.cost : 0,
      isRejected,
      isBurst: step.kind === "burst",
      hasPurchases: this.#hasCredits || topUp > 0,
      highestLimit: planLimit === undefined ? undefined : Math.max(planLimit, limit ?? 0),
    });
  }

  /** The plan's free quota pays the overage of a running period that its window contains. */
  #coverLeftOverage(): void {
    const { leftOverage, version, now, invoice } = this.#account;
    for (const left of leftOverage.filter(({ amount, end }) => amount > 0 && end > now)) {
      if (this.#getWindow(version, now).start > left.start) {
        continue;
      }
      const free = this.#getLimit() + this.#period.spentTopUp - this.#getOwnUsage(this.#period);
      const covered = Math.max(0, Math.min(left.amount, free));
      left.amount -= covered;
      left.period.clearedOverage -= covered;
      invoice.overage -= covered;
      this.#count(this.#period, covered, []);
    }
  }

  /** A higher plan, or quota that a reservation has left, pays for overage. */
  #coverOverage(): void {
    this.#coverLeftOverage();
    const period = this.#period;
    if (period.overage === 0 || isSliding(this.#account.version)) {
      return;
    }
    assume(this.#account.override === undefined && this.#isSure);
    const excess = this.#getOwnUsage(period) - period.spentTopUp - this.#getLimit();
    const covered = Math.max(0, period.overage - Math.max(0, excess));
    period.overage -= covered;
    this.#account.invoice.overage -= covered;
  }

  /** Leaves the warnings open until the next period, and those about credits until the next purchase. */
  #forgetWarnings(): void {
    this.#period.warned = undefined;
    this.#account.purchase = undefined;
  }

  /** Returns the usage and the limit to which the levels of the current period refer. */
  #measure(): { used: number; limit: number } {
    const { balance, debt } = this.#account;
    const period = this.#period;
    const credits = balance.length + sum(this.#open.map((reservation) => reservation.credits.length));
    const quota = credits > 0 ? Math.max(this.#getQuota(), this.#getOwnUsage(period)) : this.#getQuota();
    return { used: period.count + debt, limit: quota + period.count - period.own + credits };
  }

  #warn(step: Step, { success, served }: Expectation, hasNewLimit: boolean): Expectation {
    const account = this.#account;
    const period = this.#period;
    const isPlain =
      account.planLimit !== undefined &&
      account.override === undefined &&
      this.#isSure &&
      !isSliding(account.version) &&
      this.#open.every((reservation) => reservation.period === period);
    if (!isPlain) {
      // An empty account has nothing to announce.
      if (period.count > 0 || this.#hasCredits || this.#open.length > 0) {
        this.#forgetWarnings();
      }
      return {};
    }
    if (hasNewLimit && period.warned?.length) {
      period.warned = undefined;
    }

    const { purchase, balance, owed, lastCost } = account;
    const isPrepaid = account.planLimit === 0;
    const held = sum(this.#open.map(({ credits }) => credits.length));
    const spent = purchase?.spent ?? 0;
    const { used, limit } = isPrepaid
      ? { used: spent, limit: spent + balance.length + held - owed }
      : this.#measure();
    const hasReached = (level: number): boolean => limit > 0 && used / limit >= level;
    const addsQuota =
      step.kind === "reset" || step.kind === "topUp" || (step.kind === "buy" && step.amount > 0);
    if (addsQuota && period.warned?.length) {
      period.warned = isPrepaid ? undefined : period.warned.filter(hasReached);
    }
    if (isPrepaid ? purchase === undefined || !this.#hasCredits : period.warned === undefined) {
      return {};
    }

    const isRequest = step.kind === "limit" || step.kind === "reserve";
    const rejected = isRequest && success === false && !this.#isBanned ? step.cost : 0;
    const left = limit - used;
    const hasRunOut =
      limit > 0 &&
      rejected > Math.max(0, left) &&
      (rejected <= limit || this.#hasCredits) &&
      (left < limit / 10 || left < lastCost);
    const due = RULE.warn_at.filter(
      (level) =>
        (isPrepaid ? level > (purchase?.warned ?? 0) : !period.warned?.includes(level)) &&
        (hasReached(level) || (level === 1 && hasRunOut)),
    );

    if (purchase !== undefined && isPrepaid) {
      purchase.warned = Math.max(purchase.warned, ...due);
    } else {
      period.warned?.push(...due);
    }
    return {
      warnings: due.map((level) => (served === undefined ? `${level} at ${used} of ${limit}` : `${level}`)),
    };
  }

  #record(cost: number): void {
    this.#account.invoice.allowed += cost;
    this.#account.usage.push([this.#account.now, cost]);
  }

  /** Notes the credits that usage has spent, or that have returned. */
  #spendCredits(amount: number): void {
    const { invoice, purchase } = this.#account;
    invoice.prepaid += amount;
    if (purchase !== undefined) {
      purchase.spent = Math.max(0, purchase.spent + amount);
    }
  }

  get #period(): Period {
    return this.#account.periods.at(-1) as Period;
  }

  get #open(): Reservation[] {
    return this.#account.reservations.filter(({ isExpired }) => !isExpired);
  }

  get #isSure(): boolean {
    const { unsure, now } = this.#account;
    return !unsure.some(({ start, end }) => start <= now && now < end);
  }

  get #hasAnchor(): boolean {
    const { version } = this.#account;
    return isCalendar(version.shape) && this.#getOrigin(version) !== undefined;
  }

  get #isBanned(): boolean {
    return this.#account.bannedUntil > this.#account.now;
  }

  /** The balance waits under a rule that cannot have credits. */
  get #spendable(): Credits {
    return isSliding(this.#account.version) ? [] : this.#account.balance;
  }

  get #hasCredits(): boolean {
    const { balance, owed, periods, version, now } = this.#account;
    const isRefundable = periods.some(({ paid, end }) => paid.length > 0 && now < end + 90 * DAY);
    const isHeld = this.#open.some(({ credits }) => credits.length > 0);
    return !isSliding(version) && (balance.length > 0 || owed > 0 || isRefundable || isHeld);
  }

  get #hasPlanWindows(): boolean {
    return this.#account.version.shape.plans !== undefined;
  }

  /** A plan without quota gets credits for the period instead of a top-up. */
  #buysCredits(step: Step): boolean {
    return step.kind === "topUp" && this.#readLimit(step) === 0;
  }

  #readLimit(terms: Terms): number | undefined {
    return readLimit(terms, this.#account.version.shape);
  }

  #getWindow(version: Version, at: number, window = this.#account.window ?? version.shape.window): Span {
    return isSliding(version)
      ? { start: at, end: Number.POSITIVE_INFINITY }
      : getWindow({ ...version.shape, window }, this.#getOrigin(version), at);
  }

  /** Removes the newest usage before the time `end` from the log. */
  #unlog(cost: number, end = Number.POSITIVE_INFINITY): void {
    const { log } = this.#account;
    const count = log.findLastIndex((at) => at < end) + 1;
    log.splice(Math.max(0, count - cost), Math.min(count, cost));
  }

  /** A charge of an earlier day leaves today's usage alone. */
  #unlogCharge(cost: number, at: number): void {
    const { version, log, now, logSince } = this.#account;
    const { start, end } = this.#getWindow(version, at, "day");
    if (!this.#hasPlanWindows || end > now) {
      this.#unlog(cost);
      return;
    }
    assume(at > logSince && cost <= log.filter((time) => start <= time && time < end).length);
    this.#unlog(cost, end);
  }

  /** The usage that no plan has paid for takes no other window's quota. */
  #leaveWindow(): void {
    const { count, own, spentTopUp, overage, end } = this.#period;
    this.#unlog(count - own + spentTopUp + overage, end);
  }

  /** Puts the window of the plan in force, or the rule's own under an override. The period goes on in that window. */
  #switchWindow(): void {
    const account = this.#account;
    const { version, now, override, planWindow } = account;
    const window = override === undefined ? planWindow : undefined;
    if (window === account.window) {
      return;
    }
    const period = this.#period;
    const { start, end } = this.#getWindow(version, now, window ?? version.shape.window);
    assume(account.debt === 0 && (window === undefined || start >= account.logSince));
    assume(this.#open.length === 0 || period.topUp === 0);
    assume(!this.#hasCredits || this.#open.every((open) => open.period === period && open.at >= start));

    this.#leaveWindow();
    this.#blurWarnings(end);
    this.#deposit(repeat(period.topUp - period.spentTopUp, period.end));
    const clearedOverage = period.clearedOverage + period.overage;
    if (period.paid.length > 0 && (period.paidAt as number) < start) {
      account.refundsUntil = 0;
    } else if (clearedOverage > 0) {
      account.refundsUntil = Math.min(account.refundsUntil, period.end, end);
    }

    const leftStart = period.windowStart ?? period.start;
    if (period.overage > 0) {
      account.leftOverage.push({ start: leftStart, end: period.end, amount: period.overage, period });
    }
    if (period.overage > 0 && leftStart < start) {
      period.earlierOverage = { start: leftStart, amount: period.overage };
    }

    const count = account.log.filter((at) => at >= start).length;
    Object.assign(period, {
      start: Math.max(start, period.start),
      windowStart: start,
      end,
      count,
      own: count,
    });
    Object.assign(period, { topUp: 0, spentTopUp: 0, overage: 0, clearedOverage });
    Object.assign(account, { window, switchedAt: now });
  }

  /** Warnings are sent once in a period, and it is open how far that reaches into another window. */
  #blurWarnings(end: number): void {
    const account = this.#account;
    const isUnused = account.log.length === 0 && account.usage.length === 0 && !this.#hasCredits;
    if (!isUnused) {
      this.#forgetWarnings();
      account.warnedElsewhereUntil = Math.max(account.warnedElsewhereUntil, this.#period.end, end);
    }
  }

  /** Returns the account as a plan with this window would find it. */
  #viewIn(planWindow: Window | undefined, planLimit: number): Model {
    if (planWindow === this.#account.planWindow && this.#account.leftOverage.length === 0) {
      return this;
    }
    const view = new Model({ ...structuredClone(this.#account), planWindow, planLimit }, this.#getOrigin);
    view.#switchWindow();
    view.#coverLeftOverage();
    return view;
  }

  #getLimit(planLimit = this.#account.planLimit): number {
    const { override, version } = this.#account;
    const limit = override
      ? Math.ceil((override.limit * LENGTHS_MS[version.shape.window]) / override.windowMs)
      : planLimit;
    assume(limit !== undefined);
    return limit;
  }

  /** Returns what the current period pays for before credits do. */
  #getQuota(planLimit?: number): number {
    const limit = this.#getLimit(planLimit);
    const { own, topUp, spentTopUp } = this.#period;
    // Usage above the plan's limit does not consume a top-up.
    return limit === 0 ? 0 : Math.max(limit, spentTopUp < topUp ? own - spentTopUp : 0) + topUp;
  }

  #getOwnUsage(period: Period): number {
    const held = this.#open.filter((reservation) => reservation.period === period || !this.#hasCredits);
    return period.own + sum(held.map(({ cost, credits }) => cost - credits.length));
  }

  #getFreeQuota(planLimit?: number): number {
    return Math.max(0, this.#getQuota(planLimit) - this.#getOwnUsage(this.#period));
  }

  #getRemaining(planLimit?: number): number {
    const isSuspended = this.#isBanned || this.#account.override?.limit === 0;
    return isSuspended ? 0 : this.#getFreeQuota(planLimit) + this.#spendable.length;
  }

  #describe(planLimit = this.#account.planLimit, isLimit = false): Expectation {
    const { owed, override, version, debt } = this.#account;
    // The result of `limit` may include credits that a reservation holds.
    const isOpen = isSliding(version) || (isLimit && this.#open.some(({ credits }) => credits.length > 0));
    const credits = isOpen ? {} : { credits: this.#spendable.length - owed };
    if (!this.#isSure || (planLimit ?? override) === undefined) {
      return credits;
    }
    const used = this.#period.count + debt + sum(this.#open.map(({ cost }) => cost));
    return { ...credits, used, remaining: Math.max(0, this.#getRemaining(planLimit) - debt) };
  }

  /** The credits that pay a negative balance keep their expiry time for a refund. */
  #deposit(credits: Credits): void {
    const account = this.#account;
    const valid = credits.filter((until) => until > account.now && until !== OWED);
    const all = [...account.balance, ...valid].sort((a, b) => (a === b ? 0 : a - b));
    account.owed -= credits.filter((until) => until === OWED).length;

    const payers = all.splice(0, account.owed);
    account.balance = all;
    account.owed -= payers.length;
    for (const period of payers.length > 0 ? account.periods : []) {
      period.paid = period.paid.map((until) => (until === OWED ? (payers.shift() ?? OWED) : until));
    }
  }

  #withdraw(amount: number): Credits {
    const taken = this.#account.balance.splice(0, amount);
    this.#account.owed += amount - taken.length;
    return [...taken, ...repeat(amount - taken.length, OWED)];
  }

  #count(period: Period, own: number, credits: Credits): void {
    const { version, expiries, log, invoice, now } = this.#account;
    if (period.spentTopUp < period.topUp && period === this.#period && own > 0) {
      // Under a limit of 0, a top-up pays only for a reservation that has counted on it.
      const isStopped = this.#getLimit() === 0;
      const beyondPlan =
        period.own + own - (this.#getQuota(isStopped ? period.limit : undefined) - period.topUp);
      const spent = isStopped && !period.limit ? 0 : Math.min(period.topUp, beyondPlan);
      invoice.prepaid += Math.max(0, spent - period.spentTopUp);
      period.spentTopUp = Math.max(spent, period.spentTopUp);
    }
    this.#spendCredits(credits.length);
    period.count += own + credits.length;
    period.own += own;
    period.paidAt = period.paid.length === 0 ? now : (period.paidAt as number);
    period.paid.push(...credits);
    log.push(...(period === this.#period ? repeat(own + credits.length, now) : repeat(own, period.end - 1)));
    log.sort((a, b) => a - b);
    if (isSliding(version) && period === this.#period) {
      expiries.push(...repeat(own, now + LENGTHS_MS[version.shape.window]));
    }
  }

  /** The period's quota pays first, and then the credits. Returns the rest. */
  #pay(cost: number): number {
    const own = Math.min(cost, this.#getFreeQuota());
    const mayOwe = this.#hasCredits && this.#getLimit() === 0;
    const price = mayOwe ? cost - own : Math.min(cost - own, this.#spendable.length);
    for (const { spentBeside } of price > 0 ? this.#account.reservations : []) {
      spentBeside.push(...repeat(price, this.#getQuota()));
    }
    this.#count(this.#period, own, this.#withdraw(price));
    return cost - own - price;
  }

  /** Free quota pays a debt at once. */
  #payDebt(): void {
    const account = this.#account;
    if (account.debt > 0) {
      assume(this.#isSure && this.#getLimit() >= account.debt && this.#open.length === 0);
      account.debt = this.#pay(account.debt);
    }
  }

  /** The quota of a new limit pays overage and a debt at once. */
  #applyNewLimit(): void {
    const account = this.#account;
    this.#switchWindow();
    this.#coverLeftOverage();
    if (account.debt > 0 && this.#getLimit() > 0) {
      assume(this.#isSure);
      account.debt = this.#pay(account.debt);
    }
  }

  #advance(now: number): void {
    const account = this.#account;
    for (const reservation of this.#open.sort((a, b) => a.until - b.until)) {
      if (reservation.until <= now) {
        this.#advanceClock(reservation.until);
        // The cost is on no invoice until it is settled.
        const { prepaid } = account.invoice;
        this.#endReservation(reservation, reservation.cost);
        reservation.prepaid = account.invoice.prepaid - prepaid;
        account.invoice.prepaid = prepaid;
        this.#forgetWarnings();
      }
    }
    this.#advanceClock(now);

    // A call takes some time, in which nothing may end.
    const ends = [this.#period.end, ...account.expiries, ...account.unsure.flatMap(Object.values)];
    assume(!ends.some((end) => now - 5 * SECOND < end && end < now + 10 * SECOND));
  }

  #advanceClock(now: number): void {
    const account = this.#account;
    if (account.override !== undefined && account.override.until <= now) {
      const { until } = account.override;
      this.#advanceClock(until - 1);
      account.override = undefined;
      this.#switchWindow();
    }

    account.now = now;
    while (this.#period.end <= now) {
      this.#startPeriod();
    }
    const starts = listWindows(account.version.shape).map(
      (window) => this.#getWindow(account.version, now, window).start,
    );
    account.log = account.log.filter((at) => at >= Math.min(...starts));
    if (isSliding(account.version)) {
      account.requestLimit = account.requestLimit === undefined ? undefined : null;
      account.expiries = account.expiries.filter((until) => until > now);
      this.#period.count = this.#period.own = account.expiries.length;
    }

    if (account.balance.some((until) => until <= now)) {
      account.balance = account.balance.filter((until) => until > now);
      this.#forgetWarnings();
    }
    if (this.#period.count === 0 && this.#period.topUp === 0) {
      account.planLimit = undefined;
    }
  }

  #startPeriod(): void {
    const account = this.#account;
    const { end } = this.#period;
    const window = this.#getWindow(account.version, account.debt > 0 ? end : account.now);
    this.#leaveWindow();
    account.log.push(...repeat(account.debt, end));
    account.periods.push(createPeriod({ ...window, start: Math.max(end, window.start) }, account.debt));

    // The request may still be the latest of another window's period.
    const requestLimit = this.#hasPlanWindows && account.requestLimit !== undefined ? null : undefined;
    Object.assign(account, { debt: 0, planLimit: undefined, requestLimit });
    if (window.start < account.warnedElsewhereUntil) {
      this.#period.warned = undefined;
    }
  }

  #deploy(version: Version): void {
    const account = this.#account;
    // An override has no rate under a window that never ends.
    const isForever = ({ shape }: Version): boolean => shape.window === "forever";
    assume(account.override === undefined || isForever(version) === isForever(account.version));
    if (this.#period.topUp > 0 && getKind(version) !== getKind(account.version)) {
      // Otherwise it is open how much of the top-up is unspent, or in which form it waits.
      const isPlain = account.override === undefined && this.#open.length === 0 && this.#isSure;
      assume(isPlain && !isSliding(version) && this.#getLimit() > 0 && Number.isFinite(this.#getLimit()));
    }
    // Quota that an edit frees may pay in place of a reservation's credits.
    const holdsCredits = this.#open.length > 0 && (this.#hasCredits || account.balance.length > 0);
    const mayShift = version.shape.align === "key" || account.version.shape.align === "key";
    assume(!holdsCredits || (!mayShift && isSliding(version) === isSliding(account.version)));
    account.deployed = version;
  }

  /** The first call after a deployment takes the account to the new version. */
  #move(): void {
    const account = this.#account;
    const { version, deployed, now } = account;
    if (version === deployed) {
      return;
    }
    const period = this.#period;
    const window = this.#getWindow(deployed, now);
    const length = LENGTHS_MS[deployed.shape.window];

    if (getKind(version) === getKind(deployed)) {
      // Between the ends of the old and the new window, only a part of the counter has expired.
      if (window.end !== period.end) {
        const end = Math.max(window.end, period.end);
        const hasRest = account.debt > 0 || this.#open.length > 0;
        account.unsure.push({
          start: Math.min(window.end, period.end),
          end: hasRest ? end + 2 * length : end,
        });
        Object.assign(period, { end, windowEnd: window.end, isCut: true });
      }
      // Under another time zone, a billing day keeps its local time until the period ends.
      if (this.#hasAnchor && version.shape.time_zone !== deployed.shape.time_zone) {
        account.unsure.push({ start: period.end - 15 * HOUR, end: period.end + 15 * HOUR });
        period.isCut = true;
      }
      if (version.shape.plans === undefined) {
        account.logSince = now;
      }
      account.version = deployed;
      return;
    }

    const unspent = period.topUp > 0 ? Math.min(period.topUp, this.#getFreeQuota()) : 0;
    this.#deposit(repeat(unspent, period.end));
    const countsUntil = Math.min(period.end, now + LENGTHS_MS[version.shape.window] + DAY);
    account.leftUntil[getKind(version)] = countsUntil + (account.debt + this.#open.length > 0 ? 32 * DAY : 0);
    // An undone edit may find its counter again, and an open reservation may count in either window.
    const reservedUntil = this.#open.length > 0 ? now + length + DAY + HOUR : 0;
    account.unsure = [{ start: 0, end: Math.max(account.leftUntil[getKind(deployed)] ?? 0, reservedUntil) }];

    const clearedOverage = period.clearedOverage + period.overage;
    Object.assign(period, {
      end: now,
      isCut: true,
      isSliding: isSliding(version),
      quota: period.quota - unspent,
      overage: 0,
      clearedOverage,
    });
    account.periods.push({ ...createPeriod({ start: now, end: window.end }), editedStart: window.start });
    account.requestLimit = null;
    endWarningPeriods(account.remainingWarnings, now);
    account.purchase = unspent > 0 || isSliding(deployed) ? undefined : account.purchase;
    account.reservations = this.#open;
    Object.assign(account, { version: deployed, log: [], expiries: [], debt: 0, planLimit: undefined });
  }

  #call(step: Exclude<Step, { kind: "deploy" }>): Expectation {
    const account = this.#account;
    const getEnd = (seconds: number | "forever"): number =>
      seconds === "forever" ? Number.POSITIVE_INFINITY : account.now + seconds * SECOND;

    switch (step.kind) {
      case "limit":
      case "peek":
        return this.#request(step);
      case "reserve":
        return this.#reserve(step);
      case "burst":
        return this.#burst(step);
      case "settle":
        return { result: this.#useReceipt(step) };
      case "charge":
      case "topUp":
      case "buy":
      case "refund":
        return this.#adjust(step);
      case "forget": {
        const keys = Object.fromEntries(Object.keys(account.keys).map((key) => [key, 0]));
        Object.assign(account, createAccount(account.version, account.now), { keys });
        return { result: true };
      }
      case "reset":
        assume(this.#open.length === 0);
        this.#period.clearedOverage += this.#period.overage;
        this.#period.forgiven = {
          at: account.now,
          overage: this.#period.clearedOverage,
          credits: this.#period.paid.length,
        };
        Object.assign(this.#period, { count: 0, own: 0, spentTopUp: 0, overage: 0 });
        Object.assign(account, { log: [], expiries: [], debt: 0, reservations: [], leftOverage: [] });
        break;
      case "block":
        account.bannedUntil = Math.max(account.bannedUntil, getEnd(step.seconds));
        break;
      case "unban": {
        const found = this.#isBanned;
        account.bannedUntil = 0;
        return { found };
      }
      case "override": {
        assume(this.#open.length === 0 || this.#period.topUp === 0);
        // Otherwise it is open which window follows the override.
        assume(!this.#hasPlanWindows || (account.planLimit ?? account.override) !== undefined);
        this.#forgetWarnings();
        const windowMs = LENGTHS_MS[account.version.shape.window];
        account.override = { limit: step.limit, windowMs, until: getEnd(step.seconds) };
        // An override takes the place of a limit from code.
        account.planLimit = undefined;
        break;
      }
      case "removeOverride":
        account.override = undefined;
        break;
    }
    this.#applyNewLimit();
    return {};
  }

  /** A call may omit the anchor only while the customer's counter keeps it. */
  #assumeAnchor({ anchor }: Terms): void {
    assume(!this.#hasAnchor || anchor !== undefined || this.#account.planLimit !== undefined);
  }

  #keepPlan(terms: Terms): void {
    const account = this.#account;
    const isReplaced = terms.limit !== undefined && account.override !== undefined;
    const limit = this.#readLimit(terms);
    account.planLimit = isReplaced ? undefined : (limit ?? account.planLimit);
    if (limit !== undefined) {
      const window = readWindow(terms, account.version.shape);
      assume(account.debt === 0 || window === account.planWindow);
      account.planWindow = window;
      this.#applyNewLimit();
    }
    this.#before = this.#measureLeft();
  }

  #burst(step: StepOf<"burst"> & Terms & { cost: number }): Expectation {
    // A request would wait for reserved quota.
    assume(this.#open.length === 0);
    const request = (): Expectation => this.#request({ ...step, kind: "limit", cost: 1 });
    const first = request();
    const before = this.#before;
    const results = [first, ...Array.from({ length: step.cost - 1 }, request)];
    this.#before = before;
    return { served: results.filter(({ success }) => success).length };
  }

  #reserve(step: Extract<Step, { kind: "reserve" }>): Expectation {
    const { receipts, reserved, now } = this.#account;
    const { id, idempotencyKey: key } = step;
    const first = key === undefined ? undefined : reserved[key];
    if (first !== undefined) {
      assume(now < first.at + 34 * DAY);
      this.#assumeAnchor(step);
      receipts[id] = first;
      return { ...this.#describe(), success: true, duplicate: true, receipt: first.id };
    }

    const result = { ...this.#request(step), duplicate: key === undefined ? undefined : false };
    if (!this.#open.some((reservation) => reservation.id === id)) {
      return { ...result, receipt: undefined };
    }
    receipts[id] = { id, at: now, key, isSettled: false };
    if (key !== undefined) {
      reserved[key] = receipts[id];
    }
    return { ...result, receipt: id };
  }

  /** Only the first settlement of a receipt counts. A cost of 0 frees its key. */
  #useReceipt({ id, cost }: Extract<Step, { kind: "settle" }>): boolean {
    const { receipts, reserved, reservations, now } = this.#account;
    const receipt = receipts[id] as Receipt;
    assume(now < receipt.at + DAY);
    if (receipt.isSettled) {
      return false;
    }

    const reservation = reservations.find((candidate) => candidate.id === receipt.id);
    assume(reservation !== undefined);
    this.#settle(reservation, cost);
    receipt.isSettled = true;
    if (cost === 0 && receipt.key !== undefined) {
      reserved[receipt.key] = undefined;
    }
    return true;
  }

  #request(step: Extract<Step, { kind: "limit" | "peek" | "reserve" }>): Expectation {
    const account = this.#account;
    const planLimit =
      this.#readLimit(step) ?? (account.requestLimit === undefined ? RULE.limit : account.requestLimit);
    assume(planLimit !== null);
    this.#assumeAnchor(step);
    const window =
      this.#readLimit(step) === undefined ? account.requestWindow : readWindow(step, account.version.shape);
    const view = this.#viewIn(window, planLimit);
    if (step.kind === "peek") {
      const success = this.#isSure && { success: view.#getRemaining(planLimit) > 0 };
      return { ...view.#describe(planLimit), ...success, ...(this.#isBanned && { success: false }) };
    }

    assume(this.#isSure);
    if (step.cost > view.#getRemaining(planLimit) - account.debt) {
      // An isolate may reject a request from memory, so that the owner never learns its plan.
      assume(account.debt === 0 || view.#getRemaining(planLimit) === 0);
      const isSamePlan = planLimit === account.planLimit;
      assume(isSamePlan || this.#period.topUp === 0 || this.#open.length === 0);
      if (view !== this) {
        const { topUp, paid, overage } = this.#period;
        assume(topUp + paid.length + overage + this.#open.length === 0 && account.override === undefined);
        this.#blurWarnings(view.#period.end);
      }
      account.planLimit = isSamePlan ? planLimit : undefined;
      account.requestLimit = planLimit === account.requestLimit ? planLimit : null;
      const isForGood = view.#period.end === Number.POSITIVE_INFINITY && !isSliding(account.version);
      const mayChange = this.#isBanned || account.override !== undefined || this.#open.length > 0;
      return { success: false, ...(isForGood && !mayChange && { retry: 0 }) };
    }

    this.#keepPlan(step);
    Object.assign(account, { requestLimit: planLimit, requestWindow: window, lastCost: step.cost });
    if (step.kind === "reserve") {
      const credits = this.#withdraw(Math.max(0, step.cost - this.#getFreeQuota()));
      const until = account.now + step.hold * SECOND;
      const { id, cost } = step;
      account.reservations.push({
        id,
        cost,
        at: account.now,
        until,
        credits,
        limit: planLimit,
        period: this.#period,
        isExpired: false,
        prepaid: 0,
        spent: [],
        spentBeside: [],
      });
    } else {
      this.#pay(step.cost);
      this.#record(step.cost);
    }
    const reset = this.#hasPlanWindows && this.#open.length === 0 && { reset: formatTime(this.#period.end) };
    return { success: true, ...this.#describe(planLimit, step.kind === "limit"), ...reset };
  }

  /** Charges a reservation to what it holds, and releases the rest. */
  #endReservation(reservation: Reservation, cost: number): void {
    const { credits } = reservation;
    const period = this.#hasCredits ? reservation.period : this.#period;
    // Quota that has become free, as after an override, pays in place of the credits.
    const { planLimit, override } = this.#account;
    const isKnown = period === this.#period && (planLimit ?? override) !== undefined && override?.limit !== 0;
    const free = credits.length > 0 && isKnown ? this.#getFreeQuota() : 0;
    // So does the new counter's quota after an edit.
    const isEdited = period === this.#account.periods.at(-2) && this.#period.editedStart !== undefined;
    const renewed = isEdited && credits.length > 0 ? this.#getQuota(planLimit ?? reservation.limit) : 0;
    const price = Math.max(0, cost - Math.max(renewed, reservation.cost - credits.length + free));
    Object.assign(reservation, { isExpired: true, period, spent: repeat(price, reservation.limit) });
    this.#count(period, cost - price, credits.slice(0, price));
    this.#deposit(credits.slice(price));
  }

  #settle(reservation: Reservation, cost: number): void {
    const account = this.#account;
    const unused = Math.max(0, reservation.cost - cost);
    const excess = Math.max(0, cost - reservation.cost);
    this.#record(cost);

    // Credits that were spent beside a reservation may return if it leaves some of the period's quota.
    const { period } = reservation;
    const mayReturnCredits = period.paid.length + reservation.credits.length > 0;
    if (reservation.isExpired) {
      assume(account.now < reservation.until + 20 * HOUR && account.debt === 0 && this.#isSure);
      assume(!isSliding(account.version) && period.count >= unused);
      const today = this.#getWindow(account.version, account.now, "day");
      assume(!this.#hasPlanWindows || reservation.at > Math.max(account.switchedAt, today.start));
      assume(!reservation.isRefunded || period.paid.length === 0);
      assume(period.overage === 0 && (period === this.#period || period.topUp === 0));
      const returnable = period === this.#period ? this.#countReturning(reservation, unused) : Infinity;
      const kept = period.paid.splice(0, Math.max(0, period.paid.length - returnable));
      // A refund takes the newest usage, so it may have cancelled a part of the reservation's cost.
      const counted = this.#hasPlanWindows ? account.log.filter((at) => at >= today.start).length : unused;
      this.#lower(period, reservation.isRefunded ? 0 : Math.min(unused, counted));
      period.paid.unshift(...kept);
      account.invoice.prepaid += reservation.prepaid;
    } else {
      assume(!isSliding(account.version) || cost === 0);
      assume(period === this.#period || period.topUp === 0 || !this.#hasCredits);
      this.#endReservation(reservation, cost - excess);
      assume(!mayReturnCredits || period.paid.length === 0 || this.#getOwnUsage(period) >= period.quota);
      if (unused > 0) {
        this.#payDebt();
      }
    }
    account.reservations = account.reservations.filter((other) => other !== reservation);

    if (excess > 0) {
      assume(this.#isSure && account.override === undefined && this.#open.length === 0);
      account.debt += this.#pay(excess);
      assume(account.debt <= Math.min(RULE.limit, this.#getLimit()));
    }
  }

  /**
   * A late settlement returns the reservation's unused credits. Free quota then replaces its other credits, and those that were
   * spent while it held quota. Each is judged by the limit under which it was spent.
   */
  #countReturning({ spent, spentBeside, period }: Reservation, unused: number): number {
    const own = Math.min(unused, spent.length);
    const usage = this.#getOwnUsage(period) - (unused - own);
    const replaced = [...spent.slice(own), ...spentBeside].reduce(
      (count, quota) => count + Number(usage + count < quota),
      0,
    );
    return own + Math.min(replaced, Math.max(0, period.count - period.own - own));
  }

  /**
   * Undoes each unit once: the period's overage, its credits, its top-ups and then its quota. Usage from before a reset follows,
   * unless the charge is from then. Returns what has been undone.
   */
  #lower(period: Period, cost: number, cancelsOverage = false, chargedAt = this.#account.now): number {
    const { invoice, log, now } = this.#account;
    const { count, own } = period;
    const isRefundable = now < (period.windowEnd ?? period.end) + 90 * DAY;
    const counted = cancelsOverage && isRefundable ? Math.min(cost, period.overage) : 0;
    const { forgiven } = period;
    const last =
      cancelsOverage && period === this.#period && forgiven && chargedAt > forgiven.at
        ? forgiven
        : { overage: 0, credits: 0 };
    const since = period.clearedOverage - last.overage + period.paid.length - last.credits + own;
    const beyond = Math.max(0, cost - since);
    const clearedMax = period.clearedOverage - Math.max(0, last.overage - beyond);
    const cleared = cancelsOverage && isRefundable ? Math.min(cost - counted, clearedMax) : 0;
    period.overage -= counted;
    period.clearedOverage -= cleared;
    invoice.overage -= counted + cleared;
    let cancelled = cleared;
    for (const left of this.#account.leftOverage.filter((one) => one.period === period).reverse()) {
      const amount = Math.min(left.amount, cancelled);
      left.amount -= amount;
      cancelled -= amount;
    }

    const creditsMax = period.paid.length - Math.max(0, last.credits - Math.max(0, beyond - last.overage));
    const rest = Math.min(cost - counted - cleared, creditsMax);
    const returned = isRefundable ? period.paid.splice(period.paid.length - rest) : [];
    if (forgiven !== undefined && cancelsOverage) {
      forgiven.overage = Math.min(forgiven.overage, period.clearedOverage);
      forgiven.credits = Math.min(forgiven.credits, period.paid.length);
    }
    this.#deposit(returned);
    this.#spendCredits(-returned.length);
    // The counter does not have the usage from before a reset, or what was paid for in a window that the customer has left.
    const unlogged = Math.max(0, returned.length - (count - own));
    period.count = Math.max(0, count - (cost - cleared - unlogged));
    period.own = Math.max(0, Math.min(period.count, own - (cost - cleared - returned.length)));
    if (period !== this.#period) {
      return counted + cleared + returned.length;
    }
    assume(!this.#hasPlanWindows || cost - cleared - unlogged <= count || log.length === count);
    this.#unlogCharge(count - period.count, chargedAt);

    const toTopUp = Math.min(period.spentTopUp, Math.max(0, own - period.own - counted));
    period.spentTopUp -= toTopUp;
    invoice.prepaid -= toTopUp;
    return Math.max(count - period.count + cleared + unlogged, counted + cleared + returned.length + toTopUp);
  }

  /** A refund with the time of its charge counts up to that period's usage, even if it undoes nothing. */
  #recordRefund(cost: number, chargedAt: number | undefined, undone: number): void {
    const { usage, invoice, version, now } = this.#account;
    let refundable = 0;
    if (chargedAt !== undefined) {
      assume(now - chargedAt > 2 * MINUTE);
      const { window } = version.shape;
      const { start, end } = isCalendar(version.shape)
        ? this.#getWindow(version, chargedAt, window === "forever" ? "month" : window)
        : getWindow({ window: "month" }, undefined, chargedAt);
      refundable = sum(usage.filter(([at]) => start <= at && at < end).map(([, used]) => used));
    }
    const refunded = Math.min(cost, Math.max(undone, refundable));
    invoice.refunded += refunded;
    usage.push([chargedAt ?? now, -refunded]);
  }

  /** Returns how much of the cost it has undone. */
  #refund(cost: number, chargedAt: number | undefined): number {
    const account = this.#account;
    const { periods, version, now } = account;
    const current = this.#period;
    if (isSliding(version)) {
      assume(chargedAt === undefined && periods.every(({ paid }) => paid.length === 0));
      assume(periods.every(({ overage, clearedOverage }) => overage + clearedOverage === 0));
      const { length } = account.expiries.splice(Math.max(0, account.expiries.length - cost));
      current.count = current.own = account.expiries.length;
      return length;
    }

    const at = chargedAt ?? now;
    const hasPayments = ({ paid, overage, clearedOverage }: Period): boolean =>
      paid.length + overage + clearedOverage > 0;
    let period = periods.find(({ start, end }) => start <= at && at < end);
    // The first window after an edit also covers the time before it.
    const edited = periods.find(({ editedStart = Infinity, end }) => editedStart <= at && at < end);
    if (period === undefined || (edited && edited !== current && !period.isCut && !hasPayments(period))) {
      period = edited;
    }
    // After an edit, the current window can overlap earlier periods.
    const { start } = this.#getWindow(version, now);
    assume(
      !periods.some(
        (other) =>
          other !== period &&
          other !== current &&
          other.end > Math.min(at, start) - 31 * DAY &&
          other.isCut &&
          hasPayments(other),
      ),
    );
    if (this.#hasPlanWindows) {
      assume(now < account.refundsUntil && (account.planLimit ?? account.override) !== undefined);
      if (at < start) {
        // The time may also be in a longer window, which a later plan has had.
        const isInWindow = ({ windowStart = Infinity, end }: Period): boolean =>
          windowStart <= at && at < end;
        assume(!periods.some((other) => other !== period && isInWindow(other) && hasPayments(other)));
        return this.#refundEarlierWindow(period, cost, at);
      }
      assume(period === current || !periods.some((other) => other.end > start && hasPayments(other)));
      period = current;
    }
    if (period === current) {
      const cancelled = Math.min(cost, account.debt);
      account.debt -= cancelled;
      const undone = cancelled + this.#lower(current, cost - cancelled, true, at);
      for (const reservation of account.reservations) {
        if (reservation.isExpired && reservation.period === current && current.count === 0) {
          reservation.isRefunded = true;
        }
      }
      return undone;
    }
    // So can the window that followed the edit, and a sliding window has no periods that could say what a charge was.
    const next = period?.isCut && periods[periods.indexOf(period) + 1];
    assume(!next || !hasPayments(next) || (next === current && cost <= (period as Period).paid.length));
    assume(!period?.isSliding || !hasPayments(period));
    assume(at < start || (current.count === 0 && !hasPayments(current)));
    const isJoined = next === current && current.editedStart !== undefined;
    if (period !== undefined && isJoined && current.paid.length > 0) {
      // The period goes on after the edit, so the credits that were spent last return.
      const all = [...period.paid, ...current.paid];
      const returned = all.splice(all.length - Math.max(0, cost - period.clearedOverage));
      current.paid = all.splice(all.length - current.paid.length);
      period.paid = [...all, ...returned];
    }
    return period === undefined ? 0 : this.#lower(period, cost, true);
  }

  /** The charge may still count in a longer window. */
  #refundEarlierWindow(period: Period | undefined, cost: number, at: number): number {
    const { version, invoice, now } = this.#account;
    const { earlierOverage, clearedOverage } = this.#period;
    let undone = 0;
    if (earlierOverage !== undefined && at >= earlierOverage.start) {
      undone = Math.min(cost, earlierOverage.amount, clearedOverage);
      earlierOverage.amount -= undone;
      this.#period.clearedOverage -= undone;
      invoice.overage -= undone;
    }
    undone += period === undefined ? 0 : this.#lower(period, cost - undone, true);
    if (listWindows(version.shape).some((window) => this.#getWindow(version, at, window).end > now)) {
      this.#unlogCharge(cost - undone, at);
    }
    return undone;
  }

  #adjust(step: Extract<Step, { kind: "charge" | "topUp" | "buy" | "refund" }>): Expectation {
    const account = this.#account;
    const { idempotencyKey: key } = step;
    const canHaveCredits = !isSliding(account.version);
    assume(canHaveCredits || step.kind === "charge" || step.kind === "refund");
    this.#assumeAnchor(step);

    const usedAt = key === undefined ? undefined : account.keys[key];
    if (usedAt !== undefined) {
      assume(account.now < usedAt + 34 * DAY);
      const { remaining: _, ...fields } = this.#describe();
      // After a lost reply, a refund describes the plan that it names.
      const mayNameWindow = step.kind === "refund" && step.fault === "lost-reply" && this.#hasPlanWindows;
      return { ...(!mayNameWindow && fields), duplicate: true };
    }
    if (key !== undefined) {
      account.keys[key] = account.now;
    }

    if (step.kind === "refund") {
      assume(this.#isSure);
      assume(step.chargedAt === undefined || step.anchor !== undefined || !this.#hasAnchor);
      this.#recordRefund(step.cost, step.chargedAt, this.#refund(step.cost, step.chargedAt));
      if (this.#spendable.length > 0) {
        this.#payDebt();
      }
      const limit = this.#readLimit(step);
      const view = limit === undefined ? this : this.#viewIn(readWindow(step, account.version.shape), limit);
      return { ...view.#describe(limit), duplicate: false };
    }

    this.#keepPlan(step);
    if (this.#buysCredits(step)) {
      assume(isCalendar(account.version.shape) && this.#isSure && !this.#period.isCut);
      assume(this.#open.every(({ period }) => period === this.#period));
      this.#buy(step.amount, this.#period.end);
    } else if (step.kind === "buy") {
      assume(this.#open.every(({ period }) => period === this.#period));
      this.#buy(step.amount, step.expiresAt);
    } else if (step.kind === "topUp") {
      assume(this.#isSure && this.#open.length === 0 && this.#getLimit() >= 0);
      this.#period.topUp += step.amount;
      this.#payDebt();
    } else {
      assume(this.#isSure && account.debt === 0 && account.override?.limit !== 0);
      this.#period.limit = 0;
      const overage = this.#pay(step.amount);
      this.#count(this.#period, overage, []);
      this.#period.overage += overage;
      account.invoice.overage += overage;
      this.#record(step.amount);
    }
    return { ...this.#describe(), duplicate: false };
  }

  #buy(amount: number, expiresAt = Number.POSITIVE_INFINITY): void {
    const account = this.#account;
    assume(expiresAt > account.now + 10 * SECOND);
    if (amount > 0) {
      this.#deposit(repeat(amount, expiresAt));
      account.purchase = { spent: 0, warned: 0 };
      this.#payDebt();
      return;
    }

    // Credits without an expiry time are taken back first.
    assume(this.#open.length === 0);
    const lasting = account.balance.filter((until) => until === expiresAt).length;
    const removed = account.balance.splice(account.balance.length - Math.min(lasting, -amount));
    this.#withdraw(-amount - removed.length);
  }
}
