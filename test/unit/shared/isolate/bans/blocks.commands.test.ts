/** How isolates apply operator commands, which reach them in announcements and replies. */
import { describe, expect, it } from "vitest";
import { BLOCK_TTL } from "../../../../../shared/isolate/bans/blocks.ts";
import { ManualWorld, type Message, ruleWith } from "../../../support/manual-world.ts";
import { at, MINUTE } from "../../../support/test-owner.ts";

/** Returns the lease requests in flight. */
const getLeaseRequests = (world: ManualWorld): readonly Message[] =>
  world.network.filter(({ kind }) => kind === "lease-request");

describe("an isolate that receives a ban", () => {
  it("rejects an unknown, unclaimed client locally, without a message", () => {
    const world = new ManualWorld({ nodes: 2 });
    world.command({ kind: "block", until: at(30_000) });
    world.deliverAll();
    const { decision } = world.request(1);
    expect(decision).toMatchObject({ admitted: false, how: "blocked", retryAt: at(30_000) });
    expect(decision?.quotas).toMatchObject([{ limit: 10, remaining: 0, resetAt: at(30_000) }]);
    expect(world.network).toEqual([]);
  });

  it("caches the ban for BLOCK_TTL, and then asks the owner instead of using its local allowance", () => {
    const world = new ManualWorld({ nodes: 1, rules: [ruleWith({ onFailure: "closed" })] });
    world.command({ kind: "block", until: at(30_000) });
    world.deliverAll();
    world.tick(BLOCK_TTL);
    const first = world.request(0);
    expect([first.decision, getLeaseRequests(world).length]).toEqual([undefined, 1]);
    world.deliverAll();
    expect(first.decision).toMatchObject({ admitted: false, how: "owner", retryAt: at(30_000) });
    expect(world.request(0).decision).toMatchObject({ admitted: false, how: "blocked" });
  });

  it("keeps the ban when an older reply arrives after it", () => {
    const world = new ManualWorld({ nodes: 1, rules: [ruleWith({ threshold: 1 })] });
    world.request(0);
    world.deliver(world.takeMessage("lease-request"));
    const reply = world.takeMessage("reply");
    world.command({ kind: "block", until: at(30_000) });
    world.deliverAll();
    world.deliver(reply);
    expect(world.request(0).decision).toMatchObject({ admitted: false, how: "blocked" });
  });
});

describe("an isolate that learns that a client was reset or unblocked", () => {
  it.each([[["unban", "reset"]], [["unblock"]]] as const)(
    "asks the owner again for a previously banned client, and allows it (%j)",
    (kinds) => {
      const world = new ManualWorld({ nodes: 2, rules: [ruleWith({ threshold: 1 })] });
      world.requestAndDeliver(0);
      world.command({ kind: "block", until: at(30_000) });
      world.deliverAll();
      expect(world.request(1).decision).toMatchObject({ how: "blocked" });
      for (const kind of kinds) {
        world.command({ kind });
      }
      world.deliverAll();
      // The client is still claimed, so it has no local allowance.
      const back = world.request(1);
      expect(getLeaseRequests(world)).toHaveLength(1);
      world.deliverAll();
      expect(back.decision).toMatchObject({ admitted: true, how: "owner", quotas: [{ limit: 10 }] });
      expect(back.decision?.quotas[0]?.remaining).toBe(9);
    },
  );

  it("allows a client that was over its limit, and charges nothing twice", () => {
    const world = new ManualWorld({ nodes: 2, rules: [ruleWith({ limit: 3, threshold: 1 })] });
    for (let n = 0; n < 4; n += 1) {
      world.requestAndDeliver(0);
    }
    // The owner has announced the first rejection to all isolates.
    expect(world.request(1).decision).toMatchObject({ how: "blocked", retryAt: at(MINUTE) });
    world.command({ kind: "reset" });
    world.deliverAll();
    // Usage in the same millisecond as the reset would be forgiven.
    world.tick(1);
    const granted = [0, 0, 1, 0].map((node) => world.requestAndDeliver(node).decision?.admitted);
    expect(granted).toEqual([true, true, true, false]);
    expect(world.count()).toBe(3);
  });

  it("no longer reports the quota and reset time from before the unblock", () => {
    const world = new ManualWorld({ nodes: 1, rules: [ruleWith({ threshold: 1, onFailure: "local" })] });
    world.command({ kind: "block", until: at(5 * MINUTE) });
    world.deliverAll();
    world.tick(BLOCK_TTL);
    world.requestAndDeliver(0);
    world.command({ kind: "unblock" });
    world.deliverAll();
    const offline = world.request(0);
    world.takeMessage("lease-request");
    world.tick(1_000);
    expect(offline.decision).toMatchObject({
      admitted: true,
      how: "degraded",
      quotas: [{ remaining: 9 }],
    });
    expect(offline.decision?.quotas[0]?.resetAt).toBeLessThanOrEqual(offline.decidedAt + MINUTE);
  });

  it("applies a later ban, and ignores an older unblock that arrives after it", () => {
    const world = new ManualWorld({ nodes: 1 });
    world.command({ kind: "unblock" });
    const released = world.takeMessage("announcement");
    world.command({ kind: "block", until: at(30_000) });
    world.deliverAll();
    world.deliver(released);
    expect(world.request(0).decision).toMatchObject({ how: "blocked" });
  });
});

describe("an override", () => {
  it("is reported as the limit by every isolate, and suspends the local allowance", () => {
    const world = new ManualWorld({ nodes: 2, rules: [ruleWith({ limit: 10, threshold: 4 })] });
    world.command({ kind: "override", limit: 2, until: at(90_000) });
    world.deliverAll();
    const decisions = [0, 1, 0].map((node) => world.requestAndDeliver(node).decision);
    expect(decisions).toMatchObject([
      { admitted: true, how: "owner", quotas: [{ limit: 2, remaining: 1 }] },
      { admitted: true, how: "owner", quotas: [{ limit: 2, remaining: 0 }] },
      { admitted: false, how: "owner", quotas: [{ limit: 2, remaining: 0 }] },
    ]);
    // The limit holds in the next window, too.
    world.pass(MINUTE);
    const next = world.requestAndDeliver(0);
    expect(next.decision).toMatchObject({ how: "owner", quotas: [{ limit: 2, remaining: 1 }] });
    // After the override has ended, the owner reports the rule's limit.
    world.pass(30_000);
    const last = world.requestAndDeliver(0);
    expect(last.decision).toMatchObject({ how: "owner", quotas: [{ limit: 10, remaining: 8 }] });
  });

  it("suspends the local allowance until it ends, even after several idle windows", () => {
    const world = new ManualWorld({ nodes: 1, rules: [ruleWith({ limit: 10, threshold: 4 })] });
    world.command({ kind: "override", limit: 2, until: at(10 * MINUTE) });
    world.deliverAll();
    world.tick(5 * MINUTE);
    world.request(0);
    expect(getLeaseRequests(world)).toHaveLength(1);
  });

  it("is the limit of the local fallback while the owner is unreachable", () => {
    const rule = ruleWith({ limit: 10, threshold: 1, onFailure: "local" });
    const world = new ManualWorld({ nodes: 1, rules: [rule] });
    world.command({ kind: "override", limit: 2, until: at(90_000) });
    world.deliverAll();
    world.requestAndDeliver(0);
    const admitted = [1, 2].map(() => {
      const request = world.request(0);
      for (let ms = 0; ms < 1_000 && request.decision === undefined; ms += 50) {
        world.network = [];
        world.tick(50);
      }
      return request.decision;
    });
    expect(admitted).toMatchObject([
      { admitted: true, how: "degraded", quotas: [{ limit: 2, remaining: 0 }] },
      { admitted: false, how: "degraded", quotas: [{ limit: 2, remaining: 0 }] },
    ]);
  });
});

describe("an isolate that has rejected a large cost", () => {
  const createWorld = () =>
    new ManualWorld({ rules: [ruleWith({ threshold: 1, lease: 0, algorithm: "sliding-window" })] });
  function send(world: ManualWorld, cost: number): boolean | undefined {
    const request = world.request(0, { cost });
    world.deliverAll();
    return request.decision?.admitted;
  }

  it("allows it after a refund, although the client was never over its limit", () => {
    const world = createWorld();
    expect([send(world, 7), send(world, 5)]).toEqual([true, false]);
    world.command({ kind: "refund", cost: 4 });
    world.deliverAll();
    expect(send(world, 5)).toBe(true);
  });

  it("forgets its retry time after a refund that leaves the client over its limit", () => {
    const world = createWorld();
    const wait = (ms: number): void => {
      for (let left = ms; left > 0; left -= 50) {
        world.tick(50);
        world.deliverAll();
      }
    };
    send(world, 4);
    wait(5_000);
    expect(send(world, 6)).toBe(true);
    world.command({ kind: "override", limit: 5, until: at(10 * MINUTE) });
    wait(MINUTE - 7_000);
    expect(send(world, 3)).toBe(false);
    world.command({ kind: "refund", cost: 4 });
    world.deliverAll();
    wait(3_000);
    expect(send(world, 3)).toBe(true);
  });
});
