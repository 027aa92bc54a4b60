/**
 * A central counter. It holds a request's reserved cost while the handler runs, and charges the real cost at its end. It imports
 * nothing from the product. Where an outcome depends on a message in flight, each check takes the reading that favors Onecount.
 */
import { DAY, MINUTE, SECOND } from "../../support/deployment.ts";
import { HOLD_MAX_MS, type Job, type Program } from "./programs.ts";

/** The time that a settlement may take to become known. */
const SLACK_MS = 1_500;
/** How long a request waits for reserved quota. It waits longer in a middleware with a cost from the response. */
const [WAIT_MS, HOLD_WAIT_MS] = [5 * SECOND, 30 * SECOND];
/** How long a handler's outcome still counts after a disconnect. */
const ABANDONED_MS = 27 * SECOND;
/** The cost of an evicted request can count as of this much later. */
const EVICTED_MS = 3 * MINUTE;

/** A job is charged `minCost` to `maxCost`, at some time from `minEnd` to `maxEnd`. */
interface Charge {
  readonly askedAt: number;
  readonly start: number;
  readonly minEnd: number;
  readonly maxEnd: number;
  readonly minCost: number;
  readonly maxCost: number;
}

export type Problem = readonly [kind: string, detail: string];

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

const getWaitMs = (style: Program["style"]): number =>
  style === "stream" || style === "costAfter" ? HOLD_WAIT_MS : WAIT_MS;

function toCharge(job: Job, { style, rule, hold = 1 }: Program): Charge | undefined {
  const { askedAt, decidedAt, endedAt = Number.POSITIVE_INFINITY, leftAt, evictedAt, cost } = job;
  if (askedAt === undefined || job.retryAfter !== undefined) {
    return undefined;
  }
  const start = decidedAt ?? askedAt;
  const exactly = (end: number, amount: number): Charge => ({
    askedAt,
    start,
    minEnd: end,
    maxEnd: end,
    minCost: amount,
    maxCost: amount,
  });
  if (evictedAt !== undefined && endedAt + SLACK_MS > evictedAt) {
    const isHeld = style === "reserve" || rule.algorithm === "concurrent";
    return {
      ...exactly(Math.min(endedAt, evictedAt), hold),
      maxEnd: evictedAt + (isHeld ? HOLD_MAX_MS : EVICTED_MS),
      minCost: decidedAt === undefined ? 0 : endedAt <= evictedAt ? cost : hold,
    };
  }
  if (decidedAt === undefined) {
    // The client has left while its request waited, so the handler never ran.
    if (leftAt !== undefined && leftAt < askedAt + getWaitMs(style) + SLACK_MS) {
      return undefined;
    }
    throw new Error(`A job was never decided: ${JSON.stringify(job)}`);
  }
  const cutAt = leftAt === undefined ? endedAt : leftAt + (style === "status" ? ABANDONED_MS : 0);
  return cutAt < endedAt ? exactly(cutAt, hold) : exactly(endedAt, cost);
}

/** Judges the jobs of one client. */
export class CentralCounter {
  readonly #program: Program;
  readonly #charges: readonly Charge[];
  readonly #rejected: readonly Required<Job>[];
  readonly #limit: number;
  readonly #hold: number;
  readonly #windowMs: number;
  readonly #isSlots: boolean;
  readonly #hasEvictions: boolean;
  /** The leases that evicted isolates may have held. */
  readonly #lostMax: number;
  readonly #waitMs: number;

  constructor(program: Program, jobs: readonly Job[]) {
    const { rule, hold = 1, credits = 0, windowMs = DAY } = program;
    this.#program = program;
    this.#charges = jobs.flatMap((job) => toCharge(job, program) ?? []);
    this.#rejected = jobs.filter((job): job is Required<Job> => job.retryAfter !== undefined);
    this.#limit = rule.limit + credits;
    this.#hold = hold;
    this.#windowMs = windowMs;
    this.#isSlots = rule.algorithm === "concurrent";
    this.#waitMs = this.#isSlots ? WAIT_MS : getWaitMs(program.style);
    this.#hasEvictions = jobs.some(({ evictedAt }) => evictedAt !== undefined);
    this.#lostMax = this.#hasEvictions ? Math.floor(rule.limit / (windowMs > 2 * MINUTE ? 16 : 4)) : 0;
  }

  #getCounted({ maxEnd, maxCost }: Charge, at: number): number {
    return !this.#isSlots && maxEnd + this.#windowMs + SLACK_MS > at ? maxCost : 0;
  }

  /** True if a request fits throughout this interval, even beside all reservations. */
  #isFree(from: number, to: number): boolean {
    const costs = this.#charges
      .filter(({ start }) => start <= to + SLACK_MS)
      .map((charge) => (charge.maxEnd + SLACK_MS > from ? this.#hold : this.#getCounted(charge, from)));
    return this.#lostMax + sum(costs) + this.#hold <= this.#limit;
  }

  /** True if the client's own usage may explain a rejection. */
  #isSpent({ askedAt, decidedAt }: Required<Job>): boolean {
    const costs = this.#charges
      .filter(({ minEnd }) => minEnd <= decidedAt + SLACK_MS)
      .map((charge) => this.#getCounted(charge, askedAt));
    return this.#lostMax + sum(costs) + this.#hold > this.#limit;
  }

  *checkRejections(): Iterable<Problem> {
    for (const job of this.#rejected.filter((one) => !this.#isSpent(one))) {
      const { askedAt, decidedAt, retryAfter } = job;
      const detail = `Retry-After ${retryAfter} at ${new Date(askedAt).toISOString()}, after ${decidedAt - askedAt} ms`;
      // Requests that wait together are rejected together, and the rejection then holds for a second.
      const isShared = this.#rejected.some(
        (other) => other !== job && Math.abs(other.decidedAt - decidedAt) < SECOND,
      );
      const waitedUntil = askedAt + this.#waitMs;
      if (this.#isFree(askedAt, decidedAt)) {
        yield ["rejected with free quota", detail];
      }
      // The `retryAfter` of `reserve` assumes that all reservations will be charged.
      else if (retryAfter > 10 * 60 && this.#program.style !== "reserve") {
        yield ["long Retry-After for reserved quota", detail];
      } else if (!isShared && this.#isFree(waitedUntil, waitedUntil)) {
        yield ["did not wait", detail];
      }
    }
  }

  *checkOvershoot(): Iterable<Problem> {
    for (const at of [
      ...this.#charges.map(({ start }) => start),
      ...this.#charges.map(({ askedAt }) => askedAt),
    ]) {
      const counted = this.#charges.filter(({ askedAt, start, minEnd, maxEnd }) =>
        this.#isSlots ? start <= at && minEnd > at : askedAt >= at && maxEnd < at + this.#windowMs,
      );
      const total = sum(counted.map(({ minCost }) => minCost));
      if (total > this.#limit) {
        yield ["overshoot", `${total} of ${this.#limit}`];
      }
    }
  }

  *checkBan(): Iterable<Problem> {
    if (!this.#rejected.some((job) => this.#isSpent(job))) {
      yield ["banned", "without enough usage"];
    }
  }

  /** Checks the counter and the usage record after all jobs. Either is `undefined` if there is none to read. */
  *checkTotals(remaining: number | undefined, billed: number | undefined): Iterable<Problem> {
    const charges = this.#isSlots ? [] : this.#charges;
    const [min, max] = [
      sum(charges.map(({ minCost }) => minCost)),
      sum(charges.map(({ maxCost }) => maxCost)),
    ];
    const counted = remaining === undefined || this.#windowMs !== DAY ? min : this.#limit - remaining;
    if (counted < min || counted > max + this.#lostMax) {
      yield ["wrong counter", `${counted} for work of ${min} to ${max}`];
    }
    // An evicted isolate loses the usage records that it has not sent.
    if (billed !== undefined && (billed > max || (billed < min && !this.#hasEvictions))) {
      yield ["wrong usage", `${billed} for work of ${min} to ${max}`];
    }
  }
}
