/**
 * The exact counter that tools measure the limiter against: one place, no distance, no credit. It sees the same requests in
 * the order in which they were sent and applies each rule's own algorithm: a sliding window holds in any interval of that
 * length, a fixed one in the key's own windows. It is deliberately naive and shares no code with the limiter.
 */
import type { DurationMs, EpochMs, WindowAlignment } from "../../shared/time.ts";

/** What the counter must know of a rule. */
export interface CountedRule {
  readonly name: string;
  readonly limit: number;
  readonly algorithm: "fixed-window" | "sliding-window" | "token-bucket";
  /** What a full bucket holds. */
  readonly burst: number;
  /** What each request costs. */
  readonly cost: number;
  /** How long a denied key stays barred. */
  readonly blockFor?: DurationMs | undefined;
  /** The same for each further time in a row. */
  readonly blockAgain?: readonly DurationMs[] | undefined;
}

/** One rule that a request falls under, and the request's key in it. */
export interface Charge {
  readonly rule: CountedRule;
  readonly key: string;
  readonly grid: WindowAlignment;
}

/** What is known of one key under one rule. */
interface Count {
  /** What was admitted and still counts, oldest first. */
  readonly admitted: { readonly at: number; readonly cost: number }[];
  spent: number;
  /** The bucket's level, and when it was that. */
  tokens: number;
  tokensAt: number;
  barredUntil: number;
  /** The place of the next block among the rule's, if it came as the last one ends. */
  step: number;
}

/** Thirds of a token do not add up in binary. */
const SLACK = 1e-9;

export class ExactCounter {
  readonly #counts = new Map<string, Count>();

  /**
   * Whether an exact limiter would admit a request at `at`. All its rules must have room; a denied request
   * counts in none of them. Times must not go back.
   */
  admits(at: EpochMs, charges: readonly Charge[]): boolean {
    const denying = charges.find((charge) => this.fitsFrom(at, charge) > at);
    if (denying === undefined) {
      for (const charge of charges) this.admit(at, charge);
      return true;
    }
    const count = this.#countOf(denying);
    const { blockFor, blockAgain = [] } = denying.rule;
    if (blockFor === undefined || count.barredUntil > at) return false;
    const lengths = [blockFor, ...blockAgain];
    const step = Math.max(0, count.step - Math.floor((at - count.barredUntil) / Math.max(...lengths)));
    count.barredUntil = at + (lengths[step] ?? 0);
    count.step = Math.min(step + 1, blockAgain.length);
    return false;
  }

  /** From when on a cost fits, if nothing more is admitted; `at` if it fits at once. */
  fitsFrom(at: number, charge: Charge, cost: number = charge.rule.cost): number {
    const { rule, grid } = charge;
    const count = this.#countOf(charge);
    if (count.barredUntil > at) return count.barredUntil;
    if (rule.algorithm === "token-bucket") {
      const missing = cost - tokensAt(at, charge, count) - SLACK;
      return missing <= 0 ? at : at + (missing * grid.lengthMs) / rule.limit;
    }
    const { admitted } = count;
    while (admitted[0] !== undefined && endOf(admitted[0].at, charge) <= at)
      count.spent -= admitted.shift()?.cost ?? 0;
    let spent = count.spent + cost;
    if (spent <= rule.limit) return at;
    for (const one of admitted) {
      spent -= one.cost;
      if (spent <= rule.limit) return endOf(one.at, charge);
    }
    return Number.POSITIVE_INFINITY;
  }

  /** A request was admitted, whether it fits or not. */
  admit(at: number, charge: Charge, cost: number = charge.rule.cost): void {
    const count = this.#countOf(charge);
    if (charge.rule.algorithm === "token-bucket") {
      count.tokens = tokensAt(at, charge, count) - cost;
      count.tokensAt = at;
      return;
    }
    count.admitted.push({ at, cost });
    count.spent += cost;
  }

  #countOf({ rule, key }: Charge): Count {
    const name = `${rule.name} ${key}`;
    const known = this.#counts.get(name);
    if (known !== undefined) return known;
    const fresh = { admitted: [], spent: 0, tokens: rule.burst, tokensAt: 0, barredUntil: 0, step: 0 };
    this.#counts.set(name, fresh);
    return fresh;
  }
}

/** The number of the key's window that holds `at`. */
export const windowIndex = (grid: WindowAlignment, at: number): number =>
  Math.floor((at - grid.offsetMs) / grid.lengthMs);

/** When a request no longer counts. */
const endOf = (at: number, { rule, grid }: Charge): number =>
  rule.algorithm === "fixed-window"
    ? grid.offsetMs + (windowIndex(grid, at) + 1) * grid.lengthMs
    : at + grid.lengthMs;

const tokensAt = (at: number, { rule, grid }: Charge, { tokens, tokensAt: since }: Count): number =>
  Math.min(rule.burst, tokens + ((at - since) * rule.limit) / grid.lengthMs);
