/** Leases: how they are granted, spent, renewed and returned. */
import { describe, expect, it } from "vitest";
import { IDLE_GAPS, IDLE_MIN, REFILL_AT } from "../../../../shared/isolate/leases/lease-state.ts";
import { getMaxLeased } from "../../../../shared/rules/bounds/lease-limits.ts";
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
import { MINUTE } from "../../support/test-owner.ts";

const leasing = (limit: number, fields: Partial<Rule> = {}): Rule =>
  ruleWith({ limit, threshold: 1, lease: "auto", ...fields });
/** Returns how much a node may spend without contacting the owner. */
const getAvailable = (world: ManualWorld, at: number): number => {
  const [client] = world.node(at).known;
  return client?.lease.balance.getAvailable(0, world.now) ?? 0;
};
const send = (world: ManualWorld, at: number, cost = 1): Request => world.requestAndDeliver(at, { cost });
const createWorld = (rule: Rule, nodes = 1): ManualWorld => new ManualWorld({ nodes, rules: [rule] });

describe("a lease", () => {
  it("lets requests after the first one pass locally, and is renewed before it runs out", () => {
    const world = createWorld(leasing(1_000));
    expect(getOutcome(send(world, 0))).toBe("owner");
    const outcomes = Array.from({ length: 300 }, () => {
      const request = send(world, 0);
      world.tick(100);
      return getOutcome(request);
    });
    expect(new Set(outcomes)).toEqual(new Set(["credit"]));
  });

  it.each([
    ["a quarter of the limit in a minute", "a third", MINUTE, 20, [10, 4, 2]],
    ["a sixteenth in an hour", "half", 60 * MINUTE, 5, [3, 1, 1]],
  ])(
    "is limited to %s over all isolates, and each after the first gets %s of the rest",
    (_, _part, window, max, shares) => {
      const world = createWorld(leasing(80, { window: durationMs(window) }), 5);
      const leased = shares.map((_share, at) => {
        send(world, at);
        // In a long window, a client gets no lease with its first request.
        if (getAvailable(world, at) === 0) {
          send(world, at);
        }
        return getAvailable(world, at);
      });
      expect([leased, getMaxLeased(80, durationMs(window))]).toEqual([shares, max]);
      send(world, 3);
      send(world, 4);
      const all = world.nodes.reduce((sum, { index }) => sum + getAvailable(world, index), 0);
      expect(all).toBeLessThanOrEqual(max);
    },
  );

  it("is no larger than the fraction that the rule sets", () => {
    const getLeaseSize = (limit: number): number => {
      const world = createWorld(leasing(limit, { lease: 0.05 }));
      send(world, 0);
      return getAvailable(world, 0);
    };
    expect([getLeaseSize(401), getLeaseSize(19)]).toEqual([20, 1]);
  });

  it("covers several requests with a large cost", () => {
    const world = createWorld(leasing(1_000));
    send(world, 0, 60);
    expect([getOutcome(send(world, 0, 60)), getOutcome(send(world, 0, 60))]).toEqual(["credit", "credit"]);
  });

  it("may contain the last unit, which another isolate can still get", () => {
    const world = createWorld(leasing(20), 2);
    send(world, 0, 18);
    send(world, 0);
    expect(getAvailable(world, 0)).toBe(1);
    expect(getOutcome(send(world, 1))).toBe("owner");
    expect(getOutcome(send(world, 0))).toMatch(/^denied/);
  });

  it("is renewed when half of it is left", () => {
    const world = createWorld(leasing(1_000));
    send(world, 0);
    const leased = getAvailable(world, 0);
    while (world.network.length === 0) {
      world.tick(10);
      world.request(0);
    }
    expect(getAvailable(world, 0)).toBe(Math.floor(leased * REFILL_AT));
    expect(world.network).toMatchObject([
      { kind: "lease-request", leaseRequest: { want: [], refill: true } },
    ]);
  });

  it("is not granted with a rejection, or under a rule with lease = 0", () => {
    const world = createWorld(leasing(10));
    send(world, 0, 4);
    const denied = send(world, 0, 9);
    expect([isAdmitted(denied), getAvailable(world, 0), world.count()]).toEqual([false, 0, 4]);
    const plain = createWorld(leasing(10, { lease: 0 }));
    send(plain, 0);
    expect(getAvailable(plain, 0)).toBe(0);
  });

  it("reduces the 20 lease requests of a steady client to fewer than 8", () => {
    const countLeaseRequests = (lease: Rule["lease"]): number => {
      const world = createWorld(leasing(60, { lease }));
      for (let n = 0; n < 20; n += 1) {
        world.request(0);
        world.pass(2_000);
      }
      const [client] = world.node(0).known;
      return client?.sender.seq ?? 0;
    };
    expect(countLeaseRequests("auto")).toBeLessThan(8);
    expect(countLeaseRequests(0)).toBe(20);
  });

  it("needs fewer calls than requests for page loads under a limit of 60 per hour", () => {
    const world = createWorld(leasing(60, { threshold: 4, grace: 2, window: durationMs(60 * MINUTE) }));
    const [pages, size] = [12, 4];
    for (let page = 0; page < pages; page += 1) {
      for (let n = 0; n < size; n += 1) {
        expect(isAdmitted(send(world, 0))).toBe(true);
        world.pass(40);
      }
      world.pass(30_000);
    }
    const [client] = world.node(0).known;
    expect(client?.sender.seq).toBeLessThan(pages * size);
  });

  it("is not reported after each request if another rule contacts its owner every time", () => {
    const rules = createRules({ limit: 300, threshold: 1, lease: "auto" }, { limit: 60, threshold: 1 });
    const world = new ManualWorld({ rules });
    for (let n = 0; n < 20; n += 1) {
      expect(isAdmitted(send(world, 0))).toBe(true);
      world.pass(500);
    }
    // The second lease request renews the lease.
    expect(Array.from(world.node(0).known, ({ sender }) => sender.seq)).toEqual([2, 20]);
  });

  it("can be spent up to the reported amount while its renewal is in flight", () => {
    const world = createWorld(leasing(1_000));
    send(world, 0);
    while (world.network.length === 0) {
      world.request(0);
      world.tick(5);
    }
    const { leaseRequest: sent } = world.takeMessage("lease-request");
    const left = getAvailable(world, 0);
    expect([sent.want, left > 0, sent.credit - sent.spent]).toEqual([[], true, left]);
    const outcomes = Array.from({ length: left + 1 }, () => getOutcome(world.request(0)));
    expect(outcomes).toEqual([...Array(left).fill("credit"), undefined]);
  });

  it("pays for waiting requests in their order, as far as it reaches", () => {
    const world = createWorld(leasing(80));
    const requests = [1, 2, 8, 1].map((cost) => world.request(0, { cost }));
    world.deliver(world.takeMessage("lease-request"));
    world.deliver(world.takeMessage("reply"));
    // The lease is 10, so the last request does not fit.
    expect(requests.map(getOutcome)).toEqual(["owner", "owner", "owner", undefined]);
    world.deliverAll();
    expect(requests.map(isAdmitted)).toEqual([true, true, true, true]);
  });

  it("is returned after IDLE_GAPS times the client's request interval in a long window, and is kept in a short one", () => {
    const idleMs = (window: number, gapMs: number): number => {
      const world = createWorld(leasing(1_000, { window: durationMs(window) }));
      send(world, 0);
      world.pass(gapMs);
      send(world, 0);
      for (let ms = 0; ms < 20_000; ms += 100) {
        if (getAvailable(world, 0) === 0) {
          return ms;
        }
        world.pass(100);
      }
      return Number.POSITIVE_INFINITY;
    };
    expect([10, 400, 5_000].map((gapMs) => idleMs(10 * MINUTE, gapMs))).toEqual([
      IDLE_MIN,
      IDLE_GAPS * 400,
      // Half of the lease's lifetime, which is a sixteenth of the window, rounded up to the steps above.
      18_800,
    ]);
    expect(idleMs(MINUTE, 10)).toBe(Number.POSITIVE_INFINITY);
  });

  it("expires after a sixteenth of a long window, and is renewed while the client is active", () => {
    const world = createWorld(leasing(1_000, { window: durationMs(60 * MINUTE) }));
    send(world, 0);
    const outcomes = Array.from({ length: 20 }, () => {
      world.pass(6_000);
      return getOutcome(send(world, 0));
    });
    expect(new Set(outcomes.slice(1))).toEqual(new Set(["credit"]));
    // The renewal is never delivered.
    world.tick((60 * MINUTE) / 16);
    expect(getAvailable(world, 0)).toBe(0);
  });

  it("cannot be spent after its expiry", () => {
    const world = createWorld(leasing(1_000));
    world.tick(MINUTE / 2);
    send(world, 0);
    world.tick(MINUTE / 2 - 1);
    expect(getOutcome(world.request(0))).toBe("credit");
    world.tick(1);
    expect(world.request(0).decision).toBeUndefined();
  });

  it("expires at the owner's time, regardless of the reply's latency", () => {
    const world = createWorld(leasing(1_000));
    world.request(0);
    world.deliver(world.takeMessage("lease-request"));
    world.tick(150);
    world.deliver(world.takeMessage("reply"));
    world.tick(MINUTE - 151);
    expect(getOutcome(world.request(0))).toBe("credit");
    world.tick(1);
    expect(world.request(0).decision).toBeUndefined();
  });

  it("is revoked when another isolate needs it, whose requests wait and are then allowed", () => {
    for (const isLifted of [false, true]) {
      const world = createWorld(leasing(10, { lease: 0.5 }), 2);
      send(world, 0);
      expect(getAvailable(world, 0)).toBeGreaterThan(0);
      // An unblock clears earlier usage, but leases still count.
      if (isLifted) {
        world.command({ kind: "unblock" });
      }
      world.deliverAll();
      world.tick(1);
      const others = Array.from({ length: 10 }, () => send(world, 1));
      expect(others.map(isAdmitted)).toEqual([...Array(9).fill(true), isLifted]);
      expect([getAvailable(world, 0), world.count()]).toEqual([0, 10]);
    }
  });

  it("counts at the time it was spent, even if that is reported in the next window", () => {
    for (const algorithm of ["sliding-window", "fixed-window"] as const) {
      const world = createWorld(leasing(80, { algorithm }), 2);
      world.tick(MINUTE - 10);
      send(world, 0);
      for (let n = 0; n < 3; n += 1) {
        world.request(0);
      }
      world.tick(20);
      const next = send(world, 0, 77);
      const isFixed = algorithm === "fixed-window";
      expect([algorithm, isAdmitted(next)]).toEqual([algorithm, isFixed]);
      expect(world.count()).toBe(isFixed ? 77 : 4);
    }
  });

  it("survives an owner restart", () => {
    const world = createWorld(leasing(10, { lease: 0.5 }), 2);
    send(world, 0);
    const leased = getAvailable(world, 0);
    world.kill();
    const large = world.request(1, { cost: 10 - leased });
    world.deliver(world.takeMessage("lease-request", 1));
    // The cost fits only after the other isolate has returned its lease.
    expect(large.decision).toBeUndefined();
    world.deliverAll();
    expect([isAdmitted(large), world.count()]).toEqual([true, 11 - leased]);
  });

  it("is not granted with a client's first request in a long window, so that request needs no report", () => {
    const rules = [leasing(20, { window: durationMs(60 * MINUTE), algorithm: "sliding-window" })];
    // No revocation arrives, as if the isolate had been evicted.
    const world = new ManualWorld({ nodes: 2, rules, announces: false });
    expect(isAdmitted(send(world, 0))).toBe(true);
    world.pass(60_000);
    expect([...world.node(0).known].map(({ sender }) => sender.seq)).toEqual([1]);
    world.kill();
    const others = Array.from({ length: 20 }, () => send(world, 1));
    expect(others.filter(isAdmitted)).toHaveLength(19);
    world.pass((others.at(-1)?.decision?.retryAt ?? world.now) - world.now);
    const next = send(world, 1);
    expect(isAdmitted(next)).toBe(true);
  });

  it("is not granted with the first request under two rules either", () => {
    const hour = { window: durationMs(60 * MINUTE), algorithm: "sliding-window" } as const;
    const rules = createRules(
      { limit: 20, threshold: 1, lease: "auto", ...hour },
      { limit: 20, threshold: 10 },
    );
    const world = new ManualWorld({ nodes: 2, rules, announces: false });
    expect(isAdmitted(send(world, 0))).toBe(true);
    world.pass(5_000);
    // The isolate is evicted, and the owner restarts.
    world.kill();
    const others = Array.from({ length: 20 }, () => send(world, 1));
    expect(others.filter(isAdmitted)).toHaveLength(19);
    world.pass((others.at(-1)?.decision?.retryAt ?? world.now) - world.now);
    const retry = send(world, 1);
    expect(isAdmitted(retry)).toBe(true);
  });

  it("no longer counts after its return, even if the isolate is unreachable and the owner restarts", () => {
    // No revocation arrives.
    const rules = [leasing(20, { window: durationMs(60 * MINUTE) })];
    const world = new ManualWorld({ nodes: 2, rules, announces: false });
    for (const leased of [0, 1]) {
      send(world, 0);
      expect(getAvailable(world, 0)).toBe(leased);
    }
    world.pass(1_000);
    expect(getAvailable(world, 0)).toBe(0);
    world.kill();
    const others = Array.from({ length: 20 }, () => send(world, 1));
    expect(others.filter(isAdmitted)).toHaveLength(18);
  });

  it("serves occasional requests for a whole window", () => {
    const world = createWorld(leasing(60));
    send(world, 0);
    const outcomes = Array.from({ length: 5 }, () => {
      world.tick(10_000);
      return getOutcome(send(world, 0));
    });
    expect(outcomes).toEqual(Array(5).fill("credit"));
  });
});

describe("quota reserved for a request that another rule rejected", () => {
  it("is released, so that the whole limit can still be used", () => {
    const other = ruleWith({
      ruleId: "fedcba9876543210",
      limit: 1,
      threshold: 1,
      deadline: durationMs(5_000),
    });
    // Another node uses up the second rule's limit, and this node does not learn of that.
    const world = new ManualWorld({ nodes: 2, rules: [leasing(7, { lease: 0.5 }), other], announces: false });
    world.requestAndDeliver(1, { rules: [1] });
    const only = { rules: [0] };
    const admitted = [world.request(0, only), world.request(0, only)];
    const both = [world.request(0), world.request(0)];
    world.deliverAll();
    expect([...admitted, ...both].map(isAdmitted)).toEqual([true, true, false, false]);
    const rest = Array.from({ length: 6 }, () => world.request(0, only));
    world.deliverAll();
    expect(rest.map(isAdmitted)).toEqual([...Array(5).fill(true), false]);
  });
});
