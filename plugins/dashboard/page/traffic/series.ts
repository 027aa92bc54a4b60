/** Requests per second by kind of decision, derived from counters that only grow. Pure. */
import type { Counts } from "../../../api/logic/dashboard-stream.ts";
import { OUTCOMES } from "../../../metrics/logic/messages.ts";

/** The number of seconds to keep. */
export const SERIES_SECONDS = 120;
/** A region with traffic reports at least this often. */
const REPORT_DELAY_MS = 3_000;
export const DECISIONS = ["credit", "owner", "blocked", "degraded"] as const;
export type DecisionKind = (typeof DECISIONS)[number];

const OUTCOME_COLUMNS: readonly number[] = OUTCOMES.map(({ decision }) => DECISIONS.indexOf(decision));
const ADMITTED: readonly boolean[] = OUTCOMES.map(({ admitted }) => admitted);
/** The columns for each second: one for each kind of decision, and one for the rejected requests. */
const COLUMNS = DECISIONS.length + 1;
const DENIED = DECISIONS.length;

export interface DecisionTotals {
  readonly byDecision: Readonly<Record<DecisionKind, number>>;
  readonly denied: number;
  readonly all: number;
}

export class Series {
  /** Keyed by Unix time in seconds. */
  readonly #seconds = new Map<number, Float64Array>();
  /** Requests per second at each POP between the last two reports, from all hubs together. */
  readonly rates = new Map<string, number>();
  /** The same by region. */
  readonly #ratesByRegion = new Map<string, Map<string, number>>();
  /** When each region last reported. */
  readonly #reportedAt = new Map<string, number>();
  #newest = 0;
  readonly #isCounted: (version: string) => boolean;

  /** @param isCounted selects the rule versions to include */
  constructor(isCounted: (version: string) => boolean = () => true) {
    this.#isCounted = isCounted;
  }

  /** Hubs send no counts while there are no requests. Without this, the last rates would be shown forever. */
  advanceTo(now: number): void {
    this.#newest = Math.max(this.#newest, Math.floor((now - REPORT_DELAY_MS) / 1_000));
    for (const [region, at] of this.#reportedAt) {
      if (now - at <= REPORT_DELAY_MS) {
        continue;
      }
      this.#reportedAt.delete(region);
      for (const pop of this.#ratesByRegion.get(region)?.keys() ?? []) {
        this.#setRate(region, pop, 0);
      }
    }
  }

  /** Adds the requests between two reports of a region. The first report only sets the starting point. */
  add(before: Counts | undefined, counts: Counts): void {
    this.#newest = Math.max(this.#newest, Math.floor(counts.at / 1_000));
    if (before === undefined || counts.at <= before.at) {
      return;
    }
    this.#reportedAt.set(counts.region, counts.at);
    const sum = new Float64Array(COLUMNS);
    const old = new Map(before.pops.map((pop) => [pop.pop, pop]));
    for (const { pop, rules } of counts.pops) {
      const known = old.get(pop);
      // A new POP's counts include earlier requests, so its first report is skipped.
      if (known === undefined) {
        continue;
      }
      let all = 0;
      for (const [version, numbers] of Object.entries(rules)) {
        if (!this.#isCounted(version)) {
          continue;
        }
        for (const [index, number] of numbers.entries()) {
          // A counter can shrink when an isolate is evicted.
          const delta = Math.max(0, number - (known.rules[version]?.[index] ?? 0));
          const column = OUTCOME_COLUMNS[index];
          if (column === undefined) {
            continue;
          }
          sum[column] = (sum[column] ?? 0) + delta;
          if (ADMITTED[index] === false) {
            sum[DENIED] = (sum[DENIED] ?? 0) + delta;
          }
          all += delta;
        }
      }
      this.#setRate(counts.region, pop, (1_000 * all) / (counts.at - before.at));
    }
    this.#distribute(sum, before.at, counts.at);
  }

  #setRate(region: string, pop: string, perSecond: number): void {
    const regionRates = this.#ratesByRegion.get(region) ?? new Map<string, number>();
    this.#ratesByRegion.set(region, regionRates.set(pop, perSecond));
    let sum = 0;
    for (const rates of this.#ratesByRegion.values()) {
      sum += rates.get(pop) ?? 0;
    }
    this.rates.set(pop, sum);
  }

  /**
   * Fills the seconds without data from a minute of the hubs' history.
   * @param until the end of the minute, or now
   */
  backfill(at: number, until: number, numbers: readonly number[]): void {
    const seconds = Math.max(1, (until - at) / 1_000);
    for (let second = Math.floor(at / 1_000); second * 1_000 < until; second += 1) {
      if (!this.#seconds.has(second)) {
        this.#seconds.set(
          second,
          Float64Array.from(numbers, (number) => number / seconds),
        );
      }
    }
  }

  /** Divides numbers among the seconds of an interval. */
  #distribute(sum: Float64Array, from: number, to: number): void {
    const first = Math.max(Math.floor(from / 1_000), Math.floor(to / 1_000) - SERIES_SECONDS);
    for (let second = first; second * 1_000 < to; second += 1) {
      const overlap = Math.min(to, (second + 1) * 1_000) - Math.max(from, second * 1_000);
      const fraction = overlap / (to - from);
      if (fraction <= 0) {
        continue;
      }
      const bucket = this.#seconds.get(second) ?? new Float64Array(COLUMNS);
      for (let column = 0; column < COLUMNS; column += 1) {
        bucket[column] = (bucket[column] ?? 0) + fraction * (sum[column] ?? 0);
      }
      this.#seconds.set(second, bucket);
    }
    for (const second of this.#seconds.keys()) {
      if (second <= this.#newest - SERIES_SECONDS) {
        this.#seconds.delete(second);
      }
    }
  }

  /**
   * The recorded seconds, oldest first, with a column for each kind of decision. The last second is still
   * running.
   */
  getColumns(): {
    readonly seconds: number[];
    readonly byDecision: readonly number[][];
    readonly denied: number[];
  } {
    const seconds = Array.from(
      { length: SERIES_SECONDS },
      (_, index) => this.#newest - SERIES_SECONDS + index,
    );
    return {
      seconds,
      denied: seconds.map((second) => this.#seconds.get(second)?.[DENIED] ?? 0),
      byDecision: DECISIONS.map((_, column) =>
        seconds.map((second) => this.#seconds.get(second)?.[column] ?? 0),
      ),
    };
  }

  /** Sums over the last completed seconds. */
  getTotals(seconds: number): DecisionTotals {
    const sums = new Float64Array(COLUMNS);
    for (let second = this.#newest - seconds; second < this.#newest; second += 1) {
      const bucket = this.#seconds.get(second);
      for (let column = 0; column < COLUMNS; column += 1) {
        sums[column] = (sums[column] ?? 0) + (bucket?.[column] ?? 0);
      }
    }
    const [credit = 0, owner = 0, blocked = 0, degraded = 0, denied = 0] = sums;
    return {
      byDecision: { credit, owner, blocked, degraded },
      denied,
      all: credit + owner + blocked + degraded,
    };
  }
}
