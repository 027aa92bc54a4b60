/**
 * A bounded set of claims that forgets none. When it is full, the rule with the most claims loses those that end first,
 * and sheds until they have ended (`protocol/shedding.ts`). Hubs and isolates both use it.
 */
import { type EpochMs, later, NEVER } from "./time.ts";

/** Stands for the version of a claim's rule if release 0.5.0 has stored the claim. If it sheds, all rules do. */
export const UNKNOWN_RULE = "";

/** A full set frees this fraction of its capacity, so that it need not sort its claims for each new one. */
const FREED_FRACTION = 1 / 8;

export interface RuleClaims<Key> {
  readonly ends: Map<Key, EpochMs>;
  /** Until this time, all clients of the rule count as claimed. */
  shedsUntil: EpochMs;
}

export class ClaimSet<Key> {
  /** By rule version. */
  readonly rules: Map<string, RuleClaims<Key>> = new Map();
  readonly #capacity: number;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get size(): number {
    let size = 0;
    for (const { ends } of this.rules.values()) {
      size += ends.size;
    }
    return size;
  }

  getEnd(ruleVersion: string, key: Key): EpochMs {
    return this.rules.get(ruleVersion)?.ends.get(key) ?? NEVER;
  }

  getSheddingEnd(ruleVersion: string): EpochMs {
    return this.rules.get(ruleVersion)?.shedsUntil ?? NEVER;
  }

  /** Sets the end of a claim. An end that is not in the future deletes it. */
  set(ruleVersion: string, key: Key, end: EpochMs, now: EpochMs): void {
    if (end > now) {
      this.#getRule(ruleVersion).ends.set(key, end);
    } else {
      this.rules.get(ruleVersion)?.ends.delete(key);
    }
    if (this.size > this.#capacity) {
      this.#shrink(now);
    }
  }

  shed(ruleVersion: string, until: EpochMs): void {
    const rule = this.#getRule(ruleVersion);
    rule.shedsUntil = later(rule.shedsUntil, until);
  }

  /** Returns true if anything had ended. */
  deleteExpired(now: EpochMs): boolean {
    const before = this.size + this.rules.size;
    for (const [ruleVersion, { ends, shedsUntil }] of this.rules) {
      for (const [key, end] of ends) {
        if (end <= now) {
          ends.delete(key);
        }
      }
      if (ends.size === 0 && shedsUntil <= now) {
        this.rules.delete(ruleVersion);
      }
    }
    return this.size + this.rules.size < before;
  }

  #getRule(ruleVersion: string): RuleClaims<Key> {
    const rule = this.rules.get(ruleVersion) ?? { ends: new Map(), shedsUntil: NEVER };
    this.rules.set(ruleVersion, rule);
    return rule;
  }

  #shrink(now: EpochMs): void {
    this.deleteExpired(now);
    const freed = Math.ceil(FREED_FRACTION * this.#capacity);
    const excess = this.size + freed - this.#capacity;
    if (excess <= 0) {
      return;
    }
    // A rule that sheds already goes first. Otherwise its flood would displace the claims of other rules.
    const rank = ({ ends, shedsUntil }: RuleClaims<Key>): number =>
      ends.size + (shedsUntil > now && ends.size >= excess ? this.#capacity : 0);
    const rule = [...this.rules.values()].reduce((a, b) => (rank(b) > rank(a) ? b : a));
    for (const [key, end] of [...rule.ends].sort((a, b) => a[1] - b[1]).slice(0, excess)) {
      rule.ends.delete(key);
      rule.shedsUntil = later(rule.shedsUntil, end);
    }
  }
}
