/** An active client stays claimed across window boundaries. An idle client's claim expires. */
import { describe, expect, it } from "vitest";
import { getAccountExpiry } from "../../../../shared/owner/leases/lease-requests.ts";
import type { Announcement } from "../../../../shared/protocol/messages.ts";
import { getWindowBound } from "../../../../shared/rules/bounds/bound.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { durationMs } from "../../../../shared/time.ts";
import { getOutcome, isAdmitted, ManualWorld, type Request, ruleWith } from "../../support/manual-world.ts";
import { MINUTE, T0 } from "../../support/test-owner.ts";

const NODES = 4;
const WINDOWS = 20;
const LIMIT = 10;
const THRESHOLD = 4;

interface Sent {
  readonly request: Request;
  readonly at: number;
}

/** Sends requests at three times the limit, evenly over all isolates and windows. Every message is delivered. */
function attack(world: ManualWorld, windows: number, perWindow = 3 * LIMIT): Sent[] {
  const sent: Sent[] = [];
  for (let number = 0; number < windows * perWindow; number += 1) {
    sent.push({ request: world.request(number % NODES), at: world.now });
    world.deliverAll();
    world.pass(MINUTE / perWindow);
  }
  return sent;
}

function admittedByWindow(sent: readonly Sent[]): number[] {
  const counts: number[] = [];
  for (const { request, at } of sent) {
    const window = Math.floor((at - T0) / MINUTE);
    if (isAdmitted(request)) {
      counts[window] = (counts[window] ?? 0) + 1;
    }
  }
  return counts;
}

/** Returns the most requests allowed in any interval of one window. */
function getMaxPerWindow(sent: readonly Sent[]): number {
  const times = sent.filter(({ request }) => isAdmitted(request)).map(({ at }) => at);
  return Math.max(...times.map((from) => times.filter((at) => at >= from && at < from + MINUTE).length));
}

const isLocal = ({ request }: Sent): boolean => getOutcome(request) === "credit";
const isLater = ({ at }: Sent): boolean => at >= T0 + MINUTE;

describe("a client at three times its limit for 20 windows, at four isolates", () => {
  it("gets exactly the limit in every fixed window after the first, without a new local allowance", () => {
    const sent = attack(new ManualWorld({ nodes: NODES }), WINDOWS);
    const [first, ...rest] = admittedByWindow(sent);
    expect(first).toBeLessThanOrEqual(getWindowBound({ limit: LIMIT, threshold: THRESHOLD, sources: NODES }));
    expect(rest).toEqual(Array(WINDOWS - 1).fill(LIMIT));
    expect(sent.filter(isLater).some(isLocal)).toBe(false);
  });

  it("gets no new local allowance under a sliding window by sending bursts at the start of each window", () => {
    const world = new ManualWorld({ nodes: NODES, rules: [ruleWith({ algorithm: "sliding-window" })] });
    const sent: Sent[] = [];
    for (let window = 0; window < WINDOWS; window += 1) {
      for (let number = 0; number < 3 * LIMIT; number += 1) {
        sent.push({ request: world.request(number % NODES), at: world.now });
        world.deliverAll();
      }
      world.pass(MINUTE);
    }
    expect(sent.filter(isLater).some(isLocal)).toBe(false);
    expect(admittedByWindow(sent).slice(1)).toEqual(Array(WINDOWS - 1).fill(LIMIT));
  });

  it("gets no new local allowance if its owner restarts in every window", () => {
    const world = new ManualWorld({ nodes: NODES });
    const sent: Sent[] = [];
    for (let window = 0; window < WINDOWS; window += 1) {
      sent.push(...attack(world, 1));
      world.kill();
    }
    expect(admittedByWindow(sent).slice(1)).toEqual(Array(WINDOWS - 1).fill(LIMIT));
  });

  it.each(["auto", 0] as const)(
    "stays within the published bound in every interval of a sliding window (lease: %s)",
    (lease) => {
      const rule = ruleWith({ algorithm: "sliding-window", lease });
      const sent = attack(new ManualWorld({ nodes: NODES, rules: [rule] }), WINDOWS);
      expect(getMaxPerWindow(sent)).toBeLessThanOrEqual(
        getWindowBound({ limit: LIMIT, threshold: THRESHOLD, sources: NODES }),
      );
      // No isolate uses its local allowance while the attack continues.
      expect(getMaxPerWindow(sent.filter(isLater))).toBe(LIMIT);
    },
  );
});

describe("a claim", () => {
  /** Exceeds the limit in one window, and then skips the given number of idle windows. */
  function createIdleWorld(idleWindows: number, rule: Partial<Rule> = {}): ManualWorld {
    const world = new ManualWorld({ nodes: NODES, rules: [ruleWith(rule)] });
    for (let number = 0; number < 3 * LIMIT; number += 1) {
      world.requestAndDeliver(number % NODES);
    }
    world.pass((idleWindows + 1) * MINUTE);
    return world;
  }
  const requestAt = (world: ManualWorld, node: number): string | undefined =>
    getOutcome(world.requestAndDeliver(node));
  const collectAnnouncements = (world: ManualWorld, requests: number): Announcement[] => {
    const announcements: Announcement[] = [];
    for (let number = 1; number <= requests; number += 1) {
      world.request(0);
      for (let next = world.network.shift(); next !== undefined; next = world.network.shift()) {
        if (next.kind === "announcement") {
          announcements.push(next.announcement);
        }
        world.deliver(next);
      }
    }
    return announcements;
  };

  it("is announced for the current and the next window as soon as the threshold is reached", () => {
    const world = new ManualWorld();
    expect(collectAnnouncements(world, THRESHOLD - 1)).toEqual([]);
    expect(collectAnnouncements(world, 2)).toMatchObject([{ claimedMs: 2 * MINUTE }]);
  });

  it("applies at isolates that received it but have never seen the client", () => {
    const world = new ManualWorld({ nodes: NODES });
    collectAnnouncements(world, THRESHOLD);
    world.pass(MINUTE);
    expect([1, 2, 3].map((node) => requestAt(world, node))).toEqual(["owner", "owner", "owner"]);
  });

  it("lasts through the window after an active one, and expires after an idle window", () => {
    expect(requestAt(createIdleWorld(0), 1)).toBe("owner");
    expect(requestAt(createIdleWorld(1), 1)).toBe("credit");
    expect(requestAt(createIdleWorld(2), 1)).toBe("credit");
  });

  it("adds no round trip for a client that continues below the threshold, under a rule with leases", () => {
    const world = createIdleWorld(0, { lease: "auto" });
    world.pass(MINUTE / 2);
    const outcomes = Array.from({ length: 10 }, (_, window) => {
      world.pass(MINUTE);
      return requestAt(world, window % NODES);
    });
    expect(outcomes).toEqual(outcomes.map(() => "credit"));
  });

  it("is not made below the threshold, and is announced under an exact rule only with a rejection", () => {
    const world = new ManualWorld({ nodes: NODES });
    for (let number = 1; number < THRESHOLD; number += 1) {
      world.request(0);
    }
    expect(world.owners.size).toBe(0);
    const exact = new ManualWorld({ nodes: 2, rules: [ruleWith({ threshold: 1, limit: 1 })] });
    expect(collectAnnouncements(exact, 1)).toMatchObject([]);
    expect(collectAnnouncements(exact, 1)).toMatchObject([
      { claimedMs: 2 * MINUTE },
      { claimedMs: 2 * MINUTE },
    ]);
  });

  it("is announced again if the owner restarted and the first announcement was lost", () => {
    const world = new ManualWorld({ nodes: NODES });
    for (let number = 0; number < THRESHOLD; number += 1) {
      world.request(0);
    }
    world.deliver(world.takeMessage("lease-request"));
    world.deliver(world.takeMessage("reply"));
    world.network = [];
    world.kill();
    expect(requestAt(world, 0)).toBe("owner");
    world.pass(MINUTE);
    expect([0, 1, 2, 3].map((node) => requestAt(world, node))).toEqual(["owner", "owner", "owner", "owner"]);
  });
});

describe("the row", () => {
  it.each([
    ["a claimed client", ruleWith()],
    ["a banned client", ruleWith({ blockFor: durationMs(5.5 * MINUTE) })],
    ["a client with a lease", ruleWith({ lease: "auto", threshold: 1 })],
  ])(
    "of %s is kept until all isolates have forgotten its epoch, so that they accept the next claim",
    (_title, rule) => {
      const world = new ManualWorld({ nodes: 3, rules: [rule] });
      /** Node 2 receives no announcements, so the client is new to it. */
      const settleWithout2 = (): void => {
        while (world.network.length > 0) {
          world.network = world.network.filter(
            ({ kind, node }) => kind !== "announcement" || node.index !== 2,
          );
          const message = world.network.shift();
          if (message !== undefined) {
            world.deliver(message);
          }
        }
      };
      for (let number = 0; number < 3 * LIMIT; number += 1) {
        // A restart raises the epoch above that of a new account.
        if (number === LIMIT) {
          world.kill();
        }
        world.request(number % 2);
        settleWithout2();
      }
      world.tick(100);
      settleWithout2();
      expect(world.account().epoch).toBe(2);
      for (;;) {
        const left = getAccountExpiry(world.account(), world.now) - world.now;
        if (left <= 0) {
          break;
        }
        world.tick(left);
        settleWithout2();
      }
      expect(world.sweep()).toBe(true);
      for (let number = 0; number < THRESHOLD; number += 1) {
        world.requestAndDeliver(2);
      }
      const request = world.requestAndDeliver(1);
      expect([world.account().epoch, world.stale]).toEqual([1, 0]);
      expect(isAdmitted(request)).toBe(true);
      expect([...world.node(1).known].at(-1)?.lease.blocks.epoch).toBe(1);
    },
  );
});
