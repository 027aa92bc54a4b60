/**
 * What the manual promises for `warn_remaining`. A level is sent when the customer is at it, unless a record covers it. The
 * model cannot know all that the owner has seen, so beside its own records, it notes that there may be others.
 */
import { REMAINING_LEVELS } from "./program.ts";

/** The limit and the window in force, and when that period ends. */
export interface Plan {
  readonly limit: number;
  readonly window: string | undefined;
  readonly end: number;
}

interface LevelState {
  readonly level: number;
  records: Plan[];
  /** There may be other records. Those under a limit above 0 end by `othersEnd`. */
  hasOthers: boolean;
  othersEnd: number;
}

export interface RemainingWarnings {
  readonly states: LevelState[];
  /** The plan at the previous call. */
  plan: Plan | undefined;
  /** The amount of the last purchase, or 0. */
  purchase: number;
  /** What has been left since that purchase, until it falls. */
  awaitsFall: number | "unknown" | false;
}

/** A figure is `undefined` if it is unspecified. */
export interface Change {
  readonly now: number;
  readonly plan: Plan | undefined;
  /** The latest time at which a period of any plan that runs now can end. */
  readonly lastEnd: number;
  /** What is left under that plan, before and after the call. */
  readonly before: number | undefined;
  readonly after: number | undefined;
  /** An override `rearms` only if it adds quota. */
  readonly effect: "credits" | "top-up" | "rearms" | "override" | "looks" | "none";
  /** The amount of a purchase, or the cost of a rejected request, which an isolate may reject from memory. */
  readonly amount: number;
  readonly isRejected: boolean;
  readonly isBurst: boolean;
  /** True if the customer has credits or a top-up. */
  readonly hasPurchases: boolean;
  /** The higher of the limits of the plan and the override, if both are known. */
  readonly highestLimit: number | undefined;
}

export const createRemainingWarnings = (): RemainingWarnings => ({
  states: REMAINING_LEVELS.map((level) => ({ level, records: [], hasOthers: false, othersEnd: 0 })),
  plan: undefined,
  purchase: 0,
  awaitsFall: false,
});

/** After an edit of the window or the algorithm, a new period begins. */
export function endWarningPeriods(warnings: RemainingWarnings, now: number): void {
  for (const state of warnings.states) {
    state.records = state.records.map((record) => ({ ...record, end: Math.min(record.end, now) }));
  }
}

const isRunning = ({ limit, end }: Plan, now: number): boolean => limit === 0 || end > now;

const covers = (record: Plan, { limit, window }: Plan): boolean =>
  record.limit >= limit && (record.window === window || record.limit === 0);

/** Call this if the owner may or may not have made a record. */
function leaveOpen(state: LevelState, { now, lastEnd }: Change): void {
  state.records = state.records.filter((record) => isRunning(record, now));
  state.hasOthers = true;
  state.othersEnd = Math.max(state.othersEnd, lastEnd);
}

function rearm(state: LevelState, change: Change): void {
  const { before, after, effect } = change;
  if (effect === "credits" || effect === "top-up") {
    // A top-up is of no use under a limit of 0.
    state.records = state.records.filter(({ limit }) => effect === "top-up" && limit === 0);
    Object.assign(state, { hasOthers: effect === "top-up" && state.hasOthers, othersEnd: 0 });
    return;
  }

  const isKnown = after !== undefined && (effect === "rearms" || before !== undefined);
  if (!isKnown) {
    state.records = [];
    leaveOpen(state, change);
  } else if (after > state.level && (effect === "rearms" || after > (before as number))) {
    Object.assign(state, { records: [], hasOthers: false, othersEnd: 0 });
  }
}

/** Returns whether the level is sent, or `undefined` if that is unspecified. */
function predict(warnings: RemainingWarnings, state: LevelState, change: Change): boolean | undefined {
  const { now, plan, before, after, effect, amount, isRejected, hasPurchases, highestLimit } = change;
  const { level, records } = state;
  if (plan === undefined || after === undefined) {
    leaveOpen(state, change);
    return undefined;
  }

  const running = records.filter((record) => isRunning(record, now));
  const hasEnded = running.length < records.length;
  const isCovered = running.some((record) => covers(record, plan));
  const needsPurchase =
    isRejected && level === REMAINING_LEVELS[0] && amount > after && amount <= warnings.purchase;
  // A call that only looks, or that an isolate has rejected, may not begin the period at the owner.
  if (!isRejected && effect !== "looks") {
    state.records = running;
  } else if (hasEnded) {
    leaveOpen(state, change);
  }
  if (isCovered || (after > level && !needsPurchase)) {
    return false;
  }

  // A level above the whole quota is not meant for a customer without purchases.
  const isMeant = hasPurchases || level < plan.limit;
  if (!isMeant && warnings.purchase === 0 && (highestLimit ?? Infinity) <= level) {
    return false;
  }
  if (!isMeant || isRejected || warnings.awaitsFall === "unknown") {
    leaveOpen(state, change);
    return undefined;
  }
  if (warnings.awaitsFall !== false) {
    return false;
  }

  // A customer who is already at the level when a plan or a period begins inherits a record of it.
  const wasAt = effect === "override" || (before ?? 0) <= level;
  const isNewPlan = plan.limit !== warnings.plan?.limit || plan.window !== warnings.plan.window;
  const isInherited = wasAt && (hasEnded || (isNewPlan && running.length > 0));
  const mayBeCovered = state.hasOthers && (wasAt || plan.limit === 0 || state.othersEnd > now);
  if (mayBeCovered || (isInherited && before === undefined)) {
    leaveOpen(state, change);
    return undefined;
  }

  state.records.push(plan);
  if (plan.end <= now) {
    leaveOpen(state, change);
  }
  return !isInherited;
}

/** A purchase rearms the levels, but they are sent only after the remaining quota falls, or a request is rejected. */
function watchForFall(warnings: RemainingWarnings, { before, after, isRejected }: Change): void {
  const { awaitsFall } = warnings;
  if (awaitsFall === false) {
    return;
  }

  const highest = Math.max(before ?? 0, awaitsFall === "unknown" ? 0 : awaitsFall);
  if (after !== undefined && after < highest) {
    warnings.awaitsFall = false;
  } else {
    const isKnown = after !== undefined && before !== undefined && awaitsFall !== "unknown" && !isRejected;
    warnings.awaitsFall = isKnown ? after : "unknown";
  }
}

/** Changes the state, and returns the warnings of each level for which they are specified. */
export function predictRemainingWarnings(
  warnings: RemainingWarnings,
  change: Change,
): Record<string, unknown> {
  const { after, effect, amount, isBurst } = change;
  const isPurchase = effect === "credits" || effect === "top-up";
  if (isPurchase) {
    Object.assign(warnings, { purchase: amount, awaitsFall: after ?? "unknown" });
  } else {
    watchForFall(warnings, change);
  }

  const expected: Record<string, unknown> = {};
  for (const state of warnings.states) {
    if (effect !== "none" && effect !== "looks") {
      rearm(state, change);
    }
    const isSent = !isPurchase && predict(warnings, state, change);
    if (isSent !== undefined) {
      expected[`left${state.level}`] = isSent ? [isBurst || after] : [];
    }
  }
  warnings.plan = change.plan;
  return expected;
}
