/** The allowed and rejected requests of a replay over time. */ import { describe, expect, it } from "vitest";
import { createTimeAxis, Timeline } from "../../../../../../cli/traffic/replay/report/timeline.ts";
import { epochMs } from "../../../../../../shared/time.ts";

describe("a timeline", () => {
  it.each([0, 999, 60_000, 3_600_000, 86_400_000, 30 * 86_400_000, 3_000 * 86_400_000])(
    "covers every request of a log that spans %d ms, in at most 120 intervals",
    (length) => {
      const first = epochMs(1_768_203_612_345);
      const last = epochMs(first + length);
      const axis = createTimeAxis(first, last);
      expect(axis.parts).toBeLessThanOrEqual(120);
      expect(axis.start).toBeLessThanOrEqual(first);
      expect(axis.start + axis.parts * axis.partMs).toBeGreaterThan(last);
      const timeline = new Timeline(axis);
      timeline.add(first, false);
      timeline.add(last, true);
      expect([timeline.admitted.at(0), timeline.denied.at(-1)]).toEqual([1, 1]);
    },
  );
});
