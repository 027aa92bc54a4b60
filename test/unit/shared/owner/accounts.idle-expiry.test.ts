/** A late report from an isolate must not keep an idle client's row for longer than necessary. */
import { expect, it } from "vitest";
import { FOREVER } from "../../../../shared/forever.ts";
import { CLOCK_SKEW_MAX, durationMs } from "../../../../shared/time.ts";
import { createRules, isAdmitted, ManualWorld } from "../../support/manual-world.ts";

const WINDOW = durationMs(10_000);

it("a disconnected isolate reports an idle client's old usage without a lease, so the row expires on time", () => {
  const rules = createRules({ algorithm: "token-bucket", window: WINDOW, burst: 10, onFailure: "local" });
  const world = new ManualWorld({ rules });
  const node = world.node(0);
  // The fourth request exceeds the local allowance, and is allowed because the owner is unreachable.
  for (let sent = 0; sent < 3; sent += 1) {
    world.request(0);
  }
  const last = world.request(0);
  world.fail(world.takeMessage("lease-request"));
  expect(isAdmitted(last)).toBe(true);

  // No request context is left to probe the owner until the hub connection closes.
  node.known.clear();
  world.network = [];
  world.tick(4 * WINDOW);
  node.clients.leasableSince = FOREVER;
  for (const client of node.clients.records()) {
    if (client.lease.returnLease(world.now)) {
      node.known.add(client);
    }
  }
  world.send(node);
  const report = world.takeMessage("lease-request");
  world.deliver(report);

  // The report starts a claim of two windows, and the row is retained for two more.
  world.pass(4 * WINDOW + 2 * CLOCK_SKEW_MAX);
  expect(world.sweep()).toBe(true);
  expect(report.leaseRequest).toMatchObject({ spent: 4, credit: 4 });
});
