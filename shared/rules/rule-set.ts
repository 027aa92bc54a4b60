/** The set of rules that cover a request, with everything that follows from it. */

import type { RuleChange } from "../protocol/change.ts";
import { denies, type Rule } from "./rule.ts";

/** Sets that an isolate remembers, about 500 bytes each. Further ones are built for each request. */
export const RULE_SETS_MAX = 1_024;

/** By rule: `shadow` or `off` while a change says so. */
export type ChangedModes = readonly RuleChange["mode"][];

/**
 * A set of rules in the order of the deployment. Equal sets are the same object, so most requests build none.
 */
export class RuleSet {
  /** Indexes into the deployment's rules, ascending. */
  readonly indexes: readonly number[];
  /**
   * Rules that deny requests and are reported to clients. Shadow rules and rules with `action.kind = "tag"`
   * are not.
   */
  readonly enforced: readonly Rule[];
  /** The rule that refuses these requests regardless of any count; `undefined` for none. */
  readonly refusedBy: Rule | undefined;
  #refused: Map<number, RuleSet> | undefined;
  readonly #family: RuleFamily;
  readonly #larger = new Map<number, RuleSet>();

  private constructor(family: RuleFamily, indexes: readonly number[], refusedBy?: Rule) {
    this.refusedBy = refusedBy;
    this.#family = family;
    this.indexes = indexes;
    this.enforced = indexes
      .filter((index) => !family.modes[index])
      .map((index) => family.rules[index] as Rule)
      .filter((rule) => family.enforce && denies(rule));
  }

  /**
   * The empty set, which other sets are built from with `and`.
   * @param enforce false makes every rule act as shadow
   */
  static none(rules: readonly Rule[], enforce = true, modes: ChangedModes = []): RuleSet {
    return new RuleSet({ rules, enforce, modes, made: 0 }, []);
  }

  /** This set with another rule, whose index must be higher than all others. */
  and(index: number): RuleSet {
    const known = this.#larger.get(index);
    if (known !== undefined) return known;
    if (this.#family.modes[index] === "off") return this;
    const larger = new RuleSet(this.#family, [...this.indexes, index], this.refusedBy);
    // Clients choose their paths and thereby the sets, so the number of remembered ones is limited.
    if (this.#family.made < RULE_SETS_MAX) {
      this.#family.made += 1;
      this.#larger.set(index, larger);
    }
    return larger;
  }

  /** This set with a refusal by the given rule. If the set is already refused, it stays the same. */
  refusing(index: number): RuleSet {
    const rule = this.#family.rules[index] as Rule;
    if (this.refusedBy !== undefined || !this.#family.enforce || !denies(rule)) return this;
    if (this.#family.modes[index]) return this;
    this.#refused ??= new Map();
    const known = this.#refused.get(index);
    if (known !== undefined) return known;
    const refused = new RuleSet(this.#family, this.indexes, rule);
    this.#refused.set(index, refused);
    return refused;
  }

  get isEmpty(): boolean {
    return this.indexes.length === 0 && this.refusedBy === undefined;
  }

  get rules(): readonly Rule[] {
    return this.indexes.map((index) => this.#family.rules[index] as Rule);
  }
}

/** Shared by all sets of a deployment. */
interface RuleFamily {
  readonly rules: readonly Rule[];
  readonly enforce: boolean;
  readonly modes: ChangedModes;
  /** The number of remembered sets. */
  made: number;
}
