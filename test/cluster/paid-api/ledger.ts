/**
 * An independent record of one customer of examples/paid-api. It shares no code with Onecount or with the example: its periods come
 * from Temporal, and its numbers from the responses that the customer has received.
 */
import { Temporal } from "temporal-polyfill";

export type Plan = "free" | "starter" | "pro";

const FEE_CENTS = { free: 0, starter: 900, pro: 2_900 };
const INCLUDED = { free: 1_000, starter: 5_000, pro: 20_000 };
const CREDITS_PER_CENT = 5;

export interface Period {
  readonly start: number;
  readonly end: number;
  /** The cost of the requests that got status 200. */
  allowed: number;
  /** The usage from the previous system, which counts against the quota and is not billed. */
  imported: number;
  toppedUp: number;
  rejections: number;
  /** Leases that evicted isolates held. They count as spent. */
  lostQuota: number;
  /** Usage that evicted isolates had not reported. It is not billed. */
  lostUsage: number;
}

export class Ledger {
  readonly periods: Period[] = [];
  readonly #planChanges: { readonly plan: Plan; readonly at: number }[] = [];

  /** Lists the periods from the one that contains `from` to the one that contains `to`. */
  constructor(anchor: number, from: number, to: number) {
    const first = Temporal.Instant.fromEpochMilliseconds(anchor).toZonedDateTimeISO("UTC");
    const getStart = (months: number): number => first.add({ months }).epochMilliseconds;
    for (let months = 0; getStart(months) <= to; months += 1)
      if (getStart(months + 1) > from)
        this.periods.push({
          ...{ start: getStart(months), end: getStart(months + 1) },
          ...{ allowed: 0, imported: 0, toppedUp: 0, rejections: 0, lostQuota: 0, lostUsage: 0 },
        });
  }

  getPeriod(at: number): Period {
    return this.periods.find(({ start, end }) => start <= at && at < end) as Period;
  }

  get plan(): Plan {
    return this.#planChanges.at(-1)?.plan as Plan;
  }

  setPlan(plan: Plan, at: number): void {
    this.#planChanges.push({ plan, at });
  }

  /** Returns the unrounded fee of each plan, and the credits by the way in which they are paid. */
  getInvoice({ start, end, allowed, lostUsage, toppedUp }: Period) {
    const fees = new Map<Plan, number>();
    for (const [index, { plan, at }] of this.#planChanges.entries()) {
      const [from, to] = [Math.max(at, start), Math.min(this.#planChanges[index + 1]?.at ?? end, end)];
      if (from < to) fees.set(plan, (fees.get(plan) ?? 0) + (FEE_CENTS[plan] * (to - from)) / (end - start));
    }
    const billed = allowed - lostUsage;
    const beyondPlan = Math.max(0, billed - Math.max(...Array.from(fees.keys(), (plan) => INCLUDED[plan])));
    const additional = Math.max(0, beyondPlan - toppedUp);
    return {
      fees,
      credits: [billed - beyondPlan, beyondPlan - additional, additional],
      additionalCents: Math.round(additional / CREDITS_PER_CENT),
    };
  }
}
