/** Computes the start times of an arrival-rate scenario's iterations. */
import { RunnerError } from "./error.ts";

export interface Stage {
  readonly target: number;
  readonly durationMs: number;
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };

/** Parses a k6 duration such as `1500ms`, `90s` or `5m`. Throws a `RunnerError` for anything else. */
export function parseDuration(text: string): number {
  const [, value, unit = ""] = /^(\d+(?:\.\d+)?)(ms|s|m|h)$/.exec(text) ?? [];
  if (value === undefined) {
    throw new RunnerError(`expected a duration such as 90s, got ${JSON.stringify(text)}`);
  }
  return Number(value) * (UNIT_MS[unit] ?? 1);
}

/** Yields the start times in ms for a constant rate per second. The first is 0, and the end is excluded. */
export function* constantArrivals(rate: number, durationMs: number): Generator<number> {
  for (let number = 0; (number * 1_000) / rate < durationMs; number += 1) {
    yield (number * 1_000) / rate;
  }
}

/**
 * Yields the start times for a rate that changes linearly within each stage. The n-th iteration starts when the area
 * under the rate reaches n.
 */
export function* rampingArrivals(startRate: number, stages: readonly Stage[]): Generator<number> {
  let from = startRate / 1_000;
  let began = 0;
  let done = 0;
  let number = 1;
  for (const { target, durationMs } of stages) {
    const to = target / 1_000;
    const slope = durationMs === 0 ? 0 : (to - from) / durationMs;
    const area = ((from + to) / 2) * durationMs;
    // The tolerance absorbs floating-point errors.
    for (; number <= done + area + 0.001; number += 1) {
      yield began + Math.min(durationMs, solveForTime(from, slope, number - done));
    }
    done += area;
    began += durationMs;
    from = to;
  }
}

/** Solves `from·t + slope·t²/2 = area` for t. */
function solveForTime(from: number, slope: number, area: number): number {
  if (slope === 0) {
    return area / from;
  }
  // This form avoids subtracting two similar numbers. Rounding can make the radicand negative at the end of a ramp to
  // 0.
  return (2 * area) / (from + Math.sqrt(Math.max(0, from * from + 2 * slope * area)));
}
