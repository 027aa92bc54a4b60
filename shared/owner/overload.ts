/**
 * Keeps a client limited whose own traffic overloads its owner. Most isolates then decide by `on_failure`, and the full
 * limit in each of hundreds of isolates would be no limit.
 *
 *     isolate ── totals, with each call that gets through ──▶ owner: the demand in each recent second
 *     isolate ◀── `share`, in replies and once a second through the hubs ── if that demand exceeds the limit
 *
 * The usage log cannot show the demand: it lacks rejected requests, and a report may take longer than the window. The
 * reported demand alone has to prove that the client exceeds its limit. Only the size of the share is an estimate, which
 * includes the isolates whose calls have not got through lately. Nothing here is stored.
 */

import type { LimitValue } from "../protocol/limit.ts";
import type { LeaseRequest } from "../protocol/messages.ts";
import type { RulePolicy } from "../protocol/policy.ts";
import { type EpochMs, NEVER } from "../time.ts";

/** With fewer isolates in their fallback, each keeps the full limit. So few cannot have caused the failure. */
const SHARING_ISOLATES_MIN = 8;

/** How long demand is kept. That covers several probes of each isolate, because an overloaded owner refuses most. */
const DEMAND_SECONDS = 30;

/** The reports have to show an excess within this time. An older one says nothing about a client that has slowed down. */
const EXCESS_SECONDS = 20;

/** The client's present pace is measured over this time. */
const PACE_SECONDS = 6;

/** The estimated pace must be this multiple of the limit. Otherwise its error would hurt a client that has slowed down. */
const PACE_MARGIN = 1.15;

const SECOND_MS = 1_000;

interface Demand {
  /** The cost that was allowed without `on_failure`. */
  served: number;
  /** The cost that `on_failure` allowed, or that isolates rejected. */
  unserved: number;
}

interface Second extends Demand {
  /** The number of isolates whose reports cover this second. */
  isolates: number;
}

interface Report extends Demand {
  readonly seq: number;
  readonly at: EpochMs;
  readonly hasFailed: boolean;
  /** The isolate's average demand per second, and the number of seconds that this average covers. */
  pace: number;
  seconds: number;
}

export class Overload {
  /** The fraction of requests that the local fallback may allow, or `undefined` if the client is under its limit. */
  share: number | undefined;
  /** True once no isolate reports a fallback any more. */
  hasEnded = false;
  #updatedAt: EpochMs = NEVER;
  /** The second in which the client was last found to have slowed down. Only a later excess limits it again. */
  #slowedAt = 0;
  /** The latest totals, by source. */
  readonly #reports = new Map<string, Report>();
  /** The demand, by Unix time in seconds. */
  readonly #seconds = new Map<number, Second>();

  /** Spreads an isolate's new demand evenly over the time since its previous report. */
  record({ source, seq, spent, fallback }: LeaseRequest, now: EpochMs): void {
    const last = this.#reports.get(source);
    if (last !== undefined && (last.seq >= seq || last.at >= now)) {
      return;
    }
    const [allowed, rejected] = fallback ?? [0, 0];
    const [served, unserved, hasFailed] = [spent - allowed, allowed + rejected, fallback !== undefined];
    const report = { pace: 0, seconds: 0, ...last, served, unserved, hasFailed, seq, at: now };
    this.#reports.set(source, report);
    // The fallback's totals restart after a pause.
    if (last === undefined || unserved < last.unserved) {
      return;
    }
    const [from, to] = [last.at / SECOND_MS, now / SECOND_MS];
    const earlier = Math.min(last.seconds, DEMAND_SECONDS);
    report.seconds = earlier + to - from;
    report.pace = (earlier * last.pace + served + unserved - last.served - last.unserved) / report.seconds;
    for (let second = Math.floor(Math.max(from, to - DEMAND_SECONDS)); second < to; second++) {
      const overlap = Math.min(to, second + 1) - Math.max(from, second);
      const weight = overlap / (to - from);
      const demand = this.#seconds.get(second) ?? { served: 0, unserved: 0, isolates: 0 };
      demand.isolates += overlap;
      demand.served += weight * (served - last.served);
      demand.unserved += weight * (unserved - last.unserved);
      this.#seconds.set(second, demand);
    }
  }

  /** Computes `share` once a second. Returns true if it has to be announced. */
  update(policy: RulePolicy, quota: LimitValue, isOverLimit: boolean, now: EpochMs): boolean {
    if (Math.abs(now - this.#updatedAt) < SECOND_MS) {
      return false;
    }
    this.#updatedAt = now;
    const first = Math.floor(now / SECOND_MS) - DEMAND_SECONDS;
    for (const second of this.#seconds.keys()) {
      if (second < first) {
        this.#seconds.delete(second);
      }
    }
    let failed = 0;
    for (const [source, { at, hasFailed }] of this.#reports) {
      if (at / SECOND_MS < first - DEMAND_SECONDS) {
        this.#reports.delete(source);
      } else if (hasFailed) {
        failed += 1;
      }
    }
    const previous = this.share;
    this.share =
      failed < SHARING_ISOLATES_MIN ? undefined : this.#computeShare(policy, quota, isOverLimit, first);
    if ((previous ?? 1) < 1 && (this.share ?? 1) === 1) {
      this.#slowedAt = first + DEMAND_SECONDS;
    }
    this.hasEnded = failed === 0;
    return (this.share ?? previous) !== undefined;
  }

  /**
   * Returns how busy the average isolate is, relative to those that have reported since the given second. Without this
   * factor, the estimate would jump whenever the report of one busy isolate gets through or is overdue.
   */
  #getSampleFactor(since: number): number {
    let [count, total, sampleCount, sampleTotal] = [0, 0, 0, 0];
    for (const { at, pace, seconds } of this.#reports.values()) {
      if (seconds === 0) {
        continue;
      }
      const covered = Math.max(0, Math.min(at / SECOND_MS - since, seconds, PACE_SECONDS));
      count += 1;
      total += pace;
      sampleCount += covered;
      sampleTotal += covered * pace;
    }
    return sampleTotal > 0 ? total / count / (sampleTotal / sampleCount) : 1;
  }

  #computeShare(
    { grid, algorithm }: RulePolicy,
    quota: LimitValue,
    isOverLimit: boolean,
    first: number,
  ): number | undefined {
    const perSecond = (quota.limit * SECOND_MS) / grid.lengthMs;
    // A client that keeps to its limit is never further ahead of an even pace. It may use two fixed windows at once.
    const aheadMax = quota.capacity * (algorithm === "fixed-window" ? 2 : 1);
    // In a short window, late reports can fill the usage log of a client that is under its limit.
    let isOver = isOverLimit && grid.lengthMs > PACE_SECONDS * SECOND_MS;
    let ahead = 0;
    let isolatesMax = 0;
    const recent = { demand: 0, served: 0, isolates: 0 };
    for (let index = 0; index < DEMAND_SECONDS; index++) {
      const { served = 0, unserved = 0, isolates = 0 } = this.#seconds.get(first + index) ?? {};
      if (first + index >= this.#slowedAt) {
        ahead = Math.max(0, ahead + served + unserved - perSecond);
      }
      const isRecentExcess =
        index >= DEMAND_SECONDS - EXCESS_SECONDS && served + unserved > PACE_MARGIN * perSecond;
      isOver ||= isRecentExcess && ahead > aheadMax;
      isolatesMax = Math.max(isolatesMax, isolates);
      if (index < DEMAND_SECONDS - PACE_SECONDS) {
        continue;
      }
      recent.demand += served + unserved;
      recent.served += served;
      recent.isolates += isolates;
    }
    const perIsolate = recent.isolates > 0 ? recent.demand / recent.isolates : 0;
    const demand = isolatesMax * perIsolate * this.#getSampleFactor(first + DEMAND_SECONDS - PACE_SECONDS);
    const served = Math.min(perSecond, recent.served / PACE_SECONDS);
    if (isOver && demand > PACE_MARGIN * perSecond) {
      return (perSecond - served) / (demand - served);
    }
    // A share of 1 rejects nothing. It makes isolates call less often, so that the missing reports get through.
    return this.#reports.size * perIsolate > perSecond ? 1 : undefined;
  }
}
