/** What an isolate holds counts as spent only if it had its time to say what became of that. */
import { expect, it } from "vitest";
import { REVOKE_TIMEOUT } from "../../../shared/protocol/messages.ts";
import { durationMs } from "../../../shared/time.ts";
import { isAdmitted, rulesOf, World } from "./by-hand.ts";
import { B, OneOwner } from "./credit-owner.ts";

/** B was lent something, and A needs it. */
function recalling(): OneOwner {
  const owner = new OneOwner({ lease: 0.4 });
  expect(owner.answer({ source: B, refill: true }).credit).toBe(1);
  expect(owner.answer({ want: [10] }).retryMs).toEqual([0]);
  return owner;
}
const again = { seq: 2, want: [10] };

it("who does not answer an owner that listens has spent what he held", () => {
  const owner = recalling();
  expect(owner.pass(REVOKE_TIMEOUT - 1).answer(again, REVOKE_TIMEOUT - 1).retryMs).toEqual([0]);
  const [retryMs = 0] = owner.pass(REVOKE_TIMEOUT).answer({ ...again, seq: 3 }, REVOKE_TIMEOUT).retryMs;
  expect(retryMs).toBeGreaterThan(0);
});

it.each([50, 250, 350])(
  "an owner that stands still after %i ms denies nobody for what it could not hear",
  (ms) => {
    const owner = recalling().pass(ms);
    const wokeAt = ms + 5_000;
    expect(owner.answer(again, wokeAt).retryMs).toEqual([0]);
    owner.pass(wokeAt + 100).answer({ source: B, seq: 2, credit: 0 }, wokeAt + 100);
    expect(owner.answer({ ...again, seq: 3 }, wokeAt + 101)).toMatchObject({ credit: 10, retryMs: [] });
  },
);

it.each([
  ["has room elsewhere once its isolate, which nobody can ask any more, has said what it spent", true],
  ["would be denied there if that had said nothing", false],
])("a client %s", (_, says) => {
  // No owner is heard that asks for something.
  const rules = rulesOf({
    limit: 1,
    threshold: 1,
    lease: "auto",
    algorithm: "sliding-window",
    window: durationMs(4_000),
  });
  const world = new World({ nodes: 2, announces: false, rules });
  const first = world.request(0);
  world.pass(1_000);
  const node = world.node(0);
  const [client] = node.clients.records();
  if (says) client?.lease.returnLease(world.now);
  world.send(node);
  world.settle();
  // It has no request any more under which it could say something later.
  node.known.clear();
  world.pass(3_100);
  const second = world.request(1);
  world.pass(2_000);
  expect([first, second].map(isAdmitted)).toEqual([true, says]);
});
