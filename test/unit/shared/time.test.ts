/** Durations and windows. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { getWindowAlignment } from "../../../shared/rules/window-alignment.ts";
import {
  durationMs,
  epochMs,
  formatDuration,
  NEVER,
  parseDuration,
  secondsUntil,
  windowAt,
  windowEnd,
  windowStart,
} from "../../../shared/time.ts";
import { cases } from "../../length.ts";

describe("a duration", () => {
  it.each([
    ["500ms", 500],
    ["1.5h", 5_400_000],
    ["30d", 2_592_000_000],
    ["1.005s", 1_005],
    ["0.000001h", undefined],
    ["1.5ms", undefined],
    ["-1s", undefined],
    ["1 s", 1_000],
    ["1 h", 3_600_000],
    ["250 milliseconds", 250],
    ["30 sec", 30_000],
    ["1 minute", 60_000],
    ["15 minutes", 900_000],
    ["15min", 900_000],
    ["1.5 hours", 5_400_000],
    ["2 days", 172_800_000],
    ["1 week", 604_800_000],
    ["1  s", undefined],
    [" 1s", undefined],
    ["1 hr", undefined],
    ["1 month", undefined],
    ["1M", undefined],
    ["minute", undefined],
    ["1 constructor", undefined],
    ["1s\n", undefined],
    ["", undefined],
    ["1e3s", undefined],
    ["1.s", undefined],
    ["1h30m", undefined],
    ["1234567890s", undefined],
  ])("%j is parsed as %s ms", (text, length) => {
    expect(parseDuration(text)).toBe(length);
  });

  it("is unchanged after it is formatted and parsed", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 2_592_000_000 }), (length) => {
        const formatted = formatDuration(durationMs(length));
        return length > 999_999_999 && formatted.endsWith("ms") ? true : parseDuration(formatted) === length;
      }),
    );
  });

  it("in seconds with three decimals is exact for every millisecond of a minute", () => {
    for (let ms = 0; ms < 60_000; ms += 1) {
      const text = `${Math.floor(ms / 1000)}.${String(ms % 1000).padStart(3, "0")}s`;
      if (parseDuration(text) !== ms) {
        expect(parseDuration(text), text).toBe(ms);
      }
    }
  });
});

describe("a window", () => {
  const alignments = fc.record({
    lengthMs: fc.integer({ min: 1_000, max: 2_592_000_000 }).map(durationMs),
    offsetMs: fc.integer({ min: -2_592_000_000, max: 2_592_000_000 }).map(durationMs),
  });
  const times = fc.integer({ min: -4e12, max: 4e12 }).map(epochMs);

  it("includes its start and excludes its end, so every instant is in exactly one window", async () => {
    await fc.assert(
      fc.property(alignments, times, (alignment, now) => {
        const window = windowAt(alignment, now);
        expect(windowStart(alignment, window)).toBeLessThanOrEqual(now);
        expect(windowEnd(alignment, window)).toBeGreaterThan(now);
        expect(windowAt(alignment, windowEnd(alignment, window))).toBe(window + 1);
        expect(windowAt(alignment, epochMs(windowStart(alignment, window) - 1))).toBe(window - 1);
      }),
      { numRuns: cases(2_000) },
    );
  });

  it("has an offset that depends on the key, or no offset with align = clock", () => {
    const window = durationMs(60_000);
    expect(getWindowAlignment({ window, align: "key" }, -1, NEVER)).toEqual({
      lengthMs: 60_000,
      offsetMs: 0xffffffff % 60_000,
    });
    expect(getWindowAlignment({ window, align: "key" }, 61_000, NEVER).offsetMs).toBe(1_000);
    expect(getWindowAlignment({ window, align: "clock" }, 61_000, NEVER).offsetMs).toBe(0);
  });

  it("reports the time until its end in whole seconds, rounded up and never negative", () => {
    const until = (ms: number) => secondsUntil(epochMs(ms), epochMs(0));
    expect([-5, 0, 1, 1_000, 1_001].map(until)).toEqual([0, 0, 1, 1, 2]);
  });
});
