/**
 * The oracle against which tools and tests measure the limiter: one central counter, without latency or leases. It sees
 * the requests in the order in which they were sent, and applies each rule's algorithm. It is deliberately naive, and
 * shares no code with the limiter.
 */
import type { DurationMs, EpochMs, WindowAlignment } from "../../shared/time.ts";

/** The fields of a rule that the counter needs. */
export interface CountedRule {
  readonly name: string;
  readonly limit: number;
  readonly algorithm: "fixed-window" | "sliding-window" | "token-bucket";
  /** The capacity of a token bucket. */
  readonly burst: number;
  /** The cost of each request. */
  readonly cost: number;
  /** The length of the first ban. */
  readonly blockFor?: DurationMs | undefined;
  /** The lengths of the following bans. */
  readonly blockAgain?: readonly DurationMs[] | undefined;
}

/** A rule that matches a request, with the request's key and the alignment of that key's windows. */
export interface Charge {
  readonly rule: CountedRule;
  readonly key: string;
  readonly grid: WindowAlignment;
}

/** The state of one key under one rule. */
interface KeyState {
  /** The allowed requests that still count, oldest first. */
  readonly admitted: { readonly at: number; readonly cost: number }[];
  spent: number;
  /** The bucket's level at the time `tokensAt`. */
  tokens: number;
  tokensAt: number;
  bannedUntil: number;
  /** The index of the next ban's length, as of the end of the last ban. */
  step: number;
}

/** Absorbs floating-point errors in fractional tokens. */
const EPSILON = 1e-9;

export class ExactCounter {
  readonly #states = new Map<string, KeyState>();

  /** Decides a request, and counts it if it fits under all of its rules. `at` must not decrease between calls. */
  admits(at: EpochMs, charges: readonly Charge[]): boolean {
    const rejecting = charges.find((charge) => this.fitsFrom(at, charge) > at);
    if (rejecting === undefined) {
      for (const charge of charges) {
        this.admit(at, charge);
      }
      return true;
    }
    const state = this.#getState(rejecting);
    const { blockFor, blockAgain = [] } = rejecting.rule;
    if (blockFor === undefined || state.bannedUntil > at) {
      return false;
    }
    const lengths = [blockFor, ...blockAgain];
    const step = Math.max(0, state.step - Math.floor((at - state.bannedUntil) / Math.max(...lengths)));
    state.bannedUntil = at + (lengths[step] ?? 0);
    state.step = Math.min(step + 1, blockAgain.length);
    return false;
  }

  /** Returns the earliest time from `at` on at which a cost fits, if nothing else is allowed. */
  fitsFrom(at: number, charge: Charge, cost: number = charge.rule.cost): number {
    const { rule, grid } = charge;
    const state = this.#getState(charge);
    if (state.bannedUntil > at) {
      return state.bannedUntil;
    }
    if (rule.algorithm === "token-bucket") {
      const missing = cost - getTokens(at, charge, state) - EPSILON;
      return missing <= 0 ? at : at + (missing * grid.lengthMs) / rule.limit;
    }
    const { admitted } = state;
    while (admitted[0] !== undefined && getExpiry(admitted[0].at, charge) <= at) {
      state.spent -= admitted.shift()?.cost ?? 0;
    }
    let spent = state.spent + cost;
    if (spent <= rule.limit) {
      return at;
    }
    for (const request of admitted) {
      spent -= request.cost;
      if (spent <= rule.limit) {
        return getExpiry(request.at, charge);
      }
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Counts a request, whether it fits or not. */
  admit(at: number, charge: Charge, cost: number = charge.rule.cost): void {
    const state = this.#getState(charge);
    if (charge.rule.algorithm === "token-bucket") {
      state.tokens = getTokens(at, charge, state) - cost;
      state.tokensAt = at;
      return;
    }
    state.admitted.push({ at, cost });
    state.spent += cost;
  }

  #getState({ rule, key }: Charge): KeyState {
    const name = `${rule.name} ${key}`;
    const known = this.#states.get(name);
    if (known !== undefined) {
      return known;
    }
    const fresh = { admitted: [], spent: 0, tokens: rule.burst, tokensAt: 0, bannedUntil: 0, step: 0 };
    this.#states.set(name, fresh);
    return fresh;
  }
}

/** Returns the index of the window that contains `at`. */
export const getWindowIndex = (grid: WindowAlignment, at: number): number =>
  Math.floor((at - grid.offsetMs) / grid.lengthMs);

/** Returns the time at which a request stops counting. */
const getExpiry = (at: number, { rule, grid }: Charge): number =>
  rule.algorithm === "fixed-window"
    ? grid.offsetMs + (getWindowIndex(grid, at) + 1) * grid.lengthMs
    : at + grid.lengthMs;

const getTokens = (at: number, { rule, grid }: Charge, { tokens, tokensAt: since }: KeyState): number =>
  Math.min(rule.burst, tokens + ((at - since) * rule.limit) / grid.lengthMs);
