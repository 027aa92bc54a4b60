/** The token bucket, compared with a reference that refills millisecond by millisecond. */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { getAlgorithm, USAGE_ENTRIES_MAX } from "../../../../../shared/owner/quota/algorithms.ts";
import { REVOKE_TIMEOUT } from "../../../../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../../../../shared/protocol/policy.ts";
import { getCapacity } from "../../../../../shared/rules/bounds/capacity.ts";
import type { Spending } from "../../../../../shared/spending.ts";
import { durationMs, type EpochMs, epochMs } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { type Oracle, policies, testAgainstOracle } from "../../../support/algorithm-oracle.ts";
import { POLICY } from "../../../support/lease-request-fixtures.ts";
import { ago, at, B, MINUTE, T0, TestOwner } from "../../../support/test-owner.ts";

/** These windows are short enough to step through each millisecond. */
const SHORT = [1, 7, 10, 13, 29];

/** Returns the tokens missing from a bucket that started full. `level` is in tokens × window length. */
const referenceBucket: Oracle = (history, { limit, burst = limit, grid }, then) => {
  const { lengthMs } = grid;
  const full = burst * lengthMs;
  let level = full;
  let now = 0;
  const fillUntil = (time: number): void => {
    for (; now < time && level < full; now += 1) {
      level = Math.min(full, level + limit);
    }
    now = Math.max(now, time);
  };
  for (const { at, cost } of history.toSorted((a, b) => a.at - b.at)) {
    fillUntil(at);
    level = Math.max(-limit * lengthMs, level - cost * lengthMs);
  }
  fillUntil(then);
  return burst - Math.floor(level / lengthMs);
};

const grid = { lengthMs: MINUTE, offsetMs: durationMs(0) };
const policy: RulePolicy = { version: "", name: "", algorithm: "token-bucket", limit: 10, burst: 30, grid };
const bucket = getAlgorithm(policy);
/** Returns the tokens left at a given time. */
const getTokens = (slots: readonly Spending[], ms: number, bucketPolicy = policy): number =>
  getCapacity(bucketPolicy) - bucket.count(slots, [], bucketPolicy, at(ms));
/** Returns the time at which one token is available. */
const getNextTokenAt = (slots: readonly Spending[], ms = 0): EpochMs =>
  bucket.whenAtMost(29, slots, [], policy, at(ms));
/** A bucket from which `cost` was taken at T0. */
const spent = (cost: number): Spending[] => {
  const slots: Spending[] = [];
  bucket.add(slots, { at: T0, cost }, policy, T0);
  return slots;
};

describe("the token bucket", () => {
  testAgainstOracle(referenceBucket, policies("token-bucket", SHORT));

  it("is exact to the millisecond for the largest limits and bursts, and the longest windows", async () => {
    const sizes = fc.constantFrom<[number, number, number]>(
      [868_720, 868_720, 2_592_000_000],
      [1, 868_720, 2_592_000_000],
      [868_719, 1, 2_592_000_000],
      [999_999_937, 1_000_000_000, 2_251_799],
      [3, 1_000_000_000, 2_251_799],
      [26_000_000, 25_999_999, 86_400_000],
    );
    const charges = fc.array(
      fc.tuple(
        fc.oneof(fc.double({ min: 0, max: 2, noNaN: true }), fc.constant(2 ** 30)),
        fc.double({ min: 0, max: 1, noNaN: true }),
      ),
      { minLength: 1, maxLength: 6 },
    );
    await fc.assert(
      fc.property(sizes, charges, ([limit, burst, length], charges) => {
        const big = {
          ...policy,
          limit,
          burst,
          grid: { lengthMs: durationMs(length), offsetMs: durationMs(0) },
        };
        const slots: Spending[] = [];
        const [full, floor, wide] = [BigInt(burst * length), -BigInt(limit * length), BigInt(length)];
        let level = full;
        let now = T0;
        const levelAt = (time: number): bigint => {
          const filled = level + BigInt(time - now) * BigInt(limit);
          return filled > full ? full : filled;
        };
        for (const [part, pause] of charges) {
          const cost = Math.round(part * (burst + limit));
          bucket.add(slots, { at: now, cost }, big, now);
          const charged = level - BigInt(cost) * wide;
          level = charged < floor ? floor : charged;
          expect(BigInt(burst - bucket.count(slots, [], big, now))).toBe(floorDiv(level, wide));
          const next = bucket.whenAtMost(burst - 1, slots, [], big, now);
          expect(levelAt(next) >= wide).toBe(true);
          if (next > now) {
            expect(levelAt(next - 1) < wide).toBe(true);
          }
          const later = epochMs(now + Math.round(pause * ((burst * length) / limit)));
          level = levelAt(later);
          now = later;
        }
      }),
      { numRuns: cases(3_000) },
    );
  });

  it("grants at most its burst plus its refill in any interval", async () => {
    const wants = fc.array(fc.tuple(fc.integer({ min: 1, max: 9 }), fc.nat({ max: 40 })), { maxLength: 24 });
    await fc.assert(
      fc.property(policies("token-bucket", SHORT), wants, (policy, steps) => {
        const { limit, grid } = policy;
        const owner = new TestOwner(policy);
        const granted: { at: number; cost: number }[] = [];
        let [now, spent] = [0, 0];
        for (const [index, [cost, pause]] of steps.entries()) {
          now += pause;
          const report = { seq: index + 1, spent, credit: spent, recent: toRecent(granted, now) };
          if (owner.getReply({ ...report, want: [cost] }, now).credit === spent) {
            continue;
          }
          spent += cost;
          granted.push({ at: now, cost });
          let sum = 0;
          for (const { at, cost } of granted.toReversed()) {
            sum += cost;
            const max = getCapacity(policy) * grid.lengthMs + limit * (now - at);
            if (sum * grid.lengthMs > max) {
              expect(sum * grid.lengthMs).toBeLessThanOrEqual(max);
            }
          }
        }
      }),
      { numRuns: cases(1_000) },
    );
  });

  it("starts full, and refills evenly", () => {
    expect(getTokens([], 0)).toBe(30);
    const slots = spent(30);
    const times = [0, 5_999, 6_000, 11_999, 12_000, 179_999, 180_000];
    expect(times.map((ms) => getTokens(slots, ms))).toEqual([0, 0, 1, 1, 2, 29, 30]);
    expect(getNextTokenAt(slots)).toBe(at(6_000));
    expect(bucket.count(slots, [], policy, at(6_000))).toBe(29);
  });

  it("uses the limit as its burst by default", () => {
    const { burst: _, ...plain } = policy;
    expect(getTokens([], 0, plain)).toBe(10);
    expect(new TestOwner(plain).getReply({ want: [11] })).toMatchObject({ credit: 0, retryMs: [MINUTE] });
    expect(new TestOwner(plain).getReply({ want: [10] })).toMatchObject({ credit: 10, retryMs: [] });
  });

  it("does not reset at a window boundary", () => {
    expect(getTokens(spent(30), MINUTE - 1)).toBe(9);
    expect(getTokens(spent(30), MINUTE)).toBe(10);
  });

  it("returns when a rejected cost fits, and when the bucket is full again", () => {
    const report = { spent: 30, credit: 30, recent: [ago(0, 30)] };
    expect(new TestOwner(policy).getReply({ ...report, want: [1, 3] })).toMatchObject({
      retryMs: [6_000, 18_000],
      fullMs: 6_000,
      resetMs: 180_000,
    });
    expect(new TestOwner(policy).getReply({})).toMatchObject({ remaining: 30, resetMs: 0 });
  });

  it("goes into debt for reported usage, by at most one window's refill", () => {
    const slots = spent(35);
    expect(getTokens(slots, 0)).toBe(-5);
    expect(getNextTokenAt(slots)).toBe(at(36_000));
    bucket.add(slots, { at: T0, cost: Number.MAX_SAFE_INTEGER / MINUTE }, policy, T0);
    expect(getTokens(slots, 0)).toBe(-10);
    expect(getNextTokenAt(slots)).toBe(at(66_000));
  });

  it("gets back the unused part of a lease, but never exceeds its burst", () => {
    const owner = new TestOwner({ ...policy, lease: 0.4 });
    const grant = owner.getReply({ want: [12], refill: true });
    expect(grant.credit).toBeGreaterThan(12);
    expect(owner.getReply({ source: B })).toMatchObject({ remaining: 30 - 12 });
    // The isolate spent 10, and returns the rest at once or much later.
    const report = { seq: 2, spent: 10, credit: 10, want: [1] };
    expect(owner.getReply({ ...report, recent: [ago(0, 10)] })).toMatchObject({ remaining: 20 });
    expect(owner.getReply({ ...report, seq: 3 }, 10 * MINUTE)).toMatchObject({ remaining: 30 });
  });

  it("counts the lease of an unresponsive isolate while that lease may still be spent", () => {
    const owner = new TestOwner({ ...policy, lease: 0.4 });
    const { credit } = owner.getReply({ source: B, refill: true });
    owner.getReply({ want: [30] });
    owner.pass(REVOKE_TIMEOUT).getReply({ seq: 2 }, REVOKE_TIMEOUT);
    expect([credit, owner.inspect(REVOKE_TIMEOUT).count]).toEqual([1, 1]);
  });

  it("charges a late report at the time of the usage, and counts the refill since then", () => {
    const owner = new TestOwner(policy);
    expect(owner.getReply({ spent: 4, credit: 4, recent: [ago(12_000, 4)] }, 12_000)).toMatchObject({
      remaining: 28,
    });
  });

  it("counts a late report that is older than its unmerged entries", () => {
    const busy = { ...policy, limit: 6_000, burst: 6_000 };
    const slots: Spending[] = [];
    const endMs = 10 * 4 * USAGE_ENTRIES_MAX;
    // The client spends half of the burst, and then each token as it is refilled.
    for (let ms = 0; ms <= endMs; ms += 10) {
      bucket.add(slots, { at: at(ms), cost: ms === 0 ? 3_000 : 1 }, busy, at(ms));
    }
    bucket.add(slots, { at: at(1_005), cost: 100 }, busy, at(endMs));
    expect(getTokens(slots, endMs, busy)).toBe(2_900);
  });

  it("counts an unreported grant from before its merged entries", () => {
    // The bucket refills one token per second, and the client spends two, so it is never full again.
    const grid = { lengthMs: durationMs(1_000), offsetMs: durationMs(0) };
    const policy = { ...POLICY, algorithm: "token-bucket", limit: 1, burst: 10_000, grid } as const;
    const bucket = getAlgorithm(policy);
    const slots: Spending[] = [];
    const seconds = 2 * USAGE_ENTRIES_MAX;
    for (let second = 0; second <= seconds; second += 1) {
      bucket.add(slots, { at: at(1_000 * second), cost: 2 }, policy, at(1_000 * second));
    }
    const count = (others: readonly Spending[]) => bucket.count(slots, others, policy, at(1_000 * seconds));
    expect(count([{ at: at(500), cost: 5 }]) - count([])).toBe(5);
  });

  it("does not refill when the clock moves backwards, or refill twice when it catches up", () => {
    const slots = spent(30);
    expect(getTokens(slots, -60_000)).toBe(0);
    expect(getNextTokenAt(slots, -60_000)).toBe(at(6_000));
    bucket.add(slots, { at: at(-60_000), cost: 1 }, policy, at(-60_000));
    expect(getTokens(slots, 6_000)).toBe(1);
    expect(getTokens(slots, 12_000)).toBe(2);
  });
});

/** Returns the `recent` field of a lease request, newest first. */
const toRecent = (granted: readonly { at: number; cost: number }[], now: number) =>
  granted.map(({ at, cost }) => ago(now - at, cost)).reverse();

function floorDiv(a: bigint, b: bigint): bigint {
  return a >= 0n ? a / b : -((-a + b - 1n) / b);
}
