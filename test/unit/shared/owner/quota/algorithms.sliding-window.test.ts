/** The sliding window, compared with a complete log of the usage. */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { getAlgorithm, USAGE_ENTRIES_MAX } from "../../../../../shared/owner/quota/algorithms.ts";
import type { RulePolicy } from "../../../../../shared/protocol/policy.ts";
import type { Spending } from "../../../../../shared/spending.ts";
import { durationMs, type EpochMs, epochMs } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { policies, testAgainstOracle, untilEnd } from "../../../support/algorithm-oracle.ts";
import { ago, at, MINUTE, T0, TestOwner } from "../../../support/test-owner.ts";

const oracle = untilEnd((at, { grid }) => at + grid.lengthMs);

const grid = { lengthMs: MINUTE, offsetMs: durationMs(0) };
const policy: RulePolicy = { version: "", name: "", algorithm: "sliding-window", limit: 10, grid };
const window = getAlgorithm(policy);

describe("the sliding window", () => {
  testAgainstOracle(oracle, policies("sliding-window"));

  it("is exact to the millisecond for the largest limits and longest windows", async () => {
    const sizes = fc.constantFrom<[number, number]>(
      [868_720, 2_592_000_000],
      [2_251_799_813, 1_000_000],
      [26_000_000, 86_400_000],
    );
    const parts = fc.array(fc.tuple(fc.nat(1_000), fc.nat(1_000)), { minLength: 1, maxLength: 8 });
    await fc.assert(
      fc.property(sizes, parts, fc.nat(1_000), ([limit, length], parts, elapsed) => {
        const big = { ...policy, limit, grid: { lengthMs: durationMs(length), offsetMs: durationMs(0) } };
        const slots: Spending[] = [];
        for (const [size, when] of parts) {
          const cost = 1 + Math.floor((size * limit) / 400);
          window.add(slots, { at: at(Math.floor((when * length) / 1_000)), cost }, big, T0);
        }
        const now = at(Math.floor((elapsed * length) / 1_000));
        const found = window.count(slots, [], big, now);
        expect(found).toBe(oracle(slots, big, now));
        const next = window.whenAtMost(limit - 1, slots, [], big, now);
        expect(oracle(slots, big, next)).toBeLessThan(limit);
        if (next > now) {
          expect(oracle(slots, big, epochMs(next - 1))).toBeGreaterThanOrEqual(limit);
        }
      }),
      { numRuns: cases(3_000) },
    );
  });

  it("frees each unit one window after it was spent", () => {
    const slots = Array.from({ length: 10 }, (_, index) => ({ at: at(6_000 * index), cost: 1 }));
    const left = [0, 1, 6_000, 30_000, 54_000, 59_999].map((ms) =>
      window.count(slots, [], policy, at(MINUTE + ms)),
    );
    expect(left).toEqual([9, 9, 8, 4, 0, 0]);
  });

  it("counts a unit in full until its last millisecond", () => {
    const slots = [{ at: T0, cost: 1 }];
    expect([MINUTE - 1, MINUTE].map((ms) => window.count(slots, [], policy, at(ms)))).toEqual([1, 0]);
  });

  it("makes a client at its limit wait until enough of its oldest usage has expired", () => {
    const owner = new TestOwner({ algorithm: "sliding-window" });
    const report = { spent: 10, credit: 10, recent: [ago(0, 6), ago(20_000, 4)] };
    expect(owner.getReply({ ...report, want: [1, 5] }, 20_000)).toMatchObject({ retryMs: [40_000, MINUTE] });
  });

  it("rejects a client for at most one window, however much usage is reported late", () => {
    const slots: Spending[] = [];
    for (const ms of [0, 1_000, 2_000]) {
      window.add(slots, { at: at(ms), cost: 1_000_000 }, policy, at(30_000));
    }
    expect(window.whenAtMost(9, slots, [], policy, at(30_000))).toBe(at(MINUTE + 2_000));
  });

  it("counts usage in full that a fast clock dates into the future", () => {
    const ahead = [{ at: at(MINUTE), cost: 10 }];
    expect(window.count(ahead, [], policy, at(59_500))).toBe(10);
    expect(window.whenAtMost(9, ahead, [], policy, at(59_500))).toBe(at(2 * MINUTE));
  });

  it("never drops usage that the limit depends on, beyond USAGE_ENTRIES_MAX entries", () => {
    for (let limit = USAGE_ENTRIES_MAX - 2; limit <= USAGE_ENTRIES_MAX + 2; limit += 1) {
      const slots: Spending[] = [];
      for (let ms = 0; ms < USAGE_ENTRIES_MAX + 50; ms += 1) {
        window.add(slots, { at: at(ms), cost: 1 }, { ...policy, limit }, at(ms));
        expect(window.count(slots, [], policy, at(ms))).toBeGreaterThanOrEqual(Math.min(limit, ms + 1));
      }
    }
  });

  it("never expires merged entries early, and at most 2 / USAGE_ENTRIES_MAX of a window late", async () => {
    const busy = { ...policy, limit: 5_000 };
    const late = (2 * MINUTE) / USAGE_ENTRIES_MAX;
    const pauses = fc.array(fc.nat({ max: 40 }), {
      minLength: 3 * USAGE_ENTRIES_MAX,
      maxLength: 3 * USAGE_ENTRIES_MAX,
      size: "max",
    });
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 4 }), pauses, (scale, pauses) => {
        const slots: Spending[] = [];
        const history: Spending[] = [];
        let now: EpochMs = T0;
        for (const [index, pause] of pauses.entries()) {
          now = epochMs(now + scale * pause);
          // Some usage is reported late.
          const spending = { at: epochMs(now - (pause % 10 === 0 ? 25 * pause : 0)), cost: 1 };
          history.push(spending);
          window.add(slots, spending, busy, now);
          if (index % 10 > 0) {
            continue;
          }
          for (const then of [now, epochMs(now + MINUTE / 2)]) {
            const found = window.count(slots, [], busy, then);
            const [min, max] = [then, epochMs(then - late)].map((at) => oracle(history, busy, at));
            if (!(found >= (min ?? 0) && found <= (max ?? 0))) {
              expect([min, found, max]).toEqual([]);
            }
          }
        }
      }),
      { numRuns: 12 },
    );
  });
});
