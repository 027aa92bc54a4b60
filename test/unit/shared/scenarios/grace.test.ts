/** Grace: the requests that an isolate allows beyond the threshold before the owner has replied. */
import { describe, expect, it } from "vitest";
import type { ClientStore } from "../../../../shared/isolate/clients/clients.ts";
import { listClientStates } from "../../../../shared/isolate/view.ts";
import { restoreAnnouncement, retainAnnouncement } from "../../../../shared/protocol/announcements.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import type { EpochMs } from "../../../../shared/time.ts";
import { getOutcome, isAdmitted, ManualWorld, type Request, ruleWith } from "../../support/manual-world.ts";
import { MINUTE } from "../../support/test-owner.ts";

const plain = ruleWith({ limit: 20, threshold: 3, lease: 0, grace: 2 });
const leasing: Rule = { ...plain, lease: "auto" };
const sumUsed = (clients: ClientStore, now: EpochMs): number =>
  [...listClientStates(clients, now)].reduce((sum, [, { used }]) => sum + used, 0);
const use = (world: ManualWorld, at: number, count: number): Request[] =>
  Array.from({ length: count }, () => world.requestAndDeliver(at));
/**
 * Uses up the limit at node 0. The owner rejects a request at node 2 and announces that. Node 1 has not seen
 * the client.
 */
function createExhaustedWorld(rule: Rule): ManualWorld {
  const world = new ManualWorld({ nodes: 3, rules: [rule] });
  use(world, 0, rule.limit);
  const denied = world.requestAndDeliver(2, { cost: 5 });
  expect(getOutcome(denied)).toBe("denied (owner)");
  return world;
}

describe("grace", () => {
  it("allows the claiming request and those that follow it locally, and later requests wait for the owner", () => {
    const world = new ManualWorld({ rules: [plain] });
    const requests = Array.from({ length: 6 }, () => world.request(0));
    expect(requests.map(getOutcome)).toEqual(["credit", "credit", "credit", "credit", undefined, undefined]);
    expect(world.network).toMatchObject([
      { kind: "lease-request", leaseRequest: { spent: 3, credit: 4, want: [] } },
      {},
    ]);
    world.deliverAll();
    expect(requests.map(getOutcome)).toEqual(["credit", "credit", "credit", "credit", "owner", "owner"]);
    expect(world.count()).toBe(6);
  });

  it("is not available behind a waiting request, whose lease request has returned the allowance", () => {
    const world = new ManualWorld({ rules: [leasing] });
    world.request(0, { cost: 2 });
    expect([3, 1].map((cost) => getOutcome(world.request(0, { cost })))).toEqual([undefined, undefined]);
    expect(world.takeMessage("lease-request").leaseRequest).toMatchObject({ spent: 2, credit: 2, want: [3] });
  });

  it("applies only to the first lease request under a rule without leases", () => {
    const world = new ManualWorld({ rules: [plain] });
    for (let n = 0; n < 4; n += 1) {
      world.request(0);
    }
    world.deliverAll();
    for (let n = 0; n < 2; n += 1) {
      expect(world.request(0).decision).toBeUndefined();
      world.deliverAll();
    }
  });

  it("that is unused remains available to other isolates", () => {
    for (const rule of [plain, leasing]) {
      const world = new ManualWorld({ nodes: 2, rules: [rule] });
      use(world, 0, 3);
      expect(use(world, 1, 18).map(isAdmitted)).toEqual([...Array(17).fill(true), false]);
    }
  });

  it.each(["fixed-window", "sliding-window"] as const)(
    "returns a quarter of a window after the client is no longer over its limit, under a %s",
    (algorithm) => {
      const getOutcomeAfter = (ms: number): string | undefined => {
        const world = createExhaustedWorld({ ...leasing, algorithm });
        world.pass(MINUTE + ms);
        return getOutcome(world.request(1));
      };
      const pause = MINUTE;
      expect([0, pause - 1, pause].map(getOutcomeAfter)).toEqual([undefined, undefined, "credit"]);
    },
  );

  it("ends at other isolates only once a quarter of the limit is used, so that the limit is exact", () => {
    const world = new ManualWorld({
      nodes: 2,
      rules: [{ ...leasing, limit: 40, algorithm: "sliding-window" }],
    });
    use(world, 1, 1);
    use(world, 0, 40 / 4 - 1);
    world.tick(100);
    expect([...world.node(1).known]).toEqual([]);
    while (world.count() < 30) {
      use(world, 0, 1);
    }
    world.pass(100);
    // The local usage is reported by now and the allowance has ended, so exactly the limit is allowed.
    expect([...world.account().leases.all.values()].map(({ spent }) => spent)).toContain(1);
    use(world, 1, 40);
    expect(world.nodes.reduce((sum, { clients }) => sum + sumUsed(clients, world.now), 0)).toBe(40);
  });

  it("does not end with an announcement that has expired when it arrives", () => {
    const world = new ManualWorld({ nodes: 2, rules: [leasing] });
    use(world, 0, leasing.limit);
    world.request(1, { cost: 5 });
    world.deliver(world.takeMessage("lease-request"));
    const retained = retainAnnouncement(world.takeMessage("announcement").announcement, world.now);
    expect(retained.overLimitUntil).toBe(world.now + MINUTE);
    const other = new ManualWorld({ rules: [leasing] });
    other.tick(2 * MINUTE);
    const announcement = restoreAnnouncement(retained, other.now);
    other.deliver({ kind: "announcement", node: other.node(0), announcement });
    expect(getOutcome(other.request(0))).toBe("credit");
  });

  it("ends with the announcement that the client is over its limit", () => {
    expect(getOutcome(createExhaustedWorld(leasing).request(1))).toBe("denied (blocked)");
  });

  it("does not exist under an exact rule", () => {
    const world = new ManualWorld({ rules: [ruleWith({ limit: 9, threshold: 1, grace: 0 })] });
    expect(world.request(0).decision).toBeUndefined();
  });
});
