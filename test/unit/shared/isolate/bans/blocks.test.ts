/**
 * An isolate's cached copy of the owner's state. It is ordered by epoch and version, and expires after
 * BLOCK_TTL.
 */

import { describe, expect, it } from "vitest";
import { BLOCK_TTL, BlockState, DENIALS_MAX } from "../../../../../shared/isolate/bans/blocks.ts";
import { LocalLimits } from "../../../../../shared/isolate/clients/local-limits.ts";
import type { LimitStatus } from "../../../../../shared/protocol/messages.ts";
import { NEVER } from "../../../../../shared/time.ts";
import { ruleWith } from "../../../support/manual-world.ts";
import { at, T0 } from "../../../support/test-owner.ts";

type Notice = Partial<
  Record<Exclude<keyof LimitStatus, "ordered" | "quota" | "penalty" | "topUp" | "credits">, number>
>;

const QUOTA = { limit: 10, capacity: 10 };

/**
 * Returns a state that has applied the notices. Each has its arrival time and its lease request's time, in ms
 * after T0.
 */
function createState(
  ...all: readonly (readonly [notice: Notice, ms?: number, requestedMs?: number])[]
): BlockState {
  const blocks = new BlockState(new LocalLimits(ruleWith()));
  for (const [notice, ms = 0, requestedMs = ms] of all) {
    blocks.applyNotice(
      { epoch: 1, version: 1, quota: QUOTA, ...notice } as LimitStatus,
      at(requestedMs),
      true,
      at(ms),
    );
  }
  return blocks;
}

describe("an isolate's cached block state", () => {
  it("is replaced entirely by a newer notice, so a block that the notice omits has ended", () => {
    const both = { fullMs: 60_000, barredMs: 90_000 };
    expect(createState([both]).getBlockedUntil(T0)).toBe(at(90_000));
    expect(createState([both], [{ version: 2, fullMs: 60_000 }]).getBlockedUntil(T0)).toBe(at(60_000));
    const banned = createState([both], [{ version: 2, barredMs: 90_000 }]);
    expect([banned.getBlockedUntil(T0), banned.bannedUntil]).toEqual([at(90_000), at(90_000)]);
    expect(createState([both], [{ version: 2 }]).getBlockedUntil(T0)).toBe(NEVER);
  });

  it("prefers a higher epoch to a higher version", () => {
    const overLimit = [{ epoch: 2, version: 1, fullMs: 60_000 }] as const;
    const blocks = createState(overLimit, [{ epoch: 1, version: 9 }]);
    expect([blocks.epoch, blocks.getBlockedUntil(T0)]).toEqual([2, at(60_000)]);
    const next = createState(overLimit, [{ epoch: 3, version: 0 }]);
    expect([next.epoch, next.getBlockedUntil(T0)]).toEqual([3, NEVER]);
  });

  it("keeps a block until exactly BLOCK_TTL after the lease request was sent", () => {
    const blocks = createState([{ fullMs: 60_000 }, 300, 0]);
    expect(blocks.getBlockedUntil(at(BLOCK_TTL - 1))).toBe(at(60_300));
    expect(blocks.getBlockedUntil(at(BLOCK_TTL))).toBe(NEVER);
  });

  it("drops a block at its end, and returns the later end if the client is both banned and over its limit", () => {
    const blocks = createState([{ fullMs: 2_000, barredMs: 5_000 }]);
    expect([1_999, 2_000, 4_999].map((ms) => blocks.getBlockedUntil(at(ms)))).toEqual(
      Array(3).fill(at(5_000)),
    );
    expect(blocks.getBlockedUntil(at(5_000))).toBe(NEVER);
  });

  it("is renewed by a repeated notice, and the reply to an older lease request does not shorten it", () => {
    const overLimit = { fullMs: 60_000 };
    const blocks = createState([overLimit, 4_000], [overLimit, 4_100, 0]);
    expect(blocks.getBlockedUntil(at(4_000 + BLOCK_TTL - 1))).toBeGreaterThan(NEVER);
    expect(blocks.getBlockedUntil(at(4_000 + BLOCK_TTL))).toBe(NEVER);
  });

  it("needs revalidation in the second half of BLOCK_TTL", () => {
    const blocks = createState([{ fullMs: 60_000 }]);
    const half = BLOCK_TTL / 2;
    expect([0, half, half + 1, BLOCK_TTL - 1].map((ms) => blocks.needsRevalidation(at(ms)))).toEqual([
      ...[false, false, true, true],
    ]);
  });

  it("applies to a cost of 1, and to a larger cost only after the owner has rejected that cost", () => {
    const blocks = createState([{ fullMs: 5_000 }]);
    expect(blocks.getBlockedUntil(T0, 3)).toBe(NEVER);
    blocks.rememberDenial({ cost: 3, retryAt: at(8_000), limits: blocks.limits }, { quota: QUOTA });
    expect([blocks.getBlockedUntil(T0, 1), blocks.getBlockedUntil(T0, 3)]).toEqual([at(5_000), at(8_000)]);
    // The client is no longer over its limit, so the cached rejection ends too.
    blocks.applyNotice({ epoch: 1, version: 2, quota: QUOTA }, T0, true, T0);
    expect(blocks.getBlockedUntil(T0, 3)).toBe(NEVER);
  });

  it("remembers rejections for the last DENIALS_MAX costs only", () => {
    const blocks = createState([{ fullMs: 5_000 }]);
    const costs = Array.from({ length: 3 * DENIALS_MAX }, (_, n) => 2 + n);
    for (const cost of costs) {
      blocks.rememberDenial({ cost, retryAt: at(8_000), limits: blocks.limits }, { quota: QUOTA });
    }
    expect(costs.filter((cost) => blocks.getBlockedUntil(T0, cost) !== NEVER)).toEqual(
      costs.slice(-DENIALS_MAX),
    );
  });

  it("suspends the local allowance for as long as the newest notice says", () => {
    expect(createState([{ askFirstMs: 90_000 }]).allowanceSuspendedUntil).toBe(at(90_000));
    expect(createState([{ askFirstMs: 90_000 }], [{ version: 2 }, 1_000]).allowanceSuspendedUntil).toBe(
      NEVER,
    );
  });
});
