/** The time that the owner assigns to reported usage, when the report is delayed. */
import { describe, expect, it } from "vitest";
import { ago, B, C, MINUTE, TestOwner } from "../../../support/test-owner.ts";

/** Grants the whole limit with `once` at 0 ms. The isolate reports at 50 s, and the report arrives 5 s later. */
function reportLate(usedAt: number, confirmed: number): TestOwner {
  const owner = new TestOwner({ algorithm: "sliding-window", limit: 1 });
  owner.getReply({ want: [1], grants: [] });
  owner.getReply({ seq: 2, spent: 1, confirmed, credit: 1, recent: [ago(50_000 - usedAt, 1)] }, 55_000);
  return owner;
}

describe("a delayed usage report", () => {
  it("does not make a grant with `once` count for longer", () => {
    const owner = reportLate(100, 1);
    expect(owner.getReply({ source: B, want: [1] }, MINUTE + 600)).toMatchObject({ credit: 1 });
  });

  it("does not move a grant with `once` into the next fixed window", () => {
    const owner = new TestOwner({ algorithm: "fixed-window", limit: 1 });
    owner.getReply({ want: [1], grants: [] }, MINUTE - 2_000);
    owner.getReply({ seq: 2, spent: 1, confirmed: 1, credit: 1, recent: [ago(1_000, 1)] }, MINUTE + 3_000);
    expect(owner.getReply({ source: B, want: [1] }, MINUTE + 3_000)).toMatchObject({ credit: 1 });
  });

  it.each([false, true])(
    "does not charge a grant again a window after its own has ended (restart: %s)",
    (restarts) => {
      const owner = new TestOwner({ algorithm: "fixed-window", limit: 10 });
      owner.command({ kind: "adjust", type: "add-credits", amount: 20, id: "0000000000000001" });
      // The grant reaches its isolate 70 ms into the second window. The next report leaves as the third window starts.
      owner.getReply({ want: [3], grants: [] }, MINUTE - 30);
      owner.getReply({ source: B, want: [10] }, 2 * MINUTE - 1_000);
      owner.getReply({ source: C, want: [1] }, 2 * MINUTE + 60);
      if (restarts) {
        owner.restart();
      }
      const usage = { spent: 3, confirmed: 3, credit: 3, recent: [ago(MINUTE - 65, 3)] };
      owner.getReply({ seq: 2, ...usage }, 2 * MINUTE + 115);
      expect(owner.inspect(2 * MINUTE + 115)).toMatchObject({ count: 1, credits: 20 });
    },
  );

  it("keeps the time of usage that the grant did not cover", () => {
    const owner = reportLate(40_000, 0);
    expect(owner.getReply({ source: B, want: [1] }, MINUTE + 600)).toMatchObject({ credit: 0 });
  });
});
