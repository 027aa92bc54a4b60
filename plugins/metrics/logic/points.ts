/**
 * Analytics Engine data points for denials and claims. Data points are rate-limited, so each has a weight.
 * For each event type and rule, the weights add up to the number of events.
 */
import { Budget } from "../../../shared/budget.ts";
import type { DecisionSource } from "../../../shared/isolate/decision-source.ts";

import type { KeyHash } from "../../../shared/protocol/policy.ts";
import type { EpochMs } from "../../../shared/time.ts";

/**
 * The burst size and the per-second rate of data points for one isolate or Durable Object. Analytics Engine
 * is billed by the data point.
 */
export const POINTS_PER_SECOND = 10;

export interface PointEvent {
  readonly event: "denial" | "claim";
  /** The rule's name. */
  readonly rule: string;
  readonly pop: string;
  readonly how: DecisionSource;
  /** The cost of the denied request; for a claim, the cost that its owner has counted. */
  readonly cost: number;
  /** Called only if the point is written. */
  readonly key: () => KeyHash;
}

/** The argument of `writeDataPoint`. */
export interface DataPoint {
  /** Event, rule, POP, decision source, key hash. */
  readonly blobs: [string, string, string, string, string];
  /** Cost, and the number of events that the point represents. */
  readonly doubles: [number, number];
  /** The rule. */
  readonly indexes: [string];
}

/** Rate-limits the data points of one isolate or Durable Object. */
export class DataPointSampler {
  readonly #budget = new Budget(POINTS_PER_SECOND, POINTS_PER_SECOND);
  /** Events since the last written point, by event and rule. */
  readonly #skipped = new Map<string, number>();

  /**
   * Returns the data point for an event, or `undefined` above the rate limit. Skipped events add to the
   * weight of the next data point.
   */
  sample({ event, rule, pop, how, cost, key }: PointEvent, now: EpochMs): DataPoint | undefined {
    const kind = `${event} ${rule}`;
    const weight = (this.#skipped.get(kind) ?? 0) + 1;
    if (!this.#budget.take(now)) {
      this.#skipped.set(kind, weight);
      return undefined;
    }
    this.#skipped.delete(kind);
    return {
      blobs: [event, rule, pop, how, key()],
      doubles: [cost, weight],
      indexes: [rule],
    };
  }
}
