import { expect, it } from "vitest";
import { TestOwner } from "../../../support/test-owner.ts";

const take = (cost: number) =>
  new TestOwner({ algorithm: "token-bucket", limit: 600, burst: 120, lease: 0.5 }).getReply({
    want: [cost],
    refill: true,
    grants: [],
  });

it("sizes a lease by the burst, and leases nothing from the last quarter of the bucket", () => {
  expect([1, 85, 90, 110].map((cost) => take(cost).credit - cost)).toEqual([15, 5, 0, 0]);
});

it("tells an isolate when the bucket has refilled enough for a lease", () => {
  expect(take(110).moreMs).toBe(2_100);
});
