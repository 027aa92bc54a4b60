/** Thinly spread clients in virtual time, with and without spread detection. */
import { expect, it } from "vitest";
import { builtInPlaces } from "../../../../simulation/simulator/places.ts";
import { runThin, type ThinOptions } from "../../../../simulation/simulator/thin.ts";
import {
  formatThin,
  getMissProbabilityAtLimit,
  isThinValid,
  summarizeRate,
} from "../../../../simulation/simulator/thin-report.ts";

const OPTIONS: ThinOptions = {
  places: builtInPlaces(),
  isolatesPerPlace: 4,
  rate: 12,
  spread: "auto",
  clients: 1,
  seed: 1,
};

it("detects a thinly spread client before it reaches its limit, and allows only the limit plus what it sends until the claim has propagated", () => {
  const report = runThin(OPTIONS);
  const figures = summarizeRate([report]);
  expect(figures).toMatchObject({ clients: 1, found: 1, beyond: 0, callsMax: 1 });
  expect(figures.sentBeforeFound.max).toBeLessThan(100);
  expect(getMissProbabilityAtLimit()).toBeCloseTo(3.0e-4, 5);
  expect(isThinValid([figures])).toBe(true);
  expect(formatThin([figures])).toContain("1 of 1");
  // The same seed gives the same result, and another seed a different one.
  const few = { ...OPTIONS, places: builtInPlaces(8) };
  expect(runThin(few)).toEqual(runThin(few));
  expect(runThin({ ...few, seed: 2 }).runs).not.toEqual(runThin(few).runs);
});

it("allows all requests of a thinly spread client without detection, and fails a report that has a client over its bound", () => {
  const undetected = runThin({ ...OPTIONS, spread: "off" });
  expect(undetected.runs).toMatchObject([{ sent: 720, admitted: 720, sentBeforeFound: undefined }]);
  expect(undetected.callsMax).toBe(0);
  expect(isThinValid([{ ...summarizeRate([undetected]), spread: "auto", beyond: 1 }])).toBe(false);
});
