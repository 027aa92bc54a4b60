/** The most requests that one client sent within any second, minute, ten minutes, hour and day. */

/** In seconds, the shortest first. */
export const WINDOWS = { "1s": 1, "1m": 60, "10m": 600, "1h": 3_600, "1d": 86_400 } as const;
export type Window = keyof typeof WINDOWS;
export type Peaks = Readonly<Record<Window, number>>;

export const NO_PEAKS: Peaks = { "1s": 0, "1m": 0, "10m": 0, "1h": 0, "1d": 0 };
export const WINDOW_NAMES = Object.keys(WINDOWS) as readonly Window[];
const LENGTHS = Object.values(WINDOWS);

/** Older requests are remembered to a sixtieth of the shortest window that still holds them. A peak may be that much too high. */
const STEPS = 60;
/** Numbers that are kept before old ones are merged. Merging leaves at most 500. */
const KEPT_MAX = 1_024;

export class Pace {
  /** Pairs of a second and the requests in it, the oldest first. */
  #pairs: number[];
  /** The pairs from here on have not been the end of a window yet. */
  #fresh = 0;
  #peaks = NO_PEAKS;

  constructor(second: number) {
    this.#pairs = [second, 1];
  }

  /** Seconds come in order. */
  add(second: number): void {
    const last = this.#pairs.length - 2;
    if (this.#pairs[last] === second) {
      (this.#pairs[last + 1] as number) += 1;
      this.#fresh = Math.min(this.#fresh, last);
      return;
    }
    if (last >= KEPT_MAX) this.#merge(second);
    this.#pairs.push(second, 1);
  }

  get peaks(): Peaks {
    this.#measure();
    return this.#peaks;
  }

  #measure(): void {
    const pairs = this.#pairs;
    if (this.#fresh === pairs.length) return;
    const peaks = { ...this.#peaks };
    for (const window of WINDOW_NAMES) {
      const length = WINDOWS[window];
      let most = peaks[window];
      for (let start = 0, end = 0, sum = 0; end < pairs.length; end += 2) {
        sum += pairs[end + 1] as number;
        for (; (pairs[start] as number) <= (pairs[end] as number) - length; start += 2)
          sum -= pairs[start + 1] as number;
        if (end >= this.#fresh && sum > most) most = sum;
      }
      peaks[window] = most;
    }
    this.#peaks = peaks;
    this.#fresh = pairs.length;
  }

  /** Moves old requests to the last one of their step, so that later windows count too many rather than too few. */
  #merge(now: number): void {
    this.#measure();
    const merged: number[] = [];
    for (let at = 0; at < this.#pairs.length; at += 2) {
      const second = this.#pairs[at] as number;
      const length = LENGTHS.find((one) => now - second < one);
      if (length === undefined) continue;
      const step = Math.ceil(length / STEPS);
      // The step before may be a longer one, which must not move into a shorter window.
      const previous = merged.at(-2) ?? Number.NaN;
      const isSameStep = now - previous < length && Math.floor(previous / step) === Math.floor(second / step);
      const before = isSameStep ? (merged.splice(-2)[1] as number) : 0;
      merged.push(second, before + (this.#pairs[at + 1] as number));
    }
    this.#pairs = merged;
    this.#fresh = merged.length;
  }
}
