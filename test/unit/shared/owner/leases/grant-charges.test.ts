import { describe, expect, it } from "vitest";
import { RELEASE_TIMEOUT } from "../../../../../shared/protocol/messages.ts";
import { durationMs } from "../../../../../shared/time.ts";
import { ago, B, MINUTE, T0, TestOwner } from "../../../support/test-owner.ts";

describe.each([false, true])("a charged grant (the owner restarts: %s)", (restarts) => {
  describe.each(["sliding-window", "fixed-window", "token-bucket"] as const)("under a %s", (algorithm) => {
    /** Grants 2 + 3 + 5 of 10 at 0 ms. */
    function grantAll() {
      const owner = new TestOwner({ algorithm });
      const send = (fields: object, ms = 0) => {
        const reply = owner.getReply({ grants: [], ...fields }, ms);
        if (restarts) {
          owner.restart();
        }
        return reply;
      };
      expect(send({ want: [2, 3, 5] })).toMatchObject({ credit: 10, chargedAt: [T0] });
      return { owner, send };
    }

    it("counts for one window from the grant, however late it is spent", () => {
      const { send } = grantAll();
      send({ seq: 2, kept: 10, credit: 10, grants: [[1, 0, 10]] }, 5_000);
      send({ seq: 3, spent: 10, credit: 10, recent: [ago(0, 10)] }, 15_000);
      expect(send({ source: B, want: [10] }, MINUTE - 1_000).retryMs).toEqual([1_000]);
      expect(send({ source: B, seq: 2, want: [10] }, MINUTE).credit).toBe(10);
    });

    it("is repeated without a second charge", () => {
      const { owner, send } = grantAll();
      expect(send({ want: [2, 3, 5] }).credit).toBe(10);
      expect(owner.inspect().count).toBe(10);
    });

    it("is refunded once for each release, however often that is reported", () => {
      const { owner, send } = grantAll();
      for (const seq of [2, 3]) {
        send({ seq, kept: 8, credit: 8, grants: [[1, 2, 8]] });
      }
      expect(owner.inspect().count).toBe(8);
      send({ seq: 4, spent: 5, credit: 5, recent: [ago(0, 5)], grants: [[1, 5, 0]] }, 1_000);
      expect([owner.inspect(1_000).count, owner.inspect(MINUTE).count]).toEqual([5, 0]);
    });

    it("does not give its time to other usage after it was released", () => {
      const { owner, send } = grantAll();
      send({ seq: 2, spent: 10, credit: 10, recent: [ago(0, 10)], grants: [[1, 10, 0]] }, MINUTE);
      expect(owner.inspect(MINUTE).count).toBe(10);
    });

    it("is not refunded from the usage of a later window", () => {
      const { owner, send } = grantAll();
      send({ source: B, want: [4] }, MINUTE);
      send({ seq: 2, grants: [[1, 10, 0]] }, MINUTE);
      expect(owner.inspect(MINUTE).count).toBe(4);
    });

    it("is not refunded from the usage that follows a reset", () => {
      const { owner, send } = grantAll();
      owner.command({ kind: "reset" });
      send({ source: B, want: [4] });
      send({ seq: 2, grants: [[1, 10, 0]] });
      expect(owner.inspect().count).toBe(4);
    });
  });
});

it("a request waits for quota that another rule may release, but only for RELEASE_TIMEOUT", () => {
  const owner = new TestOwner();
  owner.getReply({ want: [10], wantOpen: [0], grants: [] });
  expect(owner.getReply({ source: B, want: [1] }, RELEASE_TIMEOUT - 1).retryMs).toEqual([0]);
  expect(owner.getReply({ source: B, seq: 2, want: [1] }, RELEASE_TIMEOUT).retryMs).toEqual([
    MINUTE - RELEASE_TIMEOUT,
  ]);
});

describe("a token bucket", () => {
  it("counts nothing after a refund of one request and the release of the next", () => {
    const owner = new TestOwner({ algorithm: "token-bucket" });
    owner.getReply({ source: B, want: [1], grants: [] });
    owner.getReply({ want: [1], grants: [] }, 10);
    owner.command({ kind: "refund", cost: 1 }, 20);
    owner.getReply({ seq: 2, grants: [[1, 1, 0]] }, 30);
    expect(owner.inspect(30).count).toBe(0);
  });

  it("does not charge a grant again that is held for several windows", () => {
    const grid = { lengthMs: durationMs(1_000), offsetMs: durationMs(0) };
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 1, burst: 20, grid });
    owner.getReply({ want: [10], grants: [] });
    owner.getReply({ source: B, want: [1], grants: [] }, 3_000);
    owner.getReply({ seq: 2, spent: 10, credit: 10, recent: [ago(0, 10)], grants: [] }, 3_000);
    expect(owner.inspect(3_000).count).toBe(8);
  });

  it("refunds a grant whose entry has been merged, as far as it has not refilled", () => {
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 1, burst: 2_000 });
    owner.getReply({ want: [1_000], grants: [] });
    for (let spent = 0; spent < 520; spent += 1) {
      owner.getReply({ source: B, seq: spent + 1, spent, credit: spent, want: [1], grants: [] }, spent + 1);
    }
    owner.getReply({ seq: 2, grants: [[1, 1_000, 0]] }, 1_000);
    expect(owner.inspect(1_000).count).toBe(520);
  });
});
