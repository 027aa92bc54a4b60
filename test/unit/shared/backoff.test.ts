/** Exponential backoff for retries. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { backoff } from "../../../shared/backoff.ts";
import { durationMs } from "../../../shared/time.ts";

describe("backoff delays", () => {
  it("double up to their maximum, with jitter in their upper half", async () => {
    const lengths = [0, 1, 2, 3, 9, 99].map((tries) =>
      backoff(durationMs(100), durationMs(1_000), tries, 0.999_999),
    );
    expect(lengths).toEqual([100, 200, 400, 800, 1_000, 1_000]);
    await fc.assert(
      fc.property(
        fc.nat(200),
        fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
        (tries, jitter) => {
          const full = Math.min(1_000, 100 * 2 ** Math.min(tries, 30));
          const pause = backoff(durationMs(100), durationMs(1_000), tries, jitter);
          expect(Number.isInteger(pause)).toBe(true);
          expect(pause).toBeGreaterThanOrEqual(full / 2);
          expect(pause).toBeLessThanOrEqual(full);
        },
      ),
    );
  });
});
