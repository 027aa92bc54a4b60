/**
 * An independent record of one customer of examples/paid-api. It shares no code with Onecount or with the example: its periods come
 * from Temporal, and its numbers from the responses that the customer has received.
 */

export type Plan = "free" | "starter" | "pro";

const FEE_CENTS = { free: 0, starter: 900, pro: 2_900 };
const REFUNDABLE_MS = 90 * 86_400_000;

export interface Period {
  readonly start: number;
  readonly end: number;
  /** The cost of the requests that got status 200. */
  allowed: number;
  /** The part of the quota that is used. It includes imported usage and lost leases, which are not on the invoice. */
  own: number;
  /** The cost that bought credits have paid for. */
  paid: number;
  rejections: number;
  /** Leases that evicted isolates held. They count as spent. */
  lostQuota: number;
  /** Usage that evicted isolates had not reported. It is not billed. */
  lostUsage: number;
  /** The cost of the requests that were allowed during an outage. */
  duringOutage: number;
  /** The part of it that arrived after the invoice was final, and is on the next one. */
  deferred: number;
}

export class Ledger {
  readonly periods: Period[] = [];
  /** The bought credits. It is negative if spent credits were taken back. */
  balance = 0;
  readonly #planChanges: { readonly plan: Plan; readonly at: number }[] = [];

  /** Lists the periods from the one that contains `from` to the one that contains `to`. */
  constructor(anchor: number, from: number, to: number) {
    const first = Temporal.Instant.fromEpochMilliseconds(anchor).toZonedDateTimeISO("UTC");
    const getStart = (months: number): number => first.add({ months }).epochMilliseconds;
    for (let months = 0; getStart(months) <= to; months += 1) {
      if (getStart(months + 1) > from) {
        this.periods.push({
          start: getStart(months),
          end: getStart(months + 1),
          allowed: 0,
          own: 0,
          paid: 0,
          rejections: 0,
          lostQuota: 0,
          lostUsage: 0,
          duringOutage: 0,
          deferred: 0,
        });
      }
    }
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

  /** True if the customer has or owes bought credits, or a refund could still return some. */
  hasCredits(now: number): boolean {
    return this.balance !== 0 || this.periods.some(({ paid, end }) => paid > 0 && now < end + REFUNDABLE_MS);
  }

  /**
   * The period's quota pays first, and bought credits pay for the rest.
   * @param invoiced the period whose invoice lists the cost
   */
  charge(period: Period, cost: number, quota: number, invoiced = period): void {
    const own = Math.min(cost, Math.max(0, quota - period.own));
    invoiced.allowed += cost;
    period.own += own;
    period.paid += cost - own;
    this.balance -= cost - own;
  }

  /** Returns the number of bought credits that come back. */
  refund(period: Period, cost: number, now: number): number {
    const returned = now < period.end + REFUNDABLE_MS ? Math.min(cost, period.paid) : 0;
    period.paid -= returned;
    period.own = Math.max(0, period.own - (cost - returned));
    this.balance += returned;
    return returned;
  }

  /** Returns the unrounded fee of each plan, and the used credits. */
  getInvoice(period: Period) {
    const { start, end, allowed, lostUsage, deferred } = period;
    const fees = new Map<Plan, number>();
    for (const [index, { plan, at }] of this.#planChanges.entries()) {
      const [from, to] = [Math.max(at, start), Math.min(this.#planChanges[index + 1]?.at ?? end, end)];
      if (from < to) {
        fees.set(plan, (fees.get(plan) ?? 0) + (FEE_CENTS[plan] * (to - from)) / (end - start));
      }
    }
    const carried = this.periods[this.periods.indexOf(period) - 1]?.deferred ?? 0;
    return { fees, credits: allowed - lostUsage - deferred + carried };
  }
}
