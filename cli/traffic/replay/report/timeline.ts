/**
 * Counts allowed and rejected requests over time. The log's time range is divided into about a hundred equal
 * buckets (`parts`).
 */
import { type DurationMs, durationMs, type EpochMs, epochMs } from "../../../../shared/time.ts";

/** As many bars as fit side by side on a phone. */
const BUCKETS_MAX = 120;

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
/** Round bucket lengths that are easy to read. */
const BUCKET_LENGTHS: readonly number[] = [
  ...[1, 2, 5, 10, 15, 30].map((seconds) => seconds * SECOND),
  ...[1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE),
  ...[1, 2, 3, 6, 12].map((hours) => hours * HOUR),
  ...[1, 2, 7, 14, 28].map((days) => days * DAY),
];

export interface TimeAxis {
  readonly start: EpochMs;
  readonly partMs: DurationMs;
  readonly parts: number;
}

export function createTimeAxis(first: EpochMs, last: EpochMs): TimeAxis {
  const span = last - first + 1;
  const length =
    BUCKET_LENGTHS.find((candidate) => span / candidate <= BUCKETS_MAX - 1) ??
    Math.ceil(span / (BUCKETS_MAX - 1) / DAY) * DAY;
  const start = Math.floor(first / length) * length;
  return {
    start: epochMs(start),
    partMs: durationMs(length),
    parts: Math.floor((last - start) / length) + 1,
  };
}

/** The request counts per time bucket. */
export class Timeline {
  readonly #axis: TimeAxis;
  readonly admitted: number[];
  readonly denied: number[];

  constructor(axis: TimeAxis) {
    this.#axis = axis;
    this.admitted = new Array<number>(axis.parts).fill(0);
    this.denied = new Array<number>(axis.parts).fill(0);
  }

  add(at: EpochMs, isDenied: boolean): void {
    const { start, partMs, parts } = this.#axis;
    const bucket = Math.min(parts - 1, Math.floor((at - start) / partMs));
    const counts = isDenied ? this.denied : this.admitted;
    counts[bucket] = (counts[bucket] as number) + 1;
  }
}
