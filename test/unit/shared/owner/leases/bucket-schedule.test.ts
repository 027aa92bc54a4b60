import { describe, expect, it } from "vitest";
import { durationMs } from "../../../../../shared/time.ts";
import { ago, at, B, TestOwner } from "../../../support/test-owner.ts";

describe("a request that has waited while another isolate took the only token", () => {
  /** The token returns in 6 s, and the other isolate takes it at 10 s. */
  function decide(other: object, waitedMs: number) {
    const owner = new TestOwner({ algorithm: "token-bucket", burst: 1 });
    owner.getReply({ source: B, grants: [], ...other }, 10_000);
    return owner.getReply({ want: [1], waitedMs: [durationMs(waitedMs)], grants: [] }, 10_000).chargedAt;
  }

  it("goes first only if its token has returned in time for the other grant", () => {
    expect(decide({ want: [1] }, 6_000)).toEqual([at(4_000)]);
    expect(decide({ want: [1] }, 5_999)).toBeUndefined();
  });

  it("never goes before reported usage, which may be older than it seems", () => {
    expect(decide({ spent: 1, credit: 1, recent: [ago(0, 1)] }, 6_000)).toBeUndefined();
  });
});
