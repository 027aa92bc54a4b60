/**
 * Tracks when an isolate lost contact with the owners of a rule, and when it recovered.
 *
 *    healthy ──a degraded decision──▶ degraded
 *    degraded ──a decision by an owner, or DEGRADED_RECOVERY without a degraded decision──▶ healthy
 */

import type { DurationMs } from "../../time.ts";
import { after, durationMs, type EpochMs } from "../../time.ts";
import type { DecisionSource } from "../decision-source.ts";
import type { FailureCause } from "./outage.ts";

/** A rule counts as recovered after this time without a degraded decision. */
export const DEGRADED_RECOVERY: DurationMs = durationMs(10_000);

/** The rule's current degraded period. */
interface DegradedPeriod {
  /**
   * When an owner was first unreachable. `undefined` if no owner was contacted, for example because there
   * were too many new clients.
   */
  readonly unreachableAt: EpochMs | undefined;
  readonly lastAt: EpochMs;
  readonly decisions: number;
}

export type DegradedChange =
  | { readonly kind: "start"; readonly ruleIndex: number }
  | { readonly kind: "end"; readonly ruleIndex: number; readonly decisions: number };

export class DegradedTracker {
  readonly #periods = new Map<number, DegradedPeriod>();

  /** True if any rule is degraded. Otherwise, requests that contacted no owner can skip this tracker. */
  get isActive(): boolean {
    return this.#periods.size > 0;
  }

  /** Records a decision. Returns the periods that begin or end with it. */
  recordDecision(
    ruleIndex: number,
    source: DecisionSource,
    now: EpochMs,
    cause?: FailureCause,
  ): readonly DegradedChange[] {
    const ended = this.#endRecovered(now);
    const period = this.#periods.get(ruleIndex);
    if (source === "owner" && period !== undefined) {
      return [...ended, this.#end(ruleIndex, period)];
    }
    if (source !== "degraded") {
      return ended;
    }
    const isUnreachable = cause === "deadline" || cause === "unreachable" || cause === "overloaded";
    const unreachableAt = period?.unreachableAt ?? (isUnreachable ? now : undefined);
    this.#periods.set(ruleIndex, {
      unreachableAt,
      lastAt: now,
      decisions: (period?.decisions ?? 0) + 1,
    });
    return period === undefined ? [...ended, { kind: "start", ruleIndex }] : ended;
  }

  /** Returns the rules whose owners are unreachable, and since when. */
  listUnreachable(now: EpochMs): readonly (readonly [ruleIndex: number, since: EpochMs])[] {
    return Array.from(this.#periods).flatMap(([ruleIndex, { unreachableAt, lastAt }]) =>
      unreachableAt === undefined || after(lastAt, DEGRADED_RECOVERY) <= now
        ? []
        : [[ruleIndex, unreachableAt] as const],
    );
  }

  /** Ends the periods without a recent degraded decision, and returns them. */
  #endRecovered(now: EpochMs): readonly DegradedChange[] {
    const ended: DegradedChange[] = [];
    for (const [ruleIndex, period] of this.#periods) {
      if (after(period.lastAt, DEGRADED_RECOVERY) <= now) {
        ended.push(this.#end(ruleIndex, period));
      }
    }
    return ended;
  }

  #end(ruleIndex: number, { decisions }: DegradedPeriod): DegradedChange {
    this.#periods.delete(ruleIndex);
    return { kind: "end", ruleIndex, decisions };
  }
}
