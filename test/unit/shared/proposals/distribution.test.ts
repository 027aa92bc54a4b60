import * as fc from "fast-check";
import { expect, it } from "vitest";
import { deriveLimit, PeakDistribution, roundLimit } from "../../../../shared/proposals/distribution.ts";
import { cases } from "../../../length.ts";

/** A peak of 0 stands for a client that sent no request of this group. */
function derive(peaks: readonly number[]): number {
  const distribution = new PeakDistribution<string>();
  for (const peak of peaks) {
    if (peak > 0) {
      distribution.add(peak, 1, () => "");
    }
  }
  return deriveLimit(distribution.buckets, peaks.length, { min: 30, headroom: 10 }).limit;
}

it("the limit follows the clients' peaks", () => {
  expect([1, 3, 4, 10, 70].map((peak) => derive(new Array(100).fill(peak)))).toEqual([30, 30, 40, 100, 800]);
});

it("one client does not raise a limit, however small the log is", () => {
  expect([derive([5_000]), derive([5_000, 1]), derive([5_000, 1, 1, 1])]).toEqual([30, 30, 30]);
});

it("5 percent more clients move a limit by at most one step, whatever their peaks are", async () => {
  const crowds = fc.array(fc.tuple(fc.integer({ min: 1, max: 80 }), fc.oneof(fc.nat(12), fc.nat(3_000))), {
    minLength: 1,
  });
  await fc.assert(
    fc.property(crowds, fc.oneof(fc.nat(100), fc.nat(100_000)), (groups, addedPeak) => {
      const peaks = groups.flatMap(([clients, peak]) => new Array<number>(clients).fill(peak));
      const added = new Array<number>(Math.floor(peaks.length / 20)).fill(addedPeak);
      const limits = [derive(peaks), derive([...peaks, ...added])];
      expect(Math.max(...limits)).toBeLessThanOrEqual(roundLimit(Math.min(...limits), 1));
    }),
    { seed: Number(process.env.SEED ?? 1), numRuns: cases(3_000) },
  );
});
