/**
 * An isolate's counters: each decision once, the round trips of its lease requests, and the announcements
 * that it received. Snapshots only grow, and the counters use a fixed amount of memory. Counting a request
 * takes a few nanoseconds.
 */

import type { Decision } from "../../../shared/isolate/decision.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import {
  DEGRADED_CAUSES,
  EXTRA_COUNTER_COUNT,
  getLatencyBucket,
  getOutcomeIndex,
  LATENCY_BUCKET_COUNT,
  OUTCOME_COUNT,
  PAID_BY_LEASE,
} from "./outcomes.ts";
import type { RuleCounts, TallyReading } from "./region-metrics.ts";

export class Tally {
  readonly rules: readonly Rule[];
  /** All counters in one array, so that they can be copied, compared and subtracted together. */
  readonly #counts: Float64Array;
  /** The highest value of each counter in any snapshot. */
  readonly #reported: Float64Array;
  /** The part of each counter that snapshots leave out. */
  readonly #withheld: Float64Array;
  readonly #degradedOffset: number;
  readonly #extraOffset: number;
  readonly #latencyOffset: number;
  readonly #scalarOffset: number;
  #previousEvictions = 0;

  constructor(rules: readonly Rule[]) {
    this.rules = rules;
    this.#degradedOffset = rules.length * OUTCOME_COUNT;
    this.#extraOffset = this.#degradedOffset + rules.length * DEGRADED_CAUSES.length;
    this.#latencyOffset = this.#extraOffset + rules.length * EXTRA_COUNTER_COUNT;
    this.#scalarOffset = this.#latencyOffset + LATENCY_BUCKET_COUNT;
    this.#counts = new Float64Array(this.#scalarOffset + SCALAR_COUNT);
    this.#reported = this.#counts.slice();
    this.#withheld = this.#counts.slice();
  }

  /**
   * Counts a decision under the rule it names.
   * @param ruleIndex avoids a search where the index is known
   */
  countDecision(decision: Decision, ruleIndex?: number): void {
    this.#addDecision(this.#counts, decision, 1, ruleIndex);
  }

  /**
   * Takes a decision back, or without one a request that no rule covers. If a snapshot already has it, the next decision of its kind is omitted instead, because
   * Prometheus treats a counter that shrinks as restarted.
   */
  retractDecision(decision: Decision | undefined): void {
    this.#addDecision(this.#counts, decision, -1);
  }

  /** Leaves these counted decisions out of snapshots until the next call, because they may still be taken back. */
  withhold(decisions: readonly (Decision | undefined)[]): void {
    this.#withheld.fill(0);
    for (const decision of decisions) {
      this.#addDecision(this.#withheld, decision, 1);
    }
  }

  #addDecision(counts: Float64Array, decision: Decision | undefined, by: number, ruleIndex?: number): void {
    if (decision === undefined) {
      (counts[this.#scalarOffset + UNLIMITED] as number) += by;
      return;
    }

    const index = ruleIndex ?? this.rules.indexOf(decision.rule);
    // Another limiter has counted the decision.
    if (index < 0) {
      return;
    }

    (counts[index * OUTCOME_COUNT + getOutcomeIndex(decision.how, decision.admitted)] as number) += by;
    if (decision.cause !== undefined) {
      const cause = DEGRADED_CAUSES.indexOf(decision.cause);
      (counts[this.#degradedOffset + index * DEGRADED_CAUSES.length + cause] as number) += by;
    }
  }

  /** Counts a request that no rule covers. */
  countUnlimited(): void {
    this.#add(this.#scalarOffset + UNLIMITED);
  }

  /** Counts a fault in the limiter, after which the request failed open. */
  countFault(): void {
    this.#add(this.#scalarOffset + FAULTS);
  }

  /** Counts a request that was charged an estimate, because its cost could not be read. */
  countUnreadCost(): void {
    this.#add(this.#scalarOffset + UNREAD_COSTS);
  }

  /** Counts a reply to a lease request, and its round-trip time. */
  countRoundTrip(ms: number): void {
    this.#add(this.#latencyOffset + getLatencyBucket(ms));
    this.#add(this.#scalarOffset + LATENCY_MS, Math.max(0, ms));
  }

  /** Counts a reply in which the owner reported that it is busy. */
  countBusyReply(): void {
    this.#add(this.#scalarOffset + BUSY);
  }

  /** @param total the number of clients that the table has evicted early since it was created */
  updateEvictions(total: number): void {
    this.#add(this.#scalarOffset + EVICTIONS, total - this.#previousEvictions);
    this.#previousEvictions = total;
  }

  /** Adds the requests paid from a lease, by rule, and resets the given array to 0. */
  drainPaidByLease(paid: Float64Array): void {
    for (const [index, requests] of paid.entries()) {
      this.#add(this.#extraOffset + index * EXTRA_COUNTER_COUNT + PAID_BY_LEASE, requests);
    }
    paid.fill(0);
  }

  /** Counts received announcements. */
  countAnnouncements(count: number): void {
    this.#add(this.#scalarOffset + ANNOUNCEMENTS, count);
  }

  #add(index: number, by = 1): void {
    this.#counts[index] = (this.#counts[index] as number) + by;
  }

  #getReportable(index: number): number {
    return (this.#counts[index] as number) - (this.#withheld[index] as number);
  }

  /** A copy of all counters. */
  snapshot(): TallySnapshot {
    const counts = this.#reported.map((reported, index) => Math.max(reported, this.#getReportable(index)));
    this.#reported.set(counts);
    return new TallySnapshot(counts);
  }

  /** Subtracts the counters of an earlier snapshot. */
  subtract(snapshot: TallySnapshot): void {
    for (const [index, count] of snapshot.counts.entries()) {
      this.#add(index, -count);
      (this.#reported[index] as number) -= count;
    }
  }

  /** Returns the number of requests counted since a snapshot, and whether any counter has changed. */
  diffSince(snapshot: TallySnapshot | undefined): {
    readonly requests: number;
    readonly hasChanges: boolean;
  } {
    let requests = 0;
    let hasChanges = false;
    for (let index = 0; index < this.#counts.length; index++) {
      const delta = this.#getReportable(index) - (snapshot?.counts[index] ?? 0);
      if (delta <= 0) {
        continue;
      }
      hasChanges = true;
      if (index < this.#degradedOffset || index === this.#scalarOffset + UNLIMITED) {
        requests += delta;
      }
    }
    return { requests, hasChanges };
  }

  /** Converts a snapshot to named fields. Rules without requests are omitted. */
  toReading({ counts }: TallySnapshot): TallyReading {
    const rows = new Map<string, RuleCounts>();
    for (const [index, { ruleId, name, mode }] of this.rules.entries()) {
      const outcomes = sliceCounts(counts, index * OUTCOME_COUNT, OUTCOME_COUNT);
      if (outcomes.every((count) => count === 0)) {
        continue;
      }
      const causes = sliceCounts(
        counts,
        this.#degradedOffset + index * DEGRADED_CAUSES.length,
        DEGRADED_CAUSES.length,
      );
      const further = sliceCounts(
        counts,
        this.#extraOffset + index * EXTRA_COUNTER_COUNT,
        EXTRA_COUNTER_COUNT,
      );
      // Hubs expect one row per version, which the plans of a rule may share.
      const known = rows.get(ruleId);
      rows.set(ruleId, {
        version: ruleId,
        name,
        mode,
        counts: addVectors(outcomes, known?.counts),
        degraded: addVectors(causes, known?.degraded),
        further: addVectors(further, known?.further),
      });
    }
    const rules = [...rows.values()];
    const scalar = (index: number): number => counts[this.#scalarOffset + index] ?? 0;
    return {
      rules,
      unlimited: scalar(UNLIMITED),
      faults: scalar(FAULTS),
      ...(scalar(UNREAD_COSTS) > 0 && { unreadCosts: scalar(UNREAD_COSTS) }),
      heard: scalar(ANNOUNCEMENTS),
      busy: scalar(BUSY),
      replacements: scalar(EVICTIONS),
      asks: sliceCounts(counts, this.#latencyOffset, LATENCY_BUCKET_COUNT),
      askMs: scalar(LATENCY_MS),
    };
  }
}

/** Indexes of the counters that do not belong to a rule. */
const UNLIMITED = 0;
const FAULTS = 1;
const ANNOUNCEMENTS = 2;
const LATENCY_MS = 3;
const BUSY = 4;
const EVICTIONS = 5;
const UNREAD_COSTS = 6;
const SCALAR_COUNT = 7;

const sliceCounts = (counts: Float64Array, from: number, length: number): number[] =>
  Array.from(counts.subarray(from, from + length));

const addVectors = (counts: readonly number[], other: readonly number[] = []): number[] =>
  counts.map((count, index) => count + (other[index] ?? 0));

/** A snapshot of a tally. */
export class TallySnapshot {
  readonly counts: Float64Array;

  constructor(counts: Float64Array) {
    this.counts = counts;
  }
}
