/** The time that the owner assigns to reported usage, when the report is delayed. */
import { describe, expect, it } from "vitest";
import { ago, B, MINUTE, TestOwner } from "../../../support/test-owner.ts";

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

  it("keeps the time of usage that the grant did not cover", () => {
    const owner = reportLate(40_000, 0);
    expect(owner.getReply({ source: B, want: [1] }, MINUTE + 600)).toMatchObject({ credit: 0 });
  });
});
