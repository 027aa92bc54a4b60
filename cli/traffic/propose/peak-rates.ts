/**
 * Tracks the highest number of requests that one client sent in any second, minute, ten minutes, hour and
 * day.
 */

/** Window lengths in seconds, shortest first. */
export const WINDOWS = { "1s": 1, "1m": 60, "10m": 600, "1h": 3_600, "1d": 86_400 } as const;
export type Window = keyof typeof WINDOWS;
export type Peaks = Readonly<Record<Window, number>>;

export const NO_PEAKS: Peaks = { "1s": 0, "1m": 0, "10m": 0, "1h": 0, "1d": 0 };
export const WINDOW_NAMES = Object.keys(WINDOWS) as readonly Window[];
const WINDOW_SECONDS = Object.values(WINDOWS);

/**
 * Older requests are merged into buckets of 1/60 of the shortest window that still contains them. A peak may
 * be too high by the requests of one bucket.
 */
const BUCKETS_PER_WINDOW = 60;
/** The length of `#pairs` at which old entries are merged. At most 500 numbers remain afterwards. */
const COMPACT_AT_LENGTH = 1_024;

export class PeakTracker {
  /** A flat list of (second, request count) pairs, oldest first. */
  #pairs: number[];
  /** The index of the first pair that has not yet been measured as the end of a window. */
  #unmeasuredFrom = 0;
  #peaks = NO_PEAKS;

  constructor(second: number) {
    this.#pairs = [second, 1];
  }

  /** Records a request. Calls must be in chronological order. */
  add(second: number): void {
    const last = this.#pairs.length - 2;
    if (this.#pairs[last] === second) {
      (this.#pairs[last + 1] as number) += 1;
      this.#unmeasuredFrom = Math.min(this.#unmeasuredFrom, last);
      return;
    }
    if (last >= COMPACT_AT_LENGTH) {
      this.#compact(second);
    }
    this.#pairs.push(second, 1);
  }

  get peaks(): Peaks {
    this.#measure();
    return this.#peaks;
  }

  #measure(): void {
    const pairs = this.#pairs;
    if (this.#unmeasuredFrom === pairs.length) {
      return;
    }
    const peaks = { ...this.#peaks };
    for (const window of WINDOW_NAMES) {
      const length = WINDOWS[window];
      let peak = peaks[window];
      for (let start = 0, end = 0, sum = 0; end < pairs.length; end += 2) {
        sum += pairs[end + 1] as number;
        for (; (pairs[start] as number) <= (pairs[end] as number) - length; start += 2) {
          sum -= pairs[start + 1] as number;
        }
        if (end >= this.#unmeasuredFrom && sum > peak) {
          peak = sum;
        }
      }
      peaks[window] = peak;
    }
    this.#peaks = peaks;
    this.#unmeasuredFrom = pairs.length;
  }

  /**
   * Moves old requests to the time of the last request in their bucket, so that later windows overcount
   * rather than undercount.
   */
  #compact(now: number): void {
    this.#measure();
    this.#pairs.length = mergeOldPairs(this.#pairs, now);
    this.#unmeasuredFrom = this.#pairs.length;
  }
}

/** Merges the pairs in place, and returns the length of the result. */
function mergeOldPairs(pairs: number[], now: number): number {
  let end = 0;
  let previous = Number.NEGATIVE_INFINITY;
  for (let index = 0; index < pairs.length; index += 2) {
    const second = pairs[index] as number;
    const count = pairs[index + 1] as number;
    const length = WINDOW_SECONDS.find((seconds) => now - second < seconds);
    if (length === undefined) {
      continue;
    }
    const bucketSeconds = Math.ceil(length / BUCKETS_PER_WINDOW);
    // The previous bucket may be a longer one, whose requests must not move into a shorter window.
    const isSameBucket =
      now - previous < length && Math.floor(previous / bucketSeconds) === Math.floor(second / bucketSeconds);
    if (!isSameBucket) {
      end += 2;
    }
    pairs[end - 1] = count + (isSameBucket ? (pairs[end - 1] as number) : 0);
    pairs[end - 2] = second;
    previous = second;
  }
  return end;
}
