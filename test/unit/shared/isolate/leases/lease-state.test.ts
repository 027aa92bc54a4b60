/** How an isolate handles late, duplicated and lost replies, and clock skew. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { BLOCK_TTL } from "../../../../../shared/isolate/bans/blocks.ts";
import { listClientStates } from "../../../../../shared/isolate/view.ts";
import { PROBE_UNREACHABLE_MAX } from "../../../../../shared/retry-policy.ts";
import { after, durationMs, epochMs } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import {
  createRules,
  getOutcome,
  isAdmitted,
  ManualWorld,
  type Message,
  ruleWith,
} from "../../../support/manual-world.ts";
import { at, MINUTE, T0 } from "../../../support/test-owner.ts";

const exact = (limit: number) => ruleWith({ limit, threshold: 1 });

describe("an isolate", () => {
  it("does not spend quota that it has returned, even if the reply to that is lost", () => {
    const rules = createRules({ limit: 1, threshold: 1 }, { limit: 1, threshold: 1 });
    const world = new ManualWorld({ nodes: 2, rules, announces: false });
    world.requestAndDeliver(1, { rules: [1] });
    const denied = world.request(0);
    while (denied.decision === undefined) {
      world.deliver(world.network.shift() ?? world.takeMessage("lease-request"));
    }
    // The first rule's grant is returned, and the reply to that is lost.
    expect(world.network).toMatchObject([
      { kind: "lease-request", leaseRequest: { spent: 0, kept: 0, credit: 0 } },
    ]);
    world.deliver(world.takeMessage("lease-request", 0));
    world.takeMessage("reply", 0);
    const elsewhere = world.requestAndDeliver(1, { rules: [0] });
    world.pass(PROBE_UNREACHABLE_MAX);
    const again = world.requestAndDeliver(0, { rules: [0] });
    expect([denied, elsewhere, again].map(isAdmitted)).toEqual([false, true, false]);
  });

  it("marks usage as confirmed only after a reply, because an owner that folded its record would undercount otherwise", () => {
    const world = new ManualWorld({ rules: [ruleWith({ limit: 9, threshold: 1, onFailure: "local" })] });
    world.request(0, { cost: 5 });
    world.fail(world.takeMessage("lease-request"));
    world.tick(PROBE_UNREACHABLE_MAX);
    expect(world.takeMessage("lease-request")).toMatchObject({ leaseRequest: { spent: 5, confirmed: 0 } });
    for (let ms = 0; ms < 2 * PROBE_UNREACHABLE_MAX; ms += 100) {
      world.pass(100);
    }
    world.request(0);
    expect(world.takeMessage("lease-request")).toMatchObject({
      leaseRequest: { spent: 5, confirmed: 5, want: [1] },
    });
  });

  it("does not mark usage as confirmed that was spent after the lease request was sent", () => {
    const world = new ManualWorld({ rules: [ruleWith({ limit: 80, threshold: 1, lease: "auto" })] });
    world.requestAndDeliver(0);
    while (world.network.length === 0) {
      world.request(0);
    }
    const { leaseRequest } = world.network[0] as Extract<Message, { kind: "lease-request" }>;
    world.request(0);
    world.deliver(world.takeMessage("lease-request"));
    world.deliver(world.takeMessage("reply"));
    world.request(0, { cost: 60 });
    expect(world.takeMessage("lease-request").leaseRequest).toMatchObject({
      spent: leaseRequest.spent + 1,
      confirmed: leaseRequest.spent,
    });
  });

  it("treats a client as new after two or more idle windows", () => {
    const world = new ManualWorld();
    for (let n = 0; n < 5; n += 1) {
      world.request(0);
    }
    world.deliverAll();
    for (const windows of [2, 3, 7]) {
      world.tick(windows * MINUTE);
      expect(getOutcome(world.request(0))).toBe("credit");
    }
  });

  it.each([-30 * MINUTE, -500, 1_500, 30 * MINUTE])(
    "counts correctly with a clock that is off by %i ms, because messages carry no timestamps",
    (skewMs) => {
      const world = new ManualWorld({ nodes: 2, rules: [exact(3)] });
      world.node(0).skewMs = skewMs;
      world.tick(MINUTE);
      const outcomes = [1, 0, 0, 0].map((node) => getOutcome(world.requestAndDeliver(node)));
      expect(outcomes).toEqual(["owner", "owner", "owner", "denied (owner)"]);
      expect(world.count()).toBe(3);
    },
  );

  it("has its local usage counted in the owner's window, not in that of its own clock", () => {
    const world = new ManualWorld({ nodes: 2, rules: [ruleWith({ threshold: 2 })] });
    world.node(0).skewMs = 1_500;
    // By its own clock the next window has begun.
    world.tick(MINUTE - 1_500);
    const local = world.request(0);
    for (const _ of [1, 2]) {
      world.request(1);
    }
    world.deliverAll();
    world.pass(100);
    expect([getOutcome(local), world.count()]).toEqual(["credit", 3]);
    world.tick(1_400);
    expect(world.count()).toBe(0);
  });

  it("repeats a lease request if the reply has an outdated epoch", () => {
    const world = new ManualWorld({ rules: [exact(3)], announces: false });
    const request = world.request(0);
    const { client, ...message } = world.takeMessage("lease-request");
    world.deliver({ client, ...message });
    const { key, rule } = message.leaseRequest;
    const claim = { key, ruleVersion: rule.version, version: 1, claimedMs: MINUTE, recall: [] };
    world.deliver({ kind: "announcement", node: message.node, announcement: { ...claim, epoch: 2 } });
    world.deliver(world.takeMessage("reply"));
    expect(request.decision).toBeUndefined();
    expect(world.takeMessage("lease-request")).toMatchObject({
      leaseRequest: { seq: 2, epochSeen: 2, want: [1] },
    });
  });

  it("applies a reply after its deadline, unless a newer lease request has been sent", () => {
    const world = new ManualWorld({ rules: [exact(3)], announces: false });
    const request = world.request(0, { cost: 2 });
    const { client } = world.takeMessage("lease-request");
    world.deliver({
      kind: "lease-request",
      node: world.node(0),
      client,
      leaseRequest: client.sender.call?.request as never,
    });
    const late = world.takeMessage("reply");
    world.tick(200);
    expect(getOutcome(request)).toBe("denied (degraded)");
    world.deliver(late);
    // The request has been decided, so the grant is returned. The owner counts as reachable again.
    expect(client.lease.getLeased(world.now)).toBe(0);
    expect(world.takeMessage("lease-request")).toMatchObject({
      leaseRequest: { seq: 2, spent: 0, kept: 0, credit: 0, want: [] },
    });
    world.deliver(late);
    expect(client.lease.getLeased(world.now)).toBe(0);
    expect(client.sender.cause).toBeUndefined();
  });

  it("caches a rejection for BLOCK_TTL from the lease request, however late the reply arrives", () => {
    const world = new ManualWorld({ nodes: 2, rules: [exact(1)], announces: false });
    world.requestAndDeliver(1);
    const waiting = world.request(0);
    world.deliver(world.takeMessage("lease-request"));
    const rejection = world.takeMessage("reply");
    world.tick(300);
    expect(getOutcome(waiting)).toBe("denied (degraded)");
    world.deliver(rejection);
    expect(getOutcome(world.request(0))).toBe("denied (blocked)");
    world.tick(BLOCK_TTL - 301);
    world.deliver(rejection);
    expect(getOutcome(world.request(0))).toBe("denied (blocked)");
    world.tick(1);
    expect(getOutcome(world.request(0))).not.toBe("denied (blocked)");
  });

  it("gains no local allowance when its clock moves backwards", () => {
    const world = new ManualWorld({ rules: [ruleWith({ threshold: 3 })] });
    world.tick(MINUTE);
    world.request(0);
    world.request(0);
    world.node(0).skewMs = 1 - MINUTE;
    const request = world.request(0);
    expect(world.takeMessage("lease-request")).toMatchObject({ leaseRequest: { spent: 2, want: [1] } });
    expect(request.decision).toBeUndefined();
  });

  it("can settle a reservation after its client was evicted and created again", () => {
    const { clients } = new ManualWorld({ sets: 1 }).node(0);
    const slot = clients.table.findOrCreate(0, 5, 6, T0);
    const client = clients.openRecord(slot, "", undefined, T0);
    const reservation = client?.lease.reserve(1, at(1_000));
    clients.table.remove(slot, at(2_000));
    clients.openRecord(clients.table.findOrCreate(0, 5, 6, at(2_000)), "", undefined, at(2_000));
    expect(client?.slot).toBe(-1);
    expect(() => reservation && client?.lease.settle(reservation, 1, at(2_000))).not.toThrow();
  });

  it("never rejects a request that fits the limit while no message is lost", async () => {
    const requests = fc.array(fc.record({ at: fc.nat(3), cost: fc.constantFrom(1, 1, 2) }), {
      maxLength: 30,
    });
    const sizes = fc.integer({ min: 2, max: 12 }).chain((limit) =>
      fc.record({
        limit: fc.constant(limit),
        threshold: fc.integer({ min: 1, max: limit }),
        lease: fc.constantFrom(0, "auto" as const),
      }),
    );
    await fc.assert(
      fc.property(requests, sizes, (sent, size) => {
        const world = new ManualWorld({ nodes: 4, rules: [ruleWith(size)], sets: 1 });
        let count = 0;
        for (const { at: node, cost } of sent) {
          const request = world.requestAndDeliver(node, { cost });
          world.pass(30);
          if (isAdmitted(request)) {
            count += cost;
          } else {
            expect(count + cost).toBeGreaterThan(size.limit);
          }
        }
        expect(count).toBeLessThanOrEqual(size.limit + 3 * (size.threshold - 1));
      }),
      { numRuns: cases(1_000) },
    );
  });

  it("lists each client's state until that state expires", () => {
    const world = new ManualWorld({
      rules: [ruleWith({ limit: 4, threshold: 4, deadline: durationMs(200) })],
    });
    for (let n = 0; n < 5; n += 1) {
      world.request(0);
    }
    world.deliverAll();
    const { clients } = world.node(0);
    const entry = { rule: "login", used: 4, credit: 4, claimed: true, blockedUntil: after(T0, MINUTE) };
    expect([...listClientStates(clients, world.now)].map(([, state]) => state)).toMatchObject([entry]);
    expect([...listClientStates(clients, epochMs(T0 + 3 * MINUTE))]).toEqual([]);
  });
});
