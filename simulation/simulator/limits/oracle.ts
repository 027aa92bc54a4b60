/**
 * Works out which limits may apply to a request, from the record alone. Where the system is allowed to lag, such as just after an
 * override or a temporary change, there are several. A request may be allowed under the highest and rejected under the lowest.
 */
import type { RuleChange } from "../../../shared/protocol/change.ts";
import type { LimitValue } from "../../../shared/protocol/limit.ts";
import { getVariantId } from "../../../shared/rules/ids/variant-id.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { ChangeHistory } from "../checks/change-history.ts";
import type { Isolate } from "../isolate.ts";
import type { Ledger, Statement } from "./ledger.ts";

/** A period of virtual time, and how far clocks may be wrong in it. */
export interface Span {
  readonly from: number;
  readonly until: number;
  readonly errorMs: number;
}

export class LimitOracle {
  /** By variant, in all versions. */
  readonly #changes: ReadonlyMap<Rule, ChangeHistory>;
  /** The ratios of burst to limit. They differ by rounding, and a plan with a limit of 0 has none. */
  readonly #burstRatios: readonly number[];
  readonly made: { readonly change: RuleChange; readonly at: number }[] = [];

  constructor(variants: readonly Rule[]) {
    this.#changes = new Map(variants.map((rule) => [rule, new ChangeHistory(rule)]));
    this.#burstRatios = [...new Set(variants.map(getBurstRatio))];
  }

  addChange(change: RuleChange, at: number): void {
    this.made.push({ change, at });
    for (const changes of this.#findChanges(change)) {
      changes.made.push({ change, at });
    }
  }

  deliverChange(isolate: Isolate, change: RuleChange, at: number): void {
    for (const changes of this.#findChanges(change)) {
      changes.recordDelivery(isolate, change, at);
    }
  }

  #findChanges({ ruleVersion }: RuleChange): readonly ChangeHistory[] {
    return [...this.#changes].flatMap(([rule, changes]) =>
      getVariantId(rule) === ruleVersion ? changes : [],
    );
  }

  /** The numbers from code that may apply, with `undefined` for none. A request with an unknown limit gets an earlier one. */
  getNumbers(ledger: Ledger, { limit }: Statement): readonly (number | undefined)[] {
    if (limit !== "unknown" && limit !== "stored") {
      return [limit === "rule" ? undefined : limit];
    }
    const numbers = new Set<number | undefined>();
    for (const other of ledger.statements) {
      if (typeof other.limit === "number") {
        numbers.add(other.limit);
      } else if (other.limit === "rule" || other.from <= ledger.numberStoredAt) {
        numbers.add(undefined);
      }
    }
    // A manual override takes the place of the stored number.
    if (ledger.overrides.length > 0) {
      numbers.add(undefined);
    }
    return [...numbers];
  }

  /** The limits that the request itself may bring, without overrides and temporary changes. Penalties go by these. */
  getStatedLimits(ledger: Ledger, statement: Statement): readonly number[] {
    return this.getNumbers(ledger, statement).map((number) => number ?? statement.rule.limit);
  }

  /** The limits that may be in force if there is no manual override. */
  getOwnLimits(ledger: Ledger, statement: Statement, span: Span): readonly LimitValue[] {
    const { rule } = statement;
    return this.getNumbers(ledger, statement).flatMap((number) =>
      number === undefined ? this.getRuleLimits(statement, span) : scale(number, getBurstRatio(rule)),
    );
  }

  /** The limits that the request's rule or plan may have, with its temporary changes. */
  getRuleLimits({ rule, isolate, from }: Statement, { until, errorMs }: Span): readonly LimitValue[] {
    const limits = this.#changes.get(rule)?.limits(isolate, from, until, errorMs) ?? [];
    return limits.map(({ limit, capacity }) => ({ limit: capacity === 0 ? 0 : limit, capacity }));
  }

  /** The manual overrides that were in force at some time of the span, if the isolate knows of all commands before it. */
  getOverrides(ledger: Ledger, span: Span): readonly LimitValue[] {
    return ledger.overrides.flatMap(({ limit, until, replacedAt }) =>
      limit === undefined || Math.min(until + span.errorMs, replacedAt) < span.from
        ? []
        : this.#burstRatios.map((ratio) => scale(limit, ratio)),
    );
  }

  /** All limits that may be in force for a request at some time of the span, with the least and the most top-ups. */
  getLimits(ledger: Ledger, statement: Statement, span: Span): readonly LimitValue[] {
    const last = ledger.overrides.findLast(({ from }) => from < span.from);
    const isOverridden =
      last?.limit !== undefined && last.until - span.errorMs > span.until && last.replacedAt > span.until;
    const overrides = this.getOverrides(ledger, span);
    const limits = isOverridden ? overrides : [...overrides, ...this.getOwnLimits(ledger, statement, span)];
    return addTopUps(limits, getTopUpRange(ledger, span));
  }

  /**
   * The last time at which an override or a temporary change began or ended; 0 if there was none. Up to then, a token bucket keeps the
   * rates that it had. After it, each request sees the bucket at its own rate.
   */
  getLastBoundary({ overrides }: Ledger, { until: now, errorMs }: Span): number {
    const times = [
      ...overrides.flatMap(({ from, until }) => [from, until]),
      ...this.made.flatMap(({ change, at }) => [at, change.until]),
    ];
    return Math.max(0, ...times.filter((time) => time - errorMs <= now));
  }
}

/** Returns the top-ups that apply throughout the span, and those that may apply at some time of it. */
export function getTopUpRange({ topUps }: Ledger, span: Span): readonly [min: number, max: number] {
  let [min, max] = [0, 0];
  for (const { amount, storedAt, until, joinedUntil } of topUps) {
    if (storedAt < span.from && until - span.errorMs > span.until) {
      min += amount;
    }
    if (joinedUntil + span.errorMs >= span.from) {
      max += amount;
    }
  }
  return [min, max];
}

/** Combines each limit with each total of top-ups. A limit of 0 stays 0. */
export const addTopUps = (limits: readonly LimitValue[], totals: readonly number[]): readonly LimitValue[] =>
  [...new Set(totals)].flatMap((total) =>
    limits.map((one) =>
      one.capacity === 0 ? one : { limit: one.limit + total, capacity: one.capacity + total },
    ),
  );

const getBurstRatio = ({ algorithm, limit, burst }: Rule): number =>
  algorithm === "token-bucket" && limit > 0 ? burst / limit : 1;

const scale = (limit: number, ratio: number): LimitValue => ({
  limit,
  capacity: limit === 0 ? 0 : Math.max(1, Math.round(limit * ratio)),
});

export const getMaxCapacity = (limits: readonly LimitValue[]): number =>
  Math.max(...limits.map(({ capacity }) => capacity));

export const getMinCapacity = (limits: readonly LimitValue[]): number =>
  Math.min(...limits.map(({ capacity }) => capacity));
