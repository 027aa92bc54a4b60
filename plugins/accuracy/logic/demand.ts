/**
 * Tracks each audited client's peak demand within one window, over the last day. A different limit would have
 * rejected the clients whose peak demand exceeds it.
 */

import * as v from "valibot";
import { count, time } from "../../../shared/protocol/fields.ts";
import { after, type DurationMs, durationMs, type EpochMs } from "../../../shared/time.ts";
import { AUDITED_FRACTION } from "./audit-selection.ts";
import type { DemandSummary } from "./messages.ts";

export const DEMAND_RETENTION: DurationMs = durationMs(86_400_000);

/** The maximum number of tracked clients, about 50 bytes each. Above it, their share is permanently halved. */
export const DEMANDS_MAX = 2_048;

/** The maximum number of peaks stored per client, and the maximum number reported in total. */
const PEAKS_MAX = 8;
export const PEAKS_REPORTED_MAX = 512;

export const demandsSchema = v.object({
  /** One in this many audited clients is tracked. */
  oneOf: count,
  /** The times and peaks of each client, by tag. Each peak is higher than all later ones. */
  clients: v.array(v.tuple([v.string(), v.array(v.tuple([time, count]))])),
});
type Peaks = v.InferOutput<typeof demandsSchema>["clients"][number][1];

export class DemandTracker {
  #divisor: number;
  readonly #clients: Map<string, Peaks>;

  constructor({ oneOf, clients }: v.InferOutput<typeof demandsSchema> = { oneOf: 1, clients: [] }) {
    this.#divisor = oneOf;
    this.#clients = new Map(clients);
  }

  serialize(): v.InferOutput<typeof demandsSchema> {
    return { oneOf: this.#divisor, clients: [...this.#clients] };
  }

  delete(tag: string): boolean {
    return this.#clients.delete(tag);
  }

  /** Records a client's demand within one window. */
  record(tag: string, demand: number, now: EpochMs): void {
    if (demand === 0 || !this.#isTracked(tag)) {
      return;
    }
    const peaks = this.#clients.get(tag) ?? [];
    while ((peaks.at(-1)?.[1] ?? Infinity) <= demand) {
      peaks.pop();
    }
    peaks.push([now, demand]);
    if (peaks.length > PEAKS_MAX) {
      peaks.splice(1, 1);
    }
    this.#clients.set(tag, peaks);
    if (this.#clients.size <= DEMANDS_MAX) {
      return;
    }
    this.#dropExpired(now);
    if (this.#clients.size <= DEMANDS_MAX) {
      return;
    }
    this.#divisor *= 2;
    for (const trackedTag of this.#clients.keys()) {
      if (!this.#isTracked(trackedTag)) {
        this.#clients.delete(trackedTag);
      }
    }
  }

  /** Tags are hashes, so their first digits select a random but stable subset. */
  #isTracked(tag: string): boolean {
    return Number.parseInt(tag.slice(0, 8), 16) % this.#divisor === 0;
  }

  #dropExpired(now: EpochMs): void {
    for (const [tag, peaks] of this.#clients) {
      const unexpired = peaks.filter(([at]) => after(at, DEMAND_RETENTION) > now);
      if (unexpired.length === 0) {
        this.#clients.delete(tag);
      } else {
        this.#clients.set(tag, unexpired);
      }
    }
  }

  summarize(now: EpochMs): DemandSummary {
    this.#dropExpired(now);
    const peaks = Array.from(this.#clients.values(), ([highest]) => highest?.[1] ?? 0).sort((a, b) => b - a);
    return {
      share: AUDITED_FRACTION / this.#divisor,
      clients: peaks.length,
      peaks: peaks.slice(0, PEAKS_REPORTED_MAX),
    };
  }
}
