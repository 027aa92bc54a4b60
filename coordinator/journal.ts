/**
 * Reports an owner's events to operators: log lines for claims, blocks and releases, and a data point for
 * each claim. Only the deciding owner writes them, so each event appears once worldwide.
 */

import type { Env } from "../platform/env.ts";
import type { AccountEvent } from "../shared/owner/announcements.ts";
import { EventLog, type OwnerEvent } from "../shared/telemetry/log.ts";
import { DataPointSampler, type PointEvent } from "../shared/telemetry/points.ts";
import { type EpochMs, NEVER } from "../shared/time.ts";

/** Rate-limits the log lines and data points of one object. */
export class Journal {
  readonly #log = new EventLog((time) => new Date(time).toISOString());
  readonly #points = new DataPointSampler();
  readonly #analytics: AnalyticsEngineDataset | undefined;

  constructor(env: Pick<Env, "ANALYTICS">) {
    this.#analytics = env.ANALYTICS;
  }

  /** Never throws. */
  write(change: AccountEvent, now: EpochMs): void {
    try {
      const line = this.#log.formatLine(() => toOwnerEvent(change), now);
      if (line !== undefined) console.info(line);
      if (change.event !== "claim" || this.#analytics === undefined) return;
      const point = this.#points.sample(toPointEvent(change), now);
      if (point !== undefined) this.#analytics.writeDataPoint(point);
    } catch {
      // A failure to log must not change the reply.
    }
  }
}

const toOwnerEvent = ({ event, rule, key, pop, until }: AccountEvent): OwnerEvent => ({
  event,
  rule,
  ...(pop !== undefined && { pop }),
  key,
  ...(until !== NEVER && { until }),
});

const toPointEvent = ({ rule, key, pop, counted }: AccountEvent): PointEvent => ({
  event: "claim",
  rule,
  pop: pop ?? "",
  how: "owner",
  cost: counted,
  key: () => key,
});
