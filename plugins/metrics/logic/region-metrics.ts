/** The metrics that a hub returns for its region. */

import type { SheddingPeriod } from "../../../shared/hub/periods.ts";
import type { Rule } from "../../../shared/rules/rule.ts";

/** The counters that an isolate reports, and that its hub adds up. */
export interface TallyReading {
  readonly rules: readonly RuleCounts[];
  readonly unlimited: number;
  readonly faults: number;
  /** Requests that were charged an estimate. An isolate omits 0. */
  readonly unreadCosts?: number;
  readonly heard: number;
  /** The number of replies from busy owners. */
  readonly busy: number;
  /** The number of clients that the table evicted while their usage still counted. */
  readonly replacements: number;
  /** The number of round trips to owners by bucket, and their total time in ms. */
  readonly asks: readonly number[];
  readonly askMs: number;
}

/** All counters of a hub. */
export interface RegionMetrics extends TallyReading {
  readonly unreadCosts: number;
  readonly pops: readonly PopGauges[];
  /** The lowest automatic threshold in effect, by rule name. */
  readonly thresholds: ReadonlyMap<string, number>;
  /**
   * The number of clients that this hub detected and claimed because many isolates saw them, by rule name.
   */
  readonly found: ReadonlyMap<string, number>;
  /** Includes periods that have ended. */
  readonly shedding: readonly SheddingPeriod[];
}

/** The current state of a POP's isolates. */
export interface PopGauges {
  readonly pop: string;
  readonly isolates: number;
  /** The longest time that any of these isolates has been without a connection to this hub. */
  readonly watchAgeMs: number;
  readonly entries: number;
  readonly capacity: number;
}

/** The decisions at one POP. */
export interface PopTotals {
  readonly pop: string;
  isolates: number;
  readonly rules: Record<string, readonly number[]>;
  unlimited: number;
}

/** The decisions under one rule. */
export interface RuleCounts {
  readonly version: string;
  readonly name: string;
  readonly mode: Rule["mode"];
  /** One number for each of `OUTCOMES`, in that order. */
  readonly counts: readonly number[];
  /** Degraded decisions, in the order of `DEGRADED_CAUSES`. */
  readonly degraded: readonly number[];
  /** Additional counters, such as the one at `PAID_BY_LEASE`. */
  readonly further: readonly number[];
}
