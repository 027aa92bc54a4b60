/** Records which of a limiter's rules its middlewares apply, and which of them count by a function's key. */

/** Stands for all rules that a middleware applies without naming them. No rule has this name. */
export const EVERY_RULE = " ";

/** Bounds the sets, because a handler may create a middleware with a new name for each request. */
const NAMES_MAX = 256;

export class RuleUses {
  readonly #applied = new Set<string>();
  readonly #keyed = new Set<string>();

  /**
   * @param applied the rules of a middleware
   * @param keyed those of them for which it has a key function
   */
  add(applied: Iterable<string>, keyed: Iterable<string>): this {
    for (const name of applied) {
      if (this.#applied.size < NAMES_MAX) {
        this.#applied.add(name);
      }
    }
    for (const name of keyed) {
      if (this.#keyed.size < NAMES_MAX) {
        this.#keyed.add(name);
      }
    }
    return this;
  }

  merge(other: RuleUses): void {
    this.add(other.#applied, other.#keyed);
  }

  /** True if a middleware applies this rule to the requests that it matches. */
  isApplied(name: string): boolean {
    return this.#applied.has(name) || this.#applied.has(EVERY_RULE);
  }

  /** True if a middleware names this rule, or applies it as its table's only rule. It then needs no `match`. */
  isNamed(name: string): boolean {
    return this.#applied.has(name);
  }

  hasKeyFunction(name: string): boolean {
    return this.#keyed.has(name) || this.#keyed.has(EVERY_RULE);
  }
}
