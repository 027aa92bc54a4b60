/** Credits and the requests that wait for the next period. */
import { describe, expect, it } from "vitest";
import { A, ago, B, C, MINUTE, TestOwner } from "../../support/test-owner.ts";

describe("a request that is told to retry at the end of a period", () => {
  it("does not return the credits that the period has spent", () => {
    const owner = new TestOwner({ limit: 10 });
    owner.result({ kind: "adjust", type: "add-credits", amount: 5 });
    owner.getReply({ source: A, want: [15] });
    owner.getReply({ source: A, seq: 2, spent: 15, credit: 15, recent: [ago(0, 15)] }, 10);
    expect(owner.inspect(10).credits).toBe(0);

    expect(owner.getReply({ source: B, want: [2] }, MINUTE - 1)).toMatchObject({ credit: 0, retryMs: [0] });
    // The owner sets quota of the new period aside until the retry arrives.
    owner.pass(MINUTE);
    expect(owner.getReply({ source: B, seq: 2, want: [2] }, MINUTE + 5).credit).toBe(2);

    expect(owner.inspect(MINUTE + 5)).toMatchObject({ count: 2, limit: 10, credits: 0 });
  });
});

describe("a reservation that was spent before the end of a period, and is reported after it", () => {
  it("is paid with credits once", () => {
    const owner = new TestOwner({ limit: 4 });
    owner.result({ kind: "adjust", type: "add-credits", amount: 2 });
    owner.getReply({ source: B, want: [4] }, MINUTE - 300);
    owner.getReply({ source: B, seq: 2, spent: 4, credit: 4, recent: [ago(0, 4)] }, MINUTE - 250);
    owner.getReply({ source: A, want: [2] }, MINUTE - 200);
    // This lease request arrives in the new period, which then counts the reservation and spends its credits again.
    owner.getReply({ source: A, seq: 2, kept: 2, credit: 2, want: [2] }, MINUTE + 10);
    owner.getReply({ source: C, want: [2] }, MINUTE + 20);
    expect(owner.inspect(MINUTE + 20)).toMatchObject({ count: 6, credits: 0 });

    const recent = [ago(0, 2), ago(100, 2)];
    owner.getReply({ source: A, seq: 3, spent: 4, credit: 4, recent }, MINUTE + 50);
    expect(owner.inspect(MINUTE + 50)).toMatchObject({ count: 4, credits: 0 });
  });
});
