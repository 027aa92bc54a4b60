/** A revoked lease counts as spent only if its isolate had time to report. */
import { expect, it } from "vitest";
import { REVOKE_TIMEOUT } from "../../../../shared/protocol/messages.ts";
import { durationMs } from "../../../../shared/time.ts";
import { createRules, isAdmitted, ManualWorld } from "../../support/manual-world.ts";
import { B, TestOwner } from "../../support/test-owner.ts";

/** Returns an owner that is revoking B's lease, because A needs it. */
function createRevokingOwner(): TestOwner {
  const owner = new TestOwner({ lease: 0.4 });
  expect(owner.getReply({ source: B, refill: true }).credit).toBe(1);
  expect(owner.getReply({ want: [10] }).retryMs).toEqual([0]);
  return owner;
}
const again = { seq: 2, want: [10] };

it("a revoked lease counts as spent if its isolate does not report within REVOKE_TIMEOUT", () => {
  const owner = createRevokingOwner();
  expect(owner.pass(REVOKE_TIMEOUT - 1).getReply(again, REVOKE_TIMEOUT - 1).retryMs).toEqual([0]);
  const [retryMs = 0] = owner.pass(REVOKE_TIMEOUT).getReply({ ...again, seq: 3 }, REVOKE_TIMEOUT).retryMs;
  expect(retryMs).toBeGreaterThan(0);
});

it.each([50, 250, 350])(
  "an owner that is suspended %i ms into a revocation does not count the suspension toward the timeout",
  (ms) => {
    const owner = createRevokingOwner().pass(ms);
    const wokeAt = ms + 5_000;
    expect(owner.getReply(again, wokeAt).retryMs).toEqual([0]);
    owner.pass(wokeAt + 100).getReply({ source: B, seq: 2, credit: 0 }, wokeAt + 100);
    expect(owner.getReply({ ...again, seq: 3 }, wokeAt + 101)).toMatchObject({ credit: 10, retryMs: [] });
  },
);

it.each([
  ["is allowed at another isolate if its first isolate returned the lease before becoming unreachable", true],
  ["is allowed at another isolate if its first isolate became unreachable without a report", false],
])("a client %s", (_, reports) => {
  // Announcements are lost, so no revocation arrives.
  const rules = createRules({
    limit: 1,
    threshold: 1,
    lease: "auto",
    algorithm: "sliding-window",
    window: durationMs(4_000),
  });
  const world = new ManualWorld({ nodes: 2, announces: false, rules });
  const first = world.request(0);
  world.pass(1_000);
  const node = world.node(0);
  const [client] = node.clients.records();
  if (reports) {
    client?.lease.returnLease(world.now);
  }
  world.send(node);
  world.deliverAll();
  // The isolate has no request context left in which it could report later.
  node.known.clear();
  world.pass(3_100);
  const second = world.request(1);
  world.pass(2_000);
  expect([first, second].map(isAdmitted)).toEqual([true, true]);
});
