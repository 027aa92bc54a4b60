/** The cost that one isolate has allowed for a client, and its estimate of the client's usage across all isolates. */

import type { UsageEstimate } from "../../algorithms/usage-estimate.ts";
import { type ClientCalendar, getCalendarWindow, getCountLifetime } from "../../calendar.ts";
import type { RecentUsage } from "../../protocol/messages.ts";
import { RecentSpending } from "../../spending.ts";
import { between, durationMs, type EpochMs } from "../../time.ts";
import type { BlockState } from "../bans/blocks.ts";

/**
 * The number of timestamps that an isolate keeps for a client with a record. It is high so that reports to
 * the owner are exact.
 */
export const RECENT_SLOTS = 64;

export class LocalUsage {
  /** The total cost allowed here over the lifetime of the client's record. It only grows. */
  spent = 0;
  /** The part of `spent` that the owner is known to have counted. */
  confirmed = 0;
  /** True if the owner has no row for that usage, and may have forgotten it (`owner/leases/first-write.ts`). */
  isUnstored = false;
  /** When the cost of the last window was allowed. */
  readonly recent: RecentSpending;
  /** The usage estimate behind the quota that is reported to the client. */
  readonly estimate: UsageEstimate;
  readonly #blocks: BlockState;
  /** The charged cost that was allowed after unreported usage, by time. */
  #charged: Map<EpochMs, number> | undefined;

  /** @param tagLo the last 32 bits of the client's tag */
  constructor(blocks: BlockState, tagLo: number) {
    const { limits } = blocks;
    const { rule, algorithm } = limits;
    this.#blocks = blocks;
    // A token bucket can take longer than one window to refill.
    this.recent = new RecentSpending(rule.window, RECENT_SLOTS, algorithm.refillsEvenly, rule.calendar);
    const windows =
      rule.calendar === undefined
        ? limits
        : {
            rule: { window: getCountLifetime(rule) },
            limit: limits.limit,
            getWindowEnd: (_: number, at: EpochMs) =>
              getCalendarWindow(blocks.calendar as ClientCalendar, at).end,
          };
    this.estimate = algorithm.createEstimate(windows, tagLo, this.recent, (now) => blocks.getLimit(now));
  }

  /** The part of `spent` that the owner is sure to remember. */
  get stored(): number {
    return this.isUnstored ? 0 : this.confirmed;
  }

  setCalendar(calendar: ClientCalendar | undefined): void {
    this.#blocks.calendar = calendar;
    this.recent.calendar = calendar;
  }

  add(cost: number, at: EpochMs): void {
    this.spent += cost;
    this.recent.add(cost, at);
    this.estimate.spend(cost, at);
    this.#blocks.clearDenials();
  }

  /** Records that the owner has counted `spent`, which is everything that was allowed up to `until`. */
  confirm(spent: number, until: EpochMs): void {
    this.confirmed = Math.max(this.confirmed, spent);
    this.recent.markReported(until);
    for (const [at] of this.#charged ?? []) {
      if (at < until) {
        this.#charged?.delete(at);
      }
    }
  }

  /** Records that the owner has already charged the cost that was just added. */
  confirmCharge(cost: number, now: EpochMs): void {
    this.confirmed += cost;
    if (this.confirmed === this.spent) {
      this.recent.markReported(now);
    } else {
      this.#charged = (this.#charged ?? new Map()).set(now, cost + (this.#charged?.get(now) ?? 0));
    }
  }

  /**
   * Returns the recent usage as a lease request reports it. The owner dates new usage by the first entries, so charged
   * cost comes last. Otherwise older usage would get its time, and could count in the next window.
   */
  listRecent(now: EpochMs): RecentUsage[] {
    const first: RecentUsage[] = [];
    const last: RecentUsage[] = [];
    for (const { at, cost } of this.recent.list(now)) {
      const agoMs = durationMs(Math.max(0, between(at, now)));
      const charged = Math.min(cost, this.#charged?.get(at) ?? 0);
      if (cost > charged) {
        first.push({ agoMs, cost: cost - charged });
      }
      if (charged > 0) {
        last.push({ agoMs, cost: charged });
      }
    }
    return [...first, ...last];
  }
}
