/** The fixed window, compared with a complete log of the usage. */

import { describe, expect, it } from "vitest";
import { getAlgorithm } from "../../../../../shared/owner/quota/algorithms.ts";
import type { Spending } from "../../../../../shared/spending.ts";
import { durationMs, epochMs, windowAt, windowEnd } from "../../../../../shared/time.ts";
import { policies, testAgainstOracle, untilEnd } from "../../../support/algorithm-oracle.ts";
import { ago, at, B, MINUTE, T0, TestOwner } from "../../../support/test-owner.ts";

const oracle = untilEnd((at, { grid }) => windowEnd(grid, windowAt(grid, at)));

const grid = { lengthMs: MINUTE, offsetMs: durationMs(0) };
const policy = { version: "", name: "", algorithm: "fixed-window" as const, limit: 5, grid };
const window = getAlgorithm(policy);

describe("the fixed window", () => {
  testAgainstOracle(oracle, policies("fixed-window"));

  it("counts usage until the window's last millisecond", () => {
    const slots = [{ at: T0, cost: 5 }];
    expect([0, MINUTE - 1, MINUTE].map((ms) => window.count(slots, [], policy, at(ms)))).toEqual([5, 5, 0]);
    expect(window.whenAtMost(4, slots, [], policy, T0)).toBe(at(MINUTE));
    expect(window.whenAtMost(0, slots, [], policy, at(MINUTE - 1))).toBe(at(MINUTE));
  });

  it("keeps one entry per window, regardless of the amount and order of the reports", () => {
    const slots: Spending[] = [];
    for (let ms = 0; ms < MINUTE; ms += 50) {
      window.add(slots, { at: at(ms), cost: 2 }, policy, T0);
    }
    window.add(slots, { at: at(MINUTE + 30), cost: 3 }, policy, T0);
    window.add(slots, { at: at(MINUTE + 10), cost: 1 }, policy, T0);
    window.add(slots, { at: at(20), cost: 5 }, policy, T0);
    expect(slots).toEqual([
      { at: at(MINUTE - 50), cost: 2_405, spanMs: MINUTE - 50 },
      { at: at(MINUTE + 30), cost: 4, spanMs: 20 },
    ]);
  });

  it("counts beyond the limit if locally allowed usage is reported late", () => {
    const owner = new TestOwner({ limit: 5 });
    owner.getReply({ want: [5] });
    const report = { source: B, spent: 3, credit: 3, recent: [ago(0, 3)] };
    expect(owner.getReply({ ...report, want: [1] })).toMatchObject({ remaining: 0, retryMs: [MINUTE] });
    expect(owner.inspect()).toMatchObject({ count: 8 });
  });

  it("counts usage that a fast clock dates into the next window until that window ends", () => {
    const ahead = [{ at: at(MINUTE), cost: 5 }];
    expect(window.whenAtMost(4, ahead, [], policy, epochMs(T0 + MINUTE - 500))).toBe(at(2 * MINUTE));
  });
});
