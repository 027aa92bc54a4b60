/** Two races that random schedules reach in fewer than one of 100,000 runs. */
import { expect, it } from "vitest";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { isAdmitted, ManualWorld } from "../../support/manual-world.ts";

it("a retry at the stated time is allowed at once, however late the earlier grant was used", () => {
  const rules = readRules([
    { limit: 1, window: "10s", algorithm: "sliding-window", threshold: 1, deadline: "2s" },
  ]);
  const world = new ManualWorld({ nodes: 2, rules, announces: false });
  world.request(0);
  world.deliver(world.takeMessage("lease-request"));
  const slowReply = world.takeMessage("reply");
  const retryAt = world.requestAndDeliver(1).decision?.retryAt ?? world.now;
  world.tick(400);
  world.deliver(slowReply);
  // The isolate returns what it holds, as it does when its hub connection ends.
  for (const client of world.node(0).known) {
    client.lease.returnLease(world.now);
  }
  world.send(world.node(0));
  world.pass(retryAt - world.now);

  const retry = world.requestAndDeliver(1);
  world.pass(1_000);
  expect([isAdmitted(retry), retry.decidedAt]).toEqual([true, retryAt]);
});

it("a reservation that is released while a lease request is in flight does not become a lease", () => {
  const rules = readRules([{ limit: 10, window: "1m", threshold: 1, lease: 0, count: { status: [401] } }]);
  const world = new ManualWorld({ rules });
  const first = world.requestAndDeliver(0, { cost: 5 });
  world.request(0);
  const message = world.takeMessage("lease-request");
  expect(message.leaseRequest.kept).toBe(5);
  world.respond(first, false);
  world.deliver(message);
  world.deliver(world.takeMessage("reply"));
  expect(message.client.lease.getLeased(world.now)).toBe(0);
});
