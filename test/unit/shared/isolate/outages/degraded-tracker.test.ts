/** Tracks the periods in which a rule's owners are unreachable. */
import { describe, expect, it } from "vitest";
import {
  DEGRADED_RECOVERY,
  DegradedTracker,
} from "../../../../../shared/isolate/outages/degraded-tracker.ts";
import { epochMs } from "../../../../../shared/time.ts";

const T0 = epochMs(1_800_000_000_000);
const at = (ms: number) => epochMs(T0 + ms);

describe("a rule's degraded period", () => {
  it("starts with the first degraded decision, and ends with the first decision by an owner", () => {
    const degraded = new DegradedTracker();
    expect(degraded.recordDecision(0, "owner", at(0))).toEqual([]);
    expect(degraded.recordDecision(0, "degraded", at(1))).toEqual([{ kind: "start", ruleIndex: 0 }]);
    expect(degraded.recordDecision(0, "degraded", at(2))).toEqual([]);
    expect(degraded.recordDecision(0, "credit", at(3))).toEqual([]);
    expect(degraded.recordDecision(1, "owner", at(4))).toEqual([]);
    expect(degraded.isActive).toBe(true);
    expect(degraded.recordDecision(0, "owner", at(5))).toEqual([{ kind: "end", ruleIndex: 0, decisions: 2 }]);
    expect(degraded.isActive).toBe(false);
  });

  it("ends at the first request under any rule, DEGRADED_RECOVERY after the last degraded decision", () => {
    const degraded = new DegradedTracker();
    degraded.recordDecision(0, "degraded", T0);
    degraded.recordDecision(0, "degraded", at(500));
    const end = at(500 + DEGRADED_RECOVERY);
    expect(degraded.recordDecision(1, "credit", epochMs(end - 1))).toEqual([]);
    expect(degraded.recordDecision(1, "credit", end)).toEqual([{ kind: "end", ruleIndex: 0, decisions: 2 }]);
  });

  it("is tracked per rule, and starts again after a recovery", () => {
    const degraded = new DegradedTracker();
    degraded.recordDecision(0, "degraded", T0);
    expect(degraded.recordDecision(1, "degraded", at(1))).toEqual([{ kind: "start", ruleIndex: 1 }]);
    expect(degraded.recordDecision(0, "degraded", at(1 + DEGRADED_RECOVERY))).toEqual([
      { kind: "end", ruleIndex: 0, decisions: 1 },
      { kind: "end", ruleIndex: 1, decisions: 1 },
      { kind: "start", ruleIndex: 0 },
    ]);
  });
});
