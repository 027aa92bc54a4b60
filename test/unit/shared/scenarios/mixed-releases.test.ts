/** Isolates and owners of the current code and of version 0.12.0 run side by side, and share counters and bans. */
import { describe, expect, it } from "vitest";
import { ACTIVE_TIMEOUT } from "../../../../shared/isolate/timeouts.ts";
import { type EpochMs, epochMs } from "../../../../shared/time.ts";
import { PREVIOUS } from "../../../previous-release.ts";
import { Fleet, type FleetOptions, type Release } from "../../support/mixed-fleet.ts";

/** A rule without a local allowance or leases, so that every number is exact. */
const SLIDING = { limit: 5, window: "60s", threshold: 1, lease: 0, grace: 0, algorithm: "sliding-window" };
const BOTH: readonly Release[] = ["previous", "current"];
const CHANGES = [
  ["an upgrade", "previous", "current"],
  ["a rollback", "current", "previous"],
] as const;
const plus = (time: EpochMs, ms: number): EpochMs => epochMs(time + ms);

const createFleet = (options: Partial<FleetOptions>): Fleet =>
  new Fleet({ rule: SLIDING, isolates: ["previous", "current"], owner: "current", ...options });

describe.skipIf(PREVIOUS === undefined)("isolates of the current code and of version 0.12.0", () => {
  it.each(BOTH)("share one limit at an owner with the %s code", (owner) => {
    const fleet = createFleet({ owner });
    const admitted = [0, 1, 0, 1].map((at) => fleet.countAllowed(at, 2));
    expect(admitted).toEqual([2, 2, 1, 0]);
  });

  it.each(BOTH)(
    "reject a client locally after one of them got a rejection from an owner with the %s code",
    (owner) => {
      const isolates = ["previous", "current", "previous", "current"] as const;
      for (const denied of [0, 1]) {
        const fleet = createFleet({ owner, isolates });
        // Each isolate has seen the client, and so applies its announcements.
        expect(isolates.map((_, at) => fleet.countAllowed(at, 1))).toEqual([1, 1, 1, 1]);
        expect(fleet.countAllowed(2, 1)).toBe(1);
        expect(fleet.request(denied).admitted).toBe(false);
        const { calls } = fleet;
        for (const at of isolates.keys()) {
          expect(fleet.request(at)).toMatchObject({ admitted: false, how: "blocked" });
        }
        expect(fleet.calls).toBe(calls);
      }
    },
  );

  it.each(BOTH)(
    "apply the ban and unblock of an unclaimed client from an owner with the %s code",
    (owner) => {
      const rule = { ...SLIDING, threshold: 4 };
      const fleet = createFleet({ owner, rule, isolates: ["previous", "current"] });
      expect([fleet.countAllowed(0, 1), fleet.countAllowed(1, 1)]).toEqual([1, 1]);
      fleet.command({ kind: "block", until: plus(fleet.now, 3_600_000) });
      expect([fleet.countAllowed(0, 1), fleet.countAllowed(1, 1)]).toEqual([0, 0]);
      fleet.command({ kind: "unblock" });
      expect([fleet.countAllowed(0, 1), fleet.countAllowed(1, 1)]).toEqual([1, 1]);
    },
  );

  it("have a grant from the end of a window counted once by an owner with the previous code", () => {
    const fleet = createFleet({
      owner: "previous",
      isolates: ["current", "previous"],
      now: epochMs(1_700_000_099_900),
    });
    expect(fleet.countAllowed(0, 1)).toBe(1);
    fleet.pass(200);
    expect([fleet.countAllowed(0, 1), fleet.count]).toEqual([1, 2]);
    expect([fleet.countAllowed(1, 5), fleet.count]).toEqual([3, 5]);
  });

  it("get an exact retry time from an owner with the current code", () => {
    const fleet = createFleet({});
    const first = fleet.now;
    fleet.request(0);
    fleet.pass(10_000);
    fleet.countAllowed(1, 4);
    expect(fleet.request(0)).toMatchObject({ admitted: false, retryAt: plus(first, 60_000) });
    fleet.pass(50_000);
    expect(fleet.countAllowed(0, 2)).toBe(1);
  });

  it.each(BOTH)("return their leases for each other to an owner with the %s code", (owner) => {
    const rule = { ...SLIDING, limit: 100, lease: "auto" };
    for (const [first, other] of [
      [0, 1],
      [1, 0],
    ] as const) {
      const fleet = createFleet({ rule, owner });
      // Steady traffic earns this isolate a lease.
      for (let request = 0; request < 10; request += 1) {
        fleet.pass(100);
        expect(fleet.countAllowed(first, 1)).toBe(1);
      }
      const reply = fleet.command({ kind: "peek" });
      expect("result" in reply && reply.result.lent).toBeGreaterThan(5);
      expect(fleet.countAllowed(other, 100)).toBe(90);
    }
  });
});

describe.skipIf(PREVIOUS === undefined)(
  "an owner that switches between the current code and version 0.12.0",
  () => {
    it.each(CHANGES)("%s keeps the counter, and counts each request once", (_title, from, to) => {
      const fleet = createFleet({ owner: from });
      expect([fleet.countAllowed(0, 2), fleet.countAllowed(1, 1)]).toEqual([2, 1]);
      // By then, the isolates have reported their last requests.
      fleet.pass(ACTIVE_TIMEOUT);
      fleet.deploy(to);
      expect(fleet.count).toBe(3);
      expect([fleet.countAllowed(0, 1), fleet.countAllowed(1, 3)]).toEqual([1, 1]);
      fleet.deploy(from);
      expect([fleet.count, fleet.countAllowed(0, 1), fleet.countAllowed(1, 1)]).toEqual([5, 0, 0]);
    });

    it.each(CHANGES)("%s keeps a token bucket's level", (_title, from, to) => {
      const fleet = createFleet({ owner: from, rule: { ...SLIDING, algorithm: "token-bucket", burst: 10 } });
      expect([fleet.countAllowed(0, 6), fleet.countAllowed(1, 6)]).toEqual([6, 4]);
      fleet.pass(18_000);
      fleet.deploy(to);
      // One unit every twelve seconds.
      expect(fleet.countAllowed(1, 3)).toBe(1);
      fleet.pass(6_000);
      expect(fleet.countAllowed(0, 3)).toBe(1);
    });

    it.each(CHANGES)("%s keeps the end time of an automatic ban", (_title, from, to) => {
      const fleet = createFleet({ owner: from, rule: { ...SLIDING, block_for: "10m" } });
      fleet.countAllowed(0, 5);
      const until = plus(fleet.now, 600_000);
      expect(fleet.request(1)).toMatchObject({ admitted: false, retryAt: until });
      fleet.pass(300_000);
      fleet.deploy(to);
      for (const at of [0, 1]) {
        expect(fleet.request(at)).toMatchObject({ admitted: false, retryAt: until });
      }
      fleet.pass(300_001);
      expect(fleet.countAllowed(1, 5)).toBe(5);
    });

    it.each(CHANGES)(
      "%s keeps an override and a manual ban, which can still be lifted",
      (_title, from, to) => {
        const fleet = createFleet({ owner: from });
        const until = plus(fleet.now, 3_600_000);
        fleet.command({ kind: "override", limit: 7, until });
        expect(fleet.countAllowed(0, 6)).toBe(6);
        fleet.command({ kind: "block", until });
        fleet.deploy(to);
        expect(fleet.command({ kind: "peek" })).toMatchObject({
          result: { limit: 7, count: 6, blockedUntil: until, override: { limit: 7, until } },
        });
        for (const at of [0, 1]) {
          expect(fleet.request(at)).toMatchObject({ admitted: false, retryAt: until });
        }
        fleet.command({ kind: "unblock" });
        expect([fleet.countAllowed(0, 1), fleet.countAllowed(1, 1)]).toEqual([1, 1]);
      },
    );

    it.each(CHANGES)("%s does not restore usage from before a reset", (_title, from, to) => {
      const fleet = createFleet({ owner: from });
      expect([fleet.countAllowed(0, 3), fleet.countAllowed(1, 2)]).toEqual([3, 2]);
      // By then, the isolates have reported their last requests.
      fleet.pass(ACTIVE_TIMEOUT);
      fleet.command({ kind: "reset" });
      // Usage in the same millisecond as the reset would be forgiven.
      fleet.pass(1);
      fleet.deploy(to);
      expect([fleet.countAllowed(1, 2), fleet.countAllowed(0, 4)]).toEqual([2, 3]);
    });
  },
);

describe.skipIf(PREVIOUS === undefined)("a calendar quota in a fleet with version 0.12.0", () => {
  const MONTHLY = { limit: 5, window: "month", threshold: 1, lease: 0, grace: 0 };
  const END = epochMs(Date.parse("2027-03-01T00:00Z"));

  it("is enforced by an owner with the previous code", () => {
    const fleet = createFleet({
      rule: MONTHLY,
      isolates: ["current", "current"],
      owner: "previous",
      now: plus(END, -60_000),
    });
    expect([fleet.countAllowed(0, 3), fleet.countAllowed(1, 3)]).toEqual([3, 2]);
    expect(fleet.request(0)).toMatchObject({ admitted: false, retryAt: END });
    fleet.pass(59_000);
    expect(fleet.countAllowed(1, 1)).toBe(0);
    fleet.pass(1_000);
    expect([fleet.countAllowed(0, 3), fleet.countAllowed(1, 3)]).toEqual([3, 2]);
  });

  it.each(CHANGES)("keeps its counter and its reset time after %s", (_, first, then) => {
    const fleet = createFleet({
      rule: MONTHLY,
      isolates: ["current", "current"],
      owner: first,
      now: plus(END, -60_000),
    });
    expect(fleet.countAllowed(0, 3)).toBe(3);
    fleet.deploy(then);
    expect(fleet.countAllowed(1, 3)).toBe(2);
    fleet.pass(60_000);
    expect(fleet.countAllowed(1, 6)).toBe(5);
  });
});
