/**
 * An isolate's counters: each decision once, the round trips of its Asks, and the announcements it heard. The
 * numbers only grow and take a fixed amount of memory. Counting a request takes a few nanoseconds.
 */
import type { RuleCounts } from "../hub/region-metrics.ts";
import type { Decision } from "../isolate/decision.ts";
import type { Rule } from "../rules/rule.ts";
import {
  ASK_BUCKET_COUNT,
  askBucket,
  BY_LOAN,
  DEGRADED_CAUSES,
  FURTHER_COUNT,
  OUTCOME_COUNT,
  outcomeIndex,
} from "./outcomes.ts";

export class Tally {
  readonly rules: readonly Rule[];
  /** All counters in one array, so that they can be copied, compared and subtracted together. */
  readonly #counts: Float64Array;
  readonly #degradedAt: number;
  readonly #furtherAt: number;
  readonly #asksAt: number;
  readonly #singlesAt: number;
  #replacedBefore = 0;

  constructor(rules: readonly Rule[]) {
    this.rules = rules;
    this.#degradedAt = rules.length * OUTCOME_COUNT;
    this.#furtherAt = this.#degradedAt + rules.length * DEGRADED_CAUSES.length;
    this.#asksAt = this.#furtherAt + rules.length * FURTHER_COUNT;
    this.#singlesAt = this.#asksAt + ASK_BUCKET_COUNT;
    this.#counts = new Float64Array(this.#singlesAt + SINGLES);
  }

  /**
   * Counts a decision under the rule it names.
   * @param ruleIndex avoids a search where the index is known
   */
  decided(decision: Decision, ruleIndex: number = this.rules.indexOf(decision.rule)): void {
    this.#add(ruleIndex * OUTCOME_COUNT + outcomeIndex(decision.how, decision.admitted));
    if (decision.cause === undefined) return;
    const cause = DEGRADED_CAUSES.indexOf(decision.cause);
    this.#add(this.#degradedAt + ruleIndex * DEGRADED_CAUSES.length + cause);
  }

  /** Counts a request without a rule. */
  passed(): void {
    this.#add(this.#singlesAt + UNLIMITED);
  }

  /** Counts a fault of the limiter, after which the request passed. */
  faulted(): void {
    this.#add(this.#singlesAt + FAULTS);
  }

  /** Counts an answered Ask and its round trip. */
  answered(ms: number): void {
    this.#add(this.#asksAt + askBucket(ms));
    this.#add(this.#singlesAt + ASK_MS, Math.max(0, ms));
  }

  /** Counts an answer in which the owner said that it is busy. */
  busy(): void {
    this.#add(this.#singlesAt + BUSY);
  }

  /** @param soFar clients that the table has evicted too early since it was created */
  replaced(soFar: number): void {
    this.#add(this.#singlesAt + REPLACED, soFar - this.#replacedBefore);
    this.#replacedBefore = soFar;
  }

  /** Adds the requests paid by lent credit, by rule, and resets the given array to 0. */
  takePaidByLoan(paid: Float64Array): void {
    for (const [index, requests] of paid.entries())
      this.#add(this.#furtherAt + index * FURTHER_COUNT + BY_LOAN, requests);
    paid.fill(0);
  }

  /** Counts announcements. */
  heard(news: number): void {
    this.#add(this.#singlesAt + HEARD, news);
  }

  #add(index: number, by = 1): void {
    this.#counts[index] = (this.#counts[index] as number) + by;
  }

  /** A copy of all counters. */
  snapshot(): Counted {
    return new Counted(this.#counts.slice());
  }

  /** Subtracts the counters of an earlier snapshot. */
  takeOff(counted: Counted): void {
    for (let index = 0; index < this.#counts.length; index++) this.#add(index, -(counted.counts[index] ?? 0));
  }

  /** The requests counted since a snapshot, and whether any counter has changed. */
  since(counted: Counted | undefined): { readonly requests: number; readonly anything: boolean } {
    let requests = 0;
    let anything = false;
    for (let index = 0; index < this.#counts.length; index++) {
      const more = (this.#counts[index] as number) - (counted?.counts[index] ?? 0);
      if (more === 0) continue;
      anything = true;
      if (index < this.#degradedAt || index === this.#singlesAt + UNLIMITED) requests += more;
    }
    return { requests, anything };
  }

  /** A snapshot by name. Rules without requests are left out. */
  read({ counts }: Counted): TallyReading {
    const rows = new Map<string, RuleCounts>();
    for (const [index, { version, name, mode }] of this.rules.entries()) {
      const outcomes = part(counts, index * OUTCOME_COUNT, OUTCOME_COUNT);
      if (outcomes.every((count) => count === 0)) continue;
      const causes = part(counts, this.#degradedAt + index * DEGRADED_CAUSES.length, DEGRADED_CAUSES.length);
      const further = part(counts, this.#furtherAt + index * FURTHER_COUNT, FURTHER_COUNT);
      // Hubs expect one row per version, which the plans of a rule may share.
      const known = rows.get(version);
      rows.set(version, {
        ...{ version, name, mode },
        counts: addUp(outcomes, known?.counts),
        degraded: addUp(causes, known?.degraded),
        further: addUp(further, known?.further),
      });
    }
    const rules = [...rows.values()];
    const single = (index: number): number => counts[this.#singlesAt + index] ?? 0;
    return {
      rules,
      unlimited: single(UNLIMITED),
      faults: single(FAULTS),
      heard: single(HEARD),
      busy: single(BUSY),
      replacements: single(REPLACED),
      asks: part(counts, this.#asksAt, ASK_BUCKET_COUNT),
      askMs: single(ASK_MS),
    };
  }
}

/** Indexes of the counters that do not belong to a rule. */
const UNLIMITED = 0;
const FAULTS = 1;
const HEARD = 2;
const ASK_MS = 3;
const BUSY = 4;
const REPLACED = 5;
const SINGLES = 6;

const part = (counts: Float64Array, from: number, length: number): number[] =>
  Array.from(counts.subarray(from, from + length));

const addUp = (counts: readonly number[], more: readonly number[] = []): number[] =>
  counts.map((count, index) => count + (more[index] ?? 0));

/** A snapshot of a tally. */
export class Counted {
  readonly counts: Float64Array;

  constructor(counts: Float64Array) {
    this.counts = counts;
  }
}

export interface TallyReading {
  readonly rules: readonly RuleCounts[];
  readonly unlimited: number;
  readonly faults: number;
  readonly heard: number;
  /** Answers from busy owners. */
  readonly busy: number;
  /** Clients that the table evicted while their spending still counted. */
  readonly replacements: number;
  /** The number of round trips to owners by bucket, and their total time in ms. */
  readonly asks: readonly number[];
  readonly askMs: number;
}
