/** What an isolate believes of an owner: joined by (epoch, version), trusted for a while. */

import { describe, expect, it } from "vitest";
import { Allowance } from "../../../shared/isolate/allowance.ts";
import { ASK_FIRST_SHARE, BLOCK_TRUST, Blocks, DENIALS_MAX } from "../../../shared/isolate/blocks.ts";
import type { Notice } from "../../../shared/protocol/messages.ts";
import { durationMs, NEVER } from "../../../shared/time.ts";
import { ruleWith } from "./by-hand.ts";
import { at, MINUTE, T0 } from "./credit-owner.ts";

type Said = Partial<Record<Exclude<keyof Notice, "ordered" | "quota" | "penalty">, number>>;

/** What was said at T0 or after, with the time in which it was known. */
function believing(...all: readonly (readonly [said: Said, ms?: number, saidMs?: number])[]): Blocks {
  const blocks = new Blocks(new Allowance(ruleWith()));
  for (const [said, ms = 0, saidMs = ms] of all)
    blocks.learn({ epoch: 1, version: 1, ...said } as Notice, at(saidMs), true, at(ms));
  return blocks;
}

describe("what an isolate believes of an owner", () => {
  it("is the newest news whole: a block that is not repeated in it is over", () => {
    const both = { fullMs: 60_000, barredMs: 90_000 };
    expect(believing([both]).until(T0)).toBe(at(90_000));
    expect(believing([both], [{ version: 2, fullMs: 60_000 }]).until(T0)).toBe(at(60_000));
    const barred = believing([both], [{ version: 2, barredMs: 90_000 }]);
    expect([barred.until(T0), barred.barredUntil]).toEqual([at(90_000), at(90_000)]);
    expect(believing([both], [{ version: 2 }]).until(T0)).toBe(NEVER);
  });

  it("is what a higher epoch says rather than a higher version, and never the other way round", () => {
    const full = [{ epoch: 2, version: 1, fullMs: 60_000 }] as const;
    const blocks = believing(full, [{ epoch: 1, version: 9 }]);
    expect([blocks.epoch, blocks.until(T0)]).toEqual([2, at(60_000)]);
    const next = believing(full, [{ epoch: 3, version: 0 }]);
    expect([next.epoch, next.until(T0)]).toEqual([3, NEVER]);
  });

  it("includes a block until BLOCK_TRUST after the question left, and not a millisecond longer", () => {
    const blocks = believing([{ fullMs: 60_000 }, 300, 0]);
    expect(blocks.until(at(BLOCK_TRUST - 1))).toBe(at(60_300));
    expect(blocks.until(at(BLOCK_TRUST))).toBe(NEVER);
  });

  it("does not include a block beyond its own end, and names the later end of two", () => {
    const blocks = believing([{ fullMs: 2_000, barredMs: 5_000 }]);
    expect([1_999, 2_000, 4_999].map((ms) => blocks.until(at(ms)))).toEqual(Array(3).fill(at(5_000)));
    expect(blocks.until(at(5_000))).toBe(NEVER);
  });

  it("is trusted for longer when the same is heard again; an older question never shortens that", () => {
    const full = { fullMs: 60_000 };
    const blocks = believing([full, 4_000], [full, 4_100, 0]);
    expect(blocks.until(at(4_000 + BLOCK_TRUST - 1))).toBeGreaterThan(NEVER);
    expect(blocks.until(at(4_000 + BLOCK_TRUST))).toBe(NEVER);
  });

  it("is to be confirmed in the second half of the trust", () => {
    const blocks = believing([{ fullMs: 60_000 }]);
    const half = BLOCK_TRUST / 2;
    expect([0, half, half + 1, BLOCK_TRUST - 1].map((ms) => blocks.wantsConfirmation(at(ms)))).toEqual([
      ...[false, false, true, true],
    ]);
  });

  it("holds for one unit: of a larger cost it knows what its owner said when that was denied", () => {
    const blocks = believing([{ fullMs: 5_000 }]);
    expect(blocks.until(T0, 3)).toBe(NEVER);
    blocks.rememberDenial(3, at(8_000));
    expect([blocks.until(T0, 1), blocks.until(T0, 3)]).toEqual([at(5_000), at(8_000)]);
    // The limit is full no more: then that is over, too.
    blocks.learn({ epoch: 1, version: 2 } as Notice, T0, true, T0);
    expect(blocks.until(T0, 3)).toBe(NEVER);
  });

  it("knows that of DENIALS_MAX costs, and of no more however many a client tries", () => {
    const blocks = believing([{ fullMs: 5_000 }]);
    const costs = Array.from({ length: 3 * DENIALS_MAX }, (_, n) => 2 + n);
    for (const cost of costs) blocks.rememberDenial(cost, at(8_000));
    expect(costs.filter((cost) => blocks.until(T0, cost) !== NEVER)).toEqual(costs.slice(-DENIALS_MAX));
  });

  it("leaves nothing silent while it is full, and for a part of a window after that", () => {
    const after = MINUTE * ASK_FIRST_SHARE;
    expect(believing([{ fullMs: 5_000 }]).askFirstUntil).toBe(at(5_000 + after));
    expect(believing([{ fullMs: 5_000 }], [{ version: 2 }, 1_000]).askFirstUntil).toBe(at(5_000 + after));
    expect(believing([{ askFirstMs: durationMs(90_000) }]).askFirstUntil).toBe(at(90_000));
  });
});
