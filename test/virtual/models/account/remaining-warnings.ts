/**
 * What the manual promises for `warn_remaining`. A level is `armed` if it must be announced when the customer falls to it,
 * `sent` if it must not, and `open` while the model cannot know what the owner has seen.
 */
import { REMAINING_LEVELS, RULE } from "./program.ts";

type State =
  /** An upgrade arms a level only for limits from `from` on. */
  | { readonly is: "armed"; readonly from: number }
  | { readonly is: "sent"; readonly at: number }
  | { readonly is: "open" };

export interface RemainingWarnings {
  states: State[];
  /** The highest limit of a plan that the owner has seen in this period, and the highest that it may have seen. */
  highest: number;
  mayBeHighest: number;
  /** `idle` after calls in a new period that have neither stated a plan nor lowered the quota. */
  period: "new" | "idle" | "used";
}

/** A figure is `undefined` if it is unspecified. */
export interface Change {
  readonly now: number;
  /** The limit of the customer's plan. */
  readonly limit: number | undefined;
  /** The limit that the call has stated. The owner may not have seen it. */
  readonly stated: number | undefined;
  /** What is left under that plan, before and after the call. */
  readonly before: number | undefined;
  readonly after: number | undefined;
  /** The whole quota before the call, with purchases. */
  readonly quota: number | undefined;
  /** A purchase or a reset `rearms` the levels. An override does so `if-raised`. */
  readonly effect: "rearms" | "if-raised" | "lowers" | "none";
  /** An isolate may reject a request from memory. */
  readonly reachesOwner: boolean;
  readonly isBurst: boolean;
  /** A new period of one plan is then none for the lower ones. */
  readonly hasPlanWindows: boolean;
}

const OPEN = { is: "open" } as const;

export const createRemainingWarnings = (): RemainingWarnings => ({
  states: REMAINING_LEVELS.map(() => OPEN),
  highest: 0,
  mayBeHighest: RULE.limit,
  period: "new",
});

function update(warnings: RemainingWarnings, getNext: (state: State, level: number) => State): void {
  warnings.states = warnings.states.map((state, index) => getNext(state, REMAINING_LEVELS[index] as number));
}

/** Call this if a period may have begun at `since` that the model does not follow. */
export function openWarningsBefore(warnings: RemainingWarnings, since: number): void {
  update(warnings, (state) => (state.is === "sent" && state.at < since ? OPEN : state));
  warnings.mayBeHighest = Number.POSITIVE_INFINITY;
}

function beginPeriod(
  warnings: RemainingWarnings,
  { limit, stated, before, effect, reachesOwner, hasPlanWindows }: Change,
): void {
  if (limit === undefined || before === undefined || !reachesOwner) {
    update(warnings, () => OPEN);
    warnings.highest = 0;
    warnings.period = stated === undefined && ["none", "rearms"].includes(effect) ? "idle" : "used";
    return;
  }

  const isFirstCall = warnings.period === "new";
  update(warnings, (state, level) => {
    if (before > level) {
      return { is: "armed", from: isFirstCall && !hasPlanWindows ? 0 : limit };
    }
    return isFirstCall && state.is === "sent" ? state : OPEN;
  });
  Object.assign(warnings, { highest: limit, period: "used" }, isFirstCall && { mayBeHighest: limit });
}

/** A higher plan than any in this period arms the levels below the new quota. A return to an earlier plan does not. */
function upgrade(warnings: RemainingWarnings, { limit, stated, before, reachesOwner }: Change): void {
  const to = limit ?? stated ?? 0;
  const isSeen = limit !== undefined && before !== undefined && reachesOwner;
  if (to > warnings.highest) {
    const raised = isSeen && to > warnings.mayBeHighest ? ({ is: "armed", from: to } as const) : OPEN;
    update(warnings, (state, level) =>
      state.is === "armed" || (isSeen && before <= level) ? state : raised,
    );
    warnings.highest = isSeen ? to : warnings.highest;
  }
  warnings.mayBeHighest = Math.max(warnings.mayBeHighest, to);
}

function rearm(warnings: RemainingWarnings, { before, after, effect }: Change): void {
  const isKnown = after !== undefined && (effect === "rearms" || before !== undefined);
  const isRaised = effect === "rearms" || !isKnown || after > (before as number);
  update(warnings, (state, level) => {
    if (!isRaised || (after !== undefined && after <= level)) {
      return state;
    }
    if (isKnown) {
      return { is: "armed", from: 0 };
    }
    return state.is === "armed" ? state : OPEN;
  });
}

/** Changes the state, and returns the warnings of each level for which they are specified. */
export function predictRemainingWarnings(
  warnings: RemainingWarnings,
  change: Change,
): Record<string, unknown> {
  const { now, limit, after, quota, effect, reachesOwner, isBurst } = change;
  if (warnings.period !== "used") {
    beginPeriod(warnings, change);
  }
  upgrade(warnings, change);
  if (effect === "rearms" || effect === "if-raised") {
    rearm(warnings, change);
  }

  const expected: Record<string, unknown> = {};
  const mayBeLowerPlan = (limit ?? 0) < warnings.mayBeHighest;
  const predict = (state: State, level: number): State => {
    if (state.is === "sent" || (after !== undefined && after > level)) {
      expected[`left${level}`] = [];
      return state;
    }
    if (after === undefined || !reachesOwner) {
      return OPEN;
    }
    // A level above the whole quota of a lower plan waits for the highest one.
    if (mayBeLowerPlan && (quota ?? 0) <= level) {
      const isLowerPlan = limit !== undefined && quota !== undefined && limit < warnings.highest;
      Object.assign(expected, isLowerPlan && { [`left${level}`]: [] });
      return isLowerPlan && state.is === "armed" ? { is: "armed", from: warnings.mayBeHighest } : OPEN;
    }
    if (state.is === "armed" && (limit ?? 0) >= state.from) {
      expected[`left${level}`] = [isBurst || after];
      return { is: "sent", at: now };
    }
    return mayBeLowerPlan ? OPEN : { is: "sent", at: 0 };
  };
  update(warnings, predict);
  return expected;
}
