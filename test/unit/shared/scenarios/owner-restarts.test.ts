/** An idle owner leaves memory, so a slow client restarts its owner with every request. */
import { describe, expect, it } from "vitest";
import { LEASE_AFTER } from "../../../../shared/isolate/leases/pace.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { isAdmitted, ManualWorld } from "../../support/manual-world.ts";

const createWorld = (fields: object, nodes = 2) =>
  new ManualWorld({
    nodes,
    clients: { leaseAfter: LEASE_AFTER },
    rules: readRules([{ name: "api", algorithm: "fixed-window", window: "365d", ...fields }]),
  });

/** Restarts the owner and sends one request. Returns whether it was allowed, and what it cost. */
function requestAfterRestart(world: ManualWorld, node: number) {
  world.tick(120_000);
  world.network = [];
  const owner = world.owner();
  world.kill(owner);
  const { row } = owner;
  const request = world.request(node);
  world.deliver(world.takeMessage("lease-request"));
  const isAnnounced = world.network.some(({ kind }) => kind === "announcement");
  world.deliverAll();
  return { isAllowed: isAdmitted(request), isAnnounced, isWritten: owner.row !== row };
}

describe("a restarted owner", () => {
  it("announces nothing for a client under an exact rule, however much quota it has used", () => {
    const world = createWorld({ limit: 8, threshold: 1 });
    world.requestAndDeliver(0);
    for (let sent = 1; sent < 8; sent += 1) {
      expect(requestAfterRestart(world, sent % 2)).toEqual({
        isAllowed: true,
        isAnnounced: false,
        isWritten: true,
      });
    }
  });

  it("announces a client over its quota once, and then rejects it without a write", () => {
    const world = createWorld({ limit: 1, threshold: 1 });
    world.requestAndDeliver(0);
    expect(requestAfterRestart(world, 1)).toEqual({ isAllowed: false, isAnnounced: true, isWritten: true });
    for (const node of [1, 1, 1]) {
      expect(requestAfterRestart(world, node)).toEqual({
        isAllowed: false,
        isAnnounced: false,
        isWritten: false,
      });
    }
  });

  it("does not repeat a claim in a long window", () => {
    const world = createWorld({ limit: 16, threshold: 2, grace: 0 }, 1);
    for (let sent = 0; sent < 6; sent += 1) {
      world.requestAndDeliver(0);
    }
    world.pass(60_000);
    expect(requestAfterRestart(world, 0)).toMatchObject({ isAllowed: true, isAnnounced: false });
  });

  it("lifts the block of its previous instance after a refund under a lower limit", () => {
    const world = createWorld({ limit: 4, threshold: 2, grace: 0, lease: 0 }, 1);
    const allowed = [1, 2, 3, 4, 5].map(() => isAdmitted(world.requestAndDeliver(0)));
    expect(allowed).toEqual([true, true, true, true, false]);
    world.kill();
    // A deployment with the lower limit has begun. The isolate still runs the earlier version.
    world.command({ kind: "refund", cost: 1 }, "c", { limit: 2 });
    world.deliverAll();
    expect(isAdmitted(world.requestAndDeliver(0))).toBe(true);
  });
});
