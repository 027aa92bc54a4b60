/** Requests that wait for an owner: their decisions, and the fallback if the owner does not reply in time. */
import { describe, expect, it } from "vitest";
import { UNAVAILABLE_RETRY } from "../../../../shared/isolate/request-decider.ts";
import { WAITERS_MAX } from "../../../../shared/isolate/waiting/waiter-queue.ts";
import { PROBE_UNREACHABLE_MAX } from "../../../../shared/retry-policy.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { durationMs } from "../../../../shared/time.ts";
import {
  createRules,
  getOutcome,
  isAdmitted,
  ManualWorld,
  type Request,
  ruleWith,
} from "../../support/manual-world.ts";
import { MINUTE, T0 } from "../../support/test-owner.ts";

/** Returns the client's usage at node 0 under a rule. */
const getUsed = (world: ManualWorld, rule = 0): number => {
  const { clients } = world.node(0);
  for (const slot of clients.table.slots()) {
    if (clients.table.getRuleIndex(slot) === rule) {
      return (
        clients.getRecordAt(slot)?.lease.balance.getUsedOrReserved(world.now) ??
        clients.table.used(slot, world.now)
      );
    }
  }
  return 0;
};

describe("when the owner does not reply in time", () => {
  const onFailure = (fields: Partial<Rule>): ManualWorld =>
    new ManualWorld({ rules: [ruleWith({ threshold: 1, limit: 2, ...fields })] });
  /** Sends three requests while all messages are lost. */
  const sendThreeOffline = (world: ManualWorld): Request[] =>
    [0, 1, 2].map(() => {
      const request = world.request(0);
      world.network = [];
      world.tick(200);
      world.network = [];
      return request;
    });

  it("on_failure = local allows up to the limit, and reports that usage once the network recovers", () => {
    const world = onFailure({ onFailure: "local" });
    expect(sendThreeOffline(world).map(getOutcome)).toEqual(["degraded", "degraded", "denied (degraded)"]);
    // The lease request in flight was lost. It times out, and the isolate then probes the owner.
    for (let ms = 0; ms < 2 * PROBE_UNREACHABLE_MAX; ms += 100) {
      world.pass(100);
    }
    expect(world.count()).toBe(2);
  });

  it("a request that the fallback allowed counts once, even if its lease request arrives late", () => {
    for (const comes of ["before", "after", "never"]) {
      const world = onFailure({ onFailure: "local" });
      const request = world.request(0);
      const late = world.takeMessage("lease-request");
      world.fail(late);
      expect(request.decision).toMatchObject({ admitted: true, how: "degraded", cause: "unreachable" });
      if (comes === "before") {
        world.deliver(late);
      }
      world.pass(PROBE_UNREACHABLE_MAX);
      if (comes === "after") {
        world.deliver(late);
      }
      expect(world.count()).toBe(1);
    }
  });

  it("quota from the fallback is released if another rule rejects the request, but does not become a lease", () => {
    const rules = createRules(
      { threshold: 1, limit: 5, onFailure: "local" },
      { threshold: 1, limit: 1, onFailure: "closed" },
    );
    const world = new ManualWorld({ rules });
    const [first, second] = [world.request(0), world.request(0)];
    while (world.nodes[0]?.waiting.size) {
      world.network = [];
      world.tick(100);
    }
    expect([first, second].map(({ decision }) => decision)).toMatchObject([
      { admitted: false, how: "degraded", rule: { name: "b" } },
      { admitted: false, how: "degraded", rule: { name: "b" } },
    ]);
    expect(getUsed(world)).toBe(0);
    world.network = [];
    world.tick(10_000);
    expect(getOutcome(world.request(0, { rules: [0] }))).not.toBe("credit");
  });

  it("on_failure = open allows and counts every request", () => {
    const world = onFailure({ onFailure: "open" });
    expect(sendThreeOffline(world).map(isAdmitted)).toEqual([true, true, true]);
    expect(getUsed(world)).toBe(3);
  });

  it("on_failure = closed rejects requests, and marks the decision as unavailable", () => {
    const world = onFailure({ onFailure: "closed" });
    const [first] = sendThreeOffline(world);
    expect(first?.decision).toMatchObject({
      admitted: false,
      unavailable: true,
      retryAt: T0 + 200 + UNAVAILABLE_RETRY,
    });
    expect(getUsed(world)).toBe(0);
  });

  it("a request beyond WAITERS_MAX is deferred under a fail-closed rule", () => {
    const world = onFailure({ onFailure: "closed", limit: 10_000 });
    for (let n = 0; n < WAITERS_MAX; n += 1) {
      world.request(0);
    }
    expect(world.request(0).decision).toMatchObject({
      admitted: false,
      how: "degraded",
      cause: "no-room",
      deferredPart: {},
      unavailable: true,
    });
  });

  it("requests queued behind a lease request fail together with it, and the next probe restores the owner", () => {
    const world = onFailure({ onFailure: "closed" });
    const lost = world.request(0);
    world.network = [];
    world.tick(100);
    const behind = world.request(0);
    world.tick(100);
    expect([lost, behind].map(getOutcome)).toEqual(["denied (degraded)", "denied (degraded)"]);
    world.pass(PROBE_UNREACHABLE_MAX);
    const next = world.requestAndDeliver(0);
    expect(getOutcome(next)).toBe("owner");
  });
});

describe("waiting requests", () => {
  it("share one lease request, and each reports the quota that those before it left", () => {
    const world = new ManualWorld({ rules: createRules({ limit: 5, threshold: 1 }) });
    world.request(0);
    const behind = [0, 1, 2, 3, 4].map(() => world.request(0));
    world.deliver(world.takeMessage("lease-request"));
    world.deliver(world.takeMessage("reply"));
    const message = world.takeMessage("lease-request");
    expect(message.leaseRequest.want).toEqual([1, 1, 1, 1, 1]);
    world.deliver(message);
    world.deliver(world.takeMessage("reply"));
    expect(behind.map(isAdmitted)).toEqual([true, true, true, true, false]);
    expect(behind.map(({ decision }) => decision?.quotas[0]?.remaining)).toEqual([3, 2, 1, 0, 0]);
  });

  it("are rejected without another lease request once a reply shows that the client is over its limit", () => {
    const world = new ManualWorld({
      nodes: 2,
      rules: createRules({ limit: 1, threshold: 1 }),
      announces: false,
    });
    world.requestAndDeliver(1);
    world.request(0);
    const queued = world.request(0);
    world.deliver(world.takeMessage("lease-request"));
    world.deliver(world.takeMessage("reply"));
    expect(isAdmitted(queued)).toBe(false);
    expect(world.network).toEqual([]);
  });

  it("count in the window of their grant if it ends while the reply is in flight", () => {
    const world = new ManualWorld({ rules: createRules({ limit: 2, threshold: 1 }) });
    world.tick(MINUTE - 50);
    const before = world.request(0);
    world.deliver(world.takeMessage("lease-request"));
    world.tick(100);
    const after = [world.request(0), world.request(0), world.request(0)];
    world.deliverAll();
    expect(isAdmitted(before)).toBe(true);
    expect(after.map(isAdmitted)).toEqual([true, true, false]);
  });

  it("are charged under another rule from the time they are allowed, not from their arrival", () => {
    const world = new ManualWorld({ rules: createRules({}, { limit: 5, threshold: 1 }) });
    const request = world.request(0);
    world.tick(100);
    world.deliverAll();
    expect([isAdmitted(request), getUsed(world)]).toEqual([true, 1]);
    world.tick(MINUTE - 1);
    expect(getUsed(world)).toBe(1);
    world.tick(1);
    expect(getUsed(world)).toBe(0);
  });

  it("hold no quota in the next window if their clients have disconnected", () => {
    const world = new ManualWorld({ rules: createRules({ limit: 5, threshold: 1 }) });
    for (let n = 0; n < 4; n += 1) {
      world.request(0);
    }
    world.node(0).waiting.clear(); // They are never resumed.
    world.deliverAll();
    expect(getUsed(world)).toBe(4);
    world.tick(MINUTE);
    const next = Array.from({ length: 5 }, () => world.request(0));
    world.deliverAll();
    expect(next.map(isAdmitted)).toEqual([true, true, true, true, true]);
    expect(getUsed(world)).toBe(5);
  });
});

it("decides a request although both of its owners take longer than their windows", () => {
  const slow = { threshold: 1, window: durationMs(1_000), deadline: durationMs(10_000) };
  const world = new ManualWorld({ rules: createRules(slow, slow) });
  const request = world.request(0, { rules: [0, 1] });
  for (let trip = 0; trip < 12 && request.decision === undefined; trip += 1) {
    world.deliverInFlight();
    world.tick(1_200);
    world.deliverInFlight();
  }
  expect(getOutcome(request)).toBe("owner");
});
