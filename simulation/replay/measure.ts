/** Compares a limiter's decisions with those of the exact counter. */
import type { Rule } from "../../shared/rules/rule.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { RuleCharge } from "./charges.ts";
import { type Charge, ExactCounter, getWindowIndex } from "./exact-counter.ts";
import { type AllowedRequest, getPeakInAlignedWindows, getPeakInAnyInterval } from "./peaks.ts";

/** A request that a limiter decided. */
export interface MeasuredDecision {
  readonly sentAt: EpochMs;
  /** The time until the decision. */
  readonly tookMs: number;
  readonly admitted: boolean;
  readonly charges: readonly RuleCharge[];
}

/** A rule's results. `RuleReport` describes the fields. */
export interface Accuracy {
  readonly rule: Rule;
  readonly excess?: number;
  readonly falseDenials?: number;
  readonly admittedPerWindowMax: number;
}

/** The requests of one key under one rule that the limiter and the exact counter allowed, by window index. */
class KeyRecord {
  readonly #charge: Charge;
  readonly actual = new Map<number, number>();
  readonly expected = new Map<number, number>();
  /** The allowed requests that were in flight when a window ended. */
  readonly #spanning: (readonly [from: number, to: number])[] = [];
  readonly #admitted: AllowedRequest[] = [];

  constructor(charge: Charge) {
    this.#charge = charge;
  }

  admit({ grid, rule }: Charge, at: EpochMs, tookMs: number): void {
    const [from, to] = [getWindowIndex(grid, at), getWindowIndex(grid, at + tookMs)];
    if (from === to) {
      increment(this.actual, from);
    } else {
      this.#spanning.push([from, to]);
    }
    // Fixed windows can differ in length, so their time is measured in windows.
    const unit = rule.algorithm === "fixed-window" ? grid.lengthMs : 1;
    const arrivedAt = at - grid.offsetMs;
    this.#admitted.push({ arrivedAt: arrivedAt / unit, allowedAt: (arrivedAt + tookMs) / unit, cost: 1 });
  }

  /**
   * A request that spans two windows counts in the first if the exact counter allowed more there, and otherwise in the
   * second.
   */
  assignSpanningRequests(): void {
    for (const [from, to] of this.#spanning) {
      increment(this.actual, (this.actual.get(from) ?? 0) < (this.expected.get(from) ?? 0) ? from : to);
    }
  }

  /** Returns the most requests in one fixed window, or for other algorithms in any interval of one window. */
  getPeak(): number {
    const { rule, grid } = this.#charge;
    this.#admitted.sort((a, b) => a.allowedAt - b.allowedAt);
    return rule.algorithm === "fixed-window"
      ? getPeakInAlignedWindows(1, this.#admitted)
      : getPeakInAnyInterval(grid.lengthMs, this.#admitted);
  }
}

const increment = (counts: Map<number, number>, window: number): void =>
  void counts.set(window, (counts.get(window) ?? 0) + 1);

/** Sums the amounts by which `counts` exceeds `others` in each window. */
const sumExcess = (counts: ReadonlyMap<number, number>, others: ReadonlyMap<number, number>): number =>
  Array.from(counts).reduce(
    (sum, [window, count]) => sum + Math.max(0, count - (others.get(window) ?? 0)),
    0,
  );

/** The plans of a rule share one result. @param decisions in the order in which the requests were sent */
export function measureAccuracy(
  rules: readonly Rule[],
  decisions: readonly MeasuredDecision[],
): readonly Accuracy[] {
  const counter = new ExactCounter();
  const records = new Map(rules.map(({ name }) => [name, new Map<string, KeyRecord>()]));
  for (const { sentAt: at, tookMs, admitted, charges } of decisions) {
    const isExpected = counter.admits(
      at,
      charges.filter(({ rule }) => rule.mode === "enforce"),
    );
    for (const charge of charges) {
      const byKey = records.get(charge.rule.name);
      const record = byKey?.get(charge.key) ?? new KeyRecord(charge);
      byKey?.set(charge.key, record);
      if (admitted) {
        record.admit(charge, at, tookMs);
      }
      if (isExpected) {
        increment(record.expected, getWindowIndex(charge.grid, at));
      }
    }
  }
  return Array.from(records, ([name, byKey]) => {
    const rule = rules.find((item) => item.name === name) as Rule;
    const all = [...byKey.values()];
    for (const record of all) {
      record.assignSpanningRequests();
    }
    const sum = (getValue: (record: KeyRecord) => number): number =>
      all.reduce((total, item) => total + getValue(item), 0);
    return {
      rule,
      ...(rule.mode === "enforce" && {
        excess: sum(({ actual, expected }) => sumExcess(actual, expected)),
        falseDenials: sum(({ actual, expected }) => sumExcess(expected, actual)),
      }),
      admittedPerWindowMax: all.reduce((highest, record) => Math.max(highest, record.getPeak()), 0),
    };
  });
}
