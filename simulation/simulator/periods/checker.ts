/** Checks each decision of a period world against an exact ledger, which adds costs as big integers. */
import type { Decision } from "../../../shared/isolate/decision.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { Report } from "../checks/checker.ts";
import { HARMLESS } from "../faults.ts";
import { Observer } from "../observer.ts";
import type { Request } from "../request.ts";
import type { World } from "../world.ts";
import type { PeriodPlan } from "./plan.ts";

export const PERIOD_CHECKERS = ["period-limit", "period-no-false-rejections", "period-end"] as const;

/** Owners and isolates read their clocks in whole milliseconds. */
const ROUNDING_MS = 2;
/** Two skewed clocks differ by at most this. */
const SKEW_MS = 4_000;
/** A reset time travels as a duration, so it is late by the delay of its message. */
const DELAY_MS = 1_000;

export class PeriodChecker extends Observer {
  readonly #world: World;
  readonly #plan: PeriodPlan;
  readonly #report: Report;
  readonly #rule: Rule;
  readonly #marginMs: number;
  /** Usage is reported by its age, so the owner dates it late by the delay of the report. */
  readonly #delayMs: number;
  /** When each request was allowed, or infinity while it waits. Rejected requests are removed. */
  readonly #ledger = new Map<Request, number>();

  constructor(world: World, plan: PeriodPlan, report: Report) {
    super();
    this.#world = world;
    this.#plan = plan;
    this.#report = report;
    this.#rule = plan.rules[0] as Rule;
    this.#marginMs = plan.faults.has("skew") ? SKEW_MS : ROUNDING_MS;
    this.#delayMs = plan.faults.has("reorder") ? DELAY_MS : 2 * world.maxLatencyMs;
  }

  override onArrival(request: Request): void {
    this.#ledger.set(request, Number.POSITIVE_INFINITY);
  }

  override onDecision(request: Request, decision: Decision): void {
    const { now } = this.#world.scheduler;
    const { limit } = this.#rule;
    const margin = this.#marginMs;
    if (decision.admitted) {
      this.#ledger.set(request, now);
      const from = this.#getStart(now + margin) + margin;
      const certain = this.#sum(({ at }, allowedAt) => at >= from && allowedAt <= now);
      if (certain > limit) {
        this.#report("period-limit", `${certain} allowed under a limit of ${limit}`);
      }
    }
    if (![...this.#plan.faults].every((fault) => HARMLESS.includes(fault) && fault !== "idle")) {
      if (!decision.admitted) {
        this.#ledger.delete(request);
      }
      return;
    }
    if (!decision.admitted) {
      const from = this.#getStart(request.at - margin) - margin - this.#delayMs;
      const possible = this.#sum((_, allowedAt) => allowedAt >= from);
      if (possible <= limit) {
        this.#report("period-no-false-rejections", `rejected at ${possible} of ${limit}`);
      }
      this.#ledger.delete(request);
    }
    this.#checkReset(request, decision, now);
  }

  #checkReset({ at }: Request, { quotas: [quota] }: Decision, now: number): void {
    const { boundaries } = this.#plan;
    if (boundaries === undefined || quota === undefined) {
      return;
    }
    const end =
      this.#rule.align === "first-request"
        ? this.#getFirstAllowedAt(now) + this.#rule.window
        : (boundaries.find((boundary) => boundary > at - DELAY_MS) as number);
    if (end > now + DELAY_MS && Math.abs(quota.resetAt - end) > DELAY_MS) {
      this.#report("period-end", `the period ends at ${toIso(end)}, not at ${toIso(quota.resetAt)}`);
    }
  }

  /** Returns when the current period's first request was allowed. */
  #getFirstAllowedAt(now: number): number {
    const start = this.#getStart(now);
    return Math.min(now, ...[...this.#ledger.values()].filter((allowedAt) => allowedAt >= start));
  }

  /** Returns the earliest time from which usage counts at `at`. */
  #getStart(at: number): number {
    return this.#plan.boundaries?.findLast((boundary) => boundary <= at) ?? at - this.#rule.window;
  }

  #sum(counts: (request: Request, allowedAt: number) => boolean): bigint {
    let sum = 0n;
    for (const [request, allowedAt] of this.#ledger) {
      if (counts(request, allowedAt)) {
        sum += BigInt(request.cost);
      }
    }
    return sum;
  }
}

const toIso = (time: number): string => new Date(time).toISOString();
