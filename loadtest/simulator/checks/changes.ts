/** The changes of one rule: when each was made, when each isolate has to go by it, and which limits may therefore have decided a request. */
import type { RuleChange } from "../../../shared/protocol/change.ts";
import { withLimit } from "../../../shared/protocol/limit.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { Isolate } from "../isolate.ts";
import { getCapacity } from "./capacity.ts";

export interface Limit {
  readonly limit: number;
  /** What fits at once: of a bucket, its burst. */
  readonly capacity: number;
}

/** A change, and a moment of it in virtual time, ms. */
interface Dated {
  readonly change: RuleChange;
  readonly at: number;
}

export class Changes {
  readonly #rule: Rule;
  /** Oldest first. */
  readonly made: Dated[] = [];
  /** When each reached an isolate. */
  readonly #heard = new Map<Isolate, Dated[]>();

  constructor(rule: Rule) {
    this.#rule = rule;
  }

  hears(isolate: Isolate, change: RuleChange, at: number): void {
    this.#heard.set(isolate, [...(this.#heard.get(isolate) ?? []), { change, at }]);
  }

  /** The newest that had reached an isolate by then. */
  heardBy(isolate: Isolate, then: number): RuleChange | undefined {
    const heard = (this.#heard.get(isolate) ?? []).filter(({ at }) => at <= then);
    return heard.map(({ change }) => change).sort((a, b) => b.id - a.id)[0];
  }

  limitOf(change?: RuleChange): Limit {
    const rule = change?.limit === undefined ? this.#rule : withLimit(this.#rule, change.limit);
    return { limit: rule.limit, capacity: getCapacity(rule) };
  }

  /**
   * The limits that can decide for an isolate between two times: that of the change that it had heard of, and of newer ones, which
   * other isolates may have brought to the owner; and the deployed one where any of these does not say another.
   * @param wrongMs how far from its time a change may end
   */
  limits(isolate: Isolate, from: number, until: number, wrongMs: number): readonly Limit[] {
    const heard = this.heardBy(isolate, from);
    // Once all changes are over by its clock an isolate tells of none. An owner whose clock is behind may still go by an older one.
    const least = heard === undefined || heard.keptUntil <= until + wrongMs ? 0 : heard.id;
    const possible = this.made.filter(({ change, at }) => change.id >= least && at <= until);
    const limits = possible.flatMap(({ change }) => [
      ...(change.until + wrongMs >= from ? [this.limitOf(change)] : []),
      ...(change.until - wrongMs <= until ? [this.limitOf()] : []),
    ]);
    return heard === undefined ? [this.limitOf(), ...limits] : limits;
  }

  /** The lowest limit by which a bucket can have filled between two times: its owner may have missed the end of a change by hand. */
  slowest(from: number, until: number): number {
    const held = this.made.filter(({ change, at }) => at - 1 <= until && change.until >= from);
    return Math.min(this.#rule.limit, ...held.map(({ change }) => this.limitOf(change).limit));
  }
}
