/**
 * The temporary changes of one rule: when each was made, when it reached each isolate, and which limits may therefore
 * apply to a request.
 */
import type { RuleChange } from "../../../shared/protocol/change.ts";
import { withLimit } from "../../../shared/protocol/limit.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { Isolate } from "../isolate.ts";
import { getCapacity } from "./capacity.ts";

export interface Limit {
  readonly limit: number;
  /** The largest cost that fits at once. For a token bucket, this is the burst. */
  readonly capacity: number;
}

/** A change with a virtual time. */
interface TimedChange {
  readonly change: RuleChange;
  readonly at: number;
}

export class ChangeHistory {
  readonly #rule: Rule;
  /** Oldest first. */
  readonly made: TimedChange[] = [];
  /** When each change reached each isolate. */
  readonly #received = new Map<Isolate, TimedChange[]>();

  constructor(rule: Rule) {
    this.#rule = rule;
  }

  recordDelivery(isolate: Isolate, change: RuleChange, at: number): void {
    this.#received.getOrInsert(isolate, []).push({ change, at });
  }

  /** Returns the newest change that an isolate had received by then. */
  getReceived(isolate: Isolate, then: number): RuleChange | undefined {
    const received = (this.#received.get(isolate) ?? []).filter(({ at }) => at <= then);
    return received.map(({ change }) => change).sort((a, b) => b.id - a.id)[0];
  }

  getLimit(change?: RuleChange): Limit {
    const rule = change?.limit === undefined ? this.#rule : withLimit(this.#rule, change.limit);
    return { limit: rule.limit, capacity: getCapacity(rule) };
  }

  /**
   * Lists the limits that may apply to an isolate between two times. These are the limits of the change that it has
   * received, and of newer changes that other isolates may have sent to the owner. The deployed limit is included
   * wherever one of those does not replace it.
   * @param maxErrorMs how early or late a change may end because of clock errors
   */
  limits(isolate: Isolate, from: number, until: number, maxErrorMs: number): readonly Limit[] {
    const received = this.getReceived(isolate, from);
    // An isolate sends no change once all have ended by its clock. An owner with a slower clock may still apply an
    // older one.
    const least = received === undefined || received.keptUntil <= until + maxErrorMs ? 0 : received.id;
    const possible = this.made.filter(({ change, at }) => change.id >= least && at <= until);
    const limits = possible.flatMap(({ change }) => [
      ...(change.until + maxErrorMs >= from ? [this.getLimit(change)] : []),
      ...(change.until - maxErrorMs <= until ? [this.getLimit()] : []),
    ]);
    return received === undefined ? [this.getLimit(), ...limits] : limits;
  }

  /**
   * Returns the lowest rate at which a bucket can have refilled between two times. Its owner may have missed the manual
   * end of a change.
   */
  slowest(from: number, until: number): number {
    const held = this.made.filter(({ change, at }) => at - 1 <= until && change.until >= from);
    return Math.min(this.#rule.limit, ...held.map(({ change }) => this.getLimit(change).limit));
  }
}
