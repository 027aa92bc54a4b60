/** Sums the hubs' history into the bars of a time range. Pure. */
import type { RuleMinute } from "../../../metrics/logic/messages.ts";
import type { CachedHistory } from "../stream/state.ts";
import type { Series } from "./series.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;
export const DAY_MS = 86_400_000;

export interface TimeRange {
  readonly label: string;
  readonly title: string;
  /** The time that one bar covers. */
  readonly barMs: number;
  readonly barName: string;
  readonly bars: number;
}

export const RANGE_NAMES = ["2m", "1h", "24h", "7d"] as const;
export type RangeName = (typeof RANGE_NAMES)[number];
export const RANGES: Readonly<Record<RangeName, TimeRange>> = {
  "2m": { label: "2 min", title: "last 2 minutes", barMs: 1_000, barName: "second", bars: 120 },
  "1h": { label: "1 hour", title: "last hour", barMs: MINUTE_MS, barName: "minute", bars: 60 },
  "24h": {
    label: "24 hours",
    title: "last 24 hours",
    barMs: 15 * MINUTE_MS,
    barName: "15 minutes",
    bars: 96,
  },
  "7d": { label: "7 days", title: "last 7 days", barMs: HOUR_MS, barName: "hour", bars: 168 },
};

export interface Traffic {
  readonly requests: number;
  readonly rejected: number;
}

export interface Bar extends Traffic {
  /** The start, as Unix time in milliseconds. */
  readonly at: number;
}

/** One region's requests and rejections, by minute and by hour. */
export type RegionTraffic = Pick<CachedHistory, "minutes" | "hours">;

export const floorTime = (at: number, lengthMs: number): number => Math.floor(at / lengthMs) * lengthMs;

/** The start of a minute or an hour, its requests, and how many of them were rejected. */
type SpanTotals = readonly [at: number, requests: number, denied: number];

/** Selects the entries of one rule, or of all rules, for `mergeTraffic`. */
export const selectMinutes = (minutes: readonly RuleMinute[], rule?: string): readonly SpanTotals[] =>
  minutes
    .filter(([, name]) => rule === undefined || name === rule)
    .map(([at, , requests, denied]) => [at, requests, denied]);

/**
 * Merges a hub's minutes or hours into the known ones. One span may come in several parts, which are added up. Its totals
 * only grow, so a reply that the stream has overtaken changes nothing.
 */
export function mergeTraffic(known: RegionTraffic["minutes"], spans: readonly SpanTotals[]): void {
  const sums = new Map<number, readonly [number, number]>();
  for (const [at, requests, denied] of spans) {
    const [before, beforeDenied] = sums.get(at) ?? [0, 0];
    sums.set(at, [before + requests, beforeDenied + denied]);
  }

  for (const [at, sum] of sums) {
    const [knownRequests] = known.get(at) ?? [0];
    if (sum[0] >= knownRequests) {
      known.set(at, sum);
    }
  }
}

/** Returns the bars of a range, oldest first. The last bar is still running. */
export function buildBars(regions: Iterable<RegionTraffic>, { barMs, bars }: TimeRange, now: number): Bar[] {
  const first = floorTime(now, barMs) - (bars - 1) * barMs;
  const sums = Array.from({ length: bars }, (_, index) => ({
    at: first + index * barMs,
    requests: 0,
    rejected: 0,
  }));
  const add = (at: number, [requests, rejected]: readonly [number, number]): void => {
    const sum = sums[Math.floor((at - first) / barMs)];
    if (sum === undefined) {
      return;
    }
    sum.requests += requests;
    sum.rejected += rejected;
  };
  const isHourly = barMs >= HOUR_MS;
  for (const { minutes, hours } of regions) {
    if (isHourly) {
      for (const [at, numbers] of hours) {
        add(at, numbers);
      }
    }
    // A hub sums up an hour only after the hour has ended.
    for (const [at, numbers] of minutes) {
      if (!isHourly || !hours.has(floorTime(at, HOUR_MS))) {
        add(at, numbers);
      }
    }
  }
  return sums;
}

/** Returns one bar for each second that the stream has reported. */
export function buildLiveBars(series: Series): Bar[] {
  const { seconds, byDecision, denied } = series.getColumns();
  return seconds.map((second, index) => ({
    at: 1_000 * second,
    requests: byDecision.reduce((sum, column) => sum + (column[index] ?? 0), 0),
    rejected: denied[index] ?? 0,
  }));
}

export const sumTraffic = (bars: readonly Traffic[]): Traffic => ({
  requests: bars.reduce((sum, { requests }) => sum + requests, 0),
  rejected: bars.reduce((sum, { rejected }) => sum + rejected, 0),
});

/** A minute or an hour for which hubs have the decisions of each POP. */
export interface Span {
  readonly at: number;
  readonly lengthMs: number;
}

/** Returns the busiest minute within a bar. Hubs keep minutes for a day, so an older bar is returned whole. */
export function findBusiestSpan(regions: Iterable<RegionTraffic>, bar: Span): Span {
  const count = bar.lengthMs / MINUTE_MS;
  const range = { ...RANGES["1h"], bars: count };
  const minutes = buildBars(regions, range, bar.at + bar.lengthMs - 1);
  const busiest = minutes.reduce((best, minute) => (minute.requests > best.requests ? minute : best));
  return busiest.requests > 0 ? { at: busiest.at, lengthMs: MINUTE_MS } : bar;
}
