/** Each release decodes the rows that another release has written. */
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Account } from "../../../../shared/owner/account.ts";
import { SOURCES_HARD_MAX } from "../../../../shared/owner/leases/leases.ts";
import { getAlgorithm } from "../../../../shared/owner/quota/algorithms.ts";
import { decodeRow } from "../../../../shared/owner/row.ts";
import { decodeEnvelope, encode } from "../../../../shared/protocol/codec.ts";
import { REVOKE_TIMEOUT } from "../../../../shared/protocol/messages.ts";
import { type EpochMs, epochMs } from "../../../../shared/time.ts";
import { cases } from "../../../length.ts";
import { NOW, POLICY } from "../../support/lease-request-fixtures.ts";
import { type Code, Fleet, type Release } from "../../support/mixed-fleet.ts";
import { COMPATIBLE, type Older, older, released } from "../../support/released-code.ts";
import { schema1 } from "../protocol/legacy/schema-1-fixtures.ts";

const RUNS = { numRuns: cases(100) };
const WINDOW = 60_000;
const plus = (time: EpochMs, ms: number): EpochMs => epochMs(time + ms);
const ALGORITHMS = ["sliding-window", "fixed-window", "token-bucket"] as const;

const olderRow = (fields: object): Uint8Array =>
  encode(
    {
      key: "00112233445566778899aabbccddeeff",
      policy: POLICY,
      claimedBy: "LHR",
      epoch: 4,
      meter: { window: 28_333_333, current: 0, previous: 0 },
      base: 0,
      sources: [],
      penaltyUntil: 0,
      ...fields,
    },
    2,
    NOW,
  );

const steps = (maxCost: number) =>
  fc.array(
    fc.record({
      at: fc.nat(1),
      cost: fc.integer({ min: 1, max: maxCost }),
      ms: fc.oneof(fc.nat(3_000), fc.nat(40_000)),
    }),
    { minLength: 1, maxLength: 20 },
  );
type Steps = readonly { readonly at: number; readonly cost: number; readonly ms: number }[];

describe.skipIf(released === undefined).each(COMPATIBLE)(
  "a row shared with release %s",
  (_commit, released) => {
    /** Returns a fleet that has handled the given requests. */
    function createFleet(algorithm: string, owner: Release, steps: Steps): Fleet {
      const rule = { limit: 5, window: "60s", threshold: 1, lease: 0, grace: 0, algorithm };
      const fleet = new Fleet({ released, rule, isolates: ["previous", "current"], owner });
      for (const { at, ms } of steps) {
        fleet.pass(ms);
        fleet.request(at);
      }
      return fleet;
    }

    /** Returns the counter that the owner of each release reads from the stored row. */
    function getCounts(fleet: Fleet): readonly [previous: number, current: number] {
      fleet.deploy("previous");
      const before = fleet.count;
      fleet.deploy("current");
      return [before, fleet.count];
    }

    describe.each(["previous", "current"] as const)("that the %s code wrote", (owner) => {
      it.each(ALGORITHMS)("gives both releases the same counter, now and later: %s", (algorithm) => {
        fc.assert(
          fc.property(steps(1), fc.nat(3 * WINDOW), (steps, wait) => {
            const fleet = createFleet(algorithm, owner, steps);
            for (const ms of [0, wait]) {
              fleet.now = plus(fleet.now, ms);
              const [before, current] = getCounts(fleet);
              if (current === before) {
                continue;
              }
              // An earlier release dates an unreported grant to its expiry, so it counts the grant for 600 ms longer.
              const { now } = fleet;
              fleet.now = plus(now, -600);
              expect(before).toSatisfy((count) => count > current && count <= fleet.count);
              fleet.now = now;
            }
          }),
          RUNS,
        );
      });
    });

    it("gets the next epoch, whichever release writes it", () => {
      const fleet = createFleet("sliding-window", "current", [{ at: 0, cost: 1, ms: 0 }]);
      const epochs: number[] = [];
      for (const release of ["previous", "current", "previous"] as const) {
        fleet.deploy(release);
        fleet.request(1);
        const [row] = fleet.rows.values();
        epochs.push((decodeEnvelope(row)?.value as { epoch: number } | undefined)?.epoch ?? 0);
      }
      expect(epochs).toEqual([2, 3, 4]);
    });
  },
);

describe.skipIf(older === undefined)("a row that a schema 2 owner wrote", () => {
  const { Accounts } = older as Older;
  const key = "00112233445566778899aabbccddeeff";

  it.each(ALGORITHMS)("has the same counter as in that release, now and later: %s", (algorithm) => {
    const { lease: _, ...policy } = { ...POLICY, algorithm };
    fc.assert(
      fc.property(steps(2), fc.nat(3 * WINDOW), (steps, wait) => {
        const owner = new Accounts();
        let now = NOW;
        let stored: Uint8Array | undefined;
        const granted = new Map<string, number>();
        for (const { at, cost, ms } of steps) {
          now = plus(now, ms);
          const window = Math.floor(now / WINDOW);
          const [here, before] = [`${at}.${window}`, `${at}.${window - 1}`].map(
            (name) => granted.get(name) ?? 0,
          );
          const request = {
            source: `${at}.1`,
            pop: "LHR",
            rule: policy,
            key,
            window,
            seq: now,
            epochSeen: 0,
            spent: here,
            counted: here,
            previousSpent: before,
            want: [cost],
          };
          const { rows, answers } = owner.take([request], now);
          const [reply] = answers as readonly { readonly granted?: number }[];
          granted.set(`${at}.${window}`, reply?.granted ?? 0);
          [stored = stored] = rows.values();
        }
        if (stored === undefined) {
          throw new Error("no row was stored");
        }
        now = plus(now, wait);
        const again = new Accounts();
        again.load(`${policy.version}.${key}`, stored);
        const { reply } = again.command({ rule: policy, key, action: { kind: "peek" } }, now);
        expect(readCount(stored, now)).toBe(reply.result.count);
      }),
      RUNS,
    );
  });
});

describe.skipIf(released === undefined || older === undefined)(
  "a row of the oldest compatible release",
  () => {
    it("counts grants to schema 2 isolates as spent, without revoking them", () => {
      const rule = { limit: 5, window: "60s", threshold: 1, lease: 0, grace: 0 };
      const fleet = new Fleet({ released: released as Code, rule, isolates: ["current"], owner: "previous" });
      expect(fleet.request(0).admitted).toBe(true);
      const [row] = fleet.rows.values();
      const { policy, key } = decodeRow(row) as Account;
      const window = Math.floor(fleet.now / WINDOW);
      const none = { pop: "LHR", seq: 1, epochSeen: 0, spent: 0, counted: 0, previousSpent: 0 };
      fleet.receiveFrame(
        (older as Older).encode([{ ...none, source: "f.1", rule: policy, key, window, want: [1, 1, 1] }]),
      );
      fleet.pass(1_000);
      fleet.deploy("current");
      const { now } = fleet;
      expect([fleet.count, fleet.countAllowed(0, 2)]).toEqual([4, 1]);
      // No request waited for these grants, and they expire with their window.
      expect(fleet.now - now).toBeLessThan(REVOKE_TIMEOUT);
      fleet.pass(WINDOW - 1_000);
      expect(fleet.countAllowed(0, 5)).toBe(4);
    });
  },
);

const readCount = (row: Uint8Array, now: EpochMs): number => {
  const account = decodeRow(row);
  if (account === undefined) {
    throw new Error("the row cannot be decoded");
  }
  return getAlgorithm(account.policy).count(
    account.slots,
    account.leases.getAssumedUsage(now),
    account.policy,
    now,
  );
};

describe("a row of an older release", () => {
  it("in schema 1 is decoded with its epoch, claim and counter", () => {
    const next = epochMs(1_800_000_000_007);
    expect(decodeRow(schema1.row)).toMatchObject({ epoch: 2, claimedBy: "LHR", bannedUntil: 0 });
    // The counter is 4 in this window, plus half of the 1 from the previous window, rounded up.
    expect([readCount(schema1.row, plus(next, -WINDOW / 2)), readCount(schema1.row, plus(next, -1))]).toEqual(
      [5, 5],
    );
    expect(readCount(schema1.row, plus(next, WINDOW / 2))).toBe(2);
  });

  it("is decoded with its token bucket's level, its ban and its override", () => {
    const override = { limit: 9, until: plus(NOW, 60_000) };
    const bannedUntil = plus(NOW, 30_000);
    const policy = { ...POLICY, algorithm: "token-bucket", burst: 5 };
    const meter = { window: 28_333_333, current: 3, previous: 0, fill: 150_000, fillAt: NOW };
    const row = olderRow({ policy, meter, penaltyUntil: bannedUntil, override });
    expect(decodeRow(row)).toMatchObject({
      epoch: 5,
      bannedUntil,
      override,
      slots: [{ at: NOW, cost: 150_000 }],
    });
  });

  it("with the maximum number of isolates is decoded with an empty lease table", () => {
    const sources = Array.from({ length: SOURCES_HARD_MAX }, (_, at) => [
      `${at}.1`,
      1,
      28_333_333,
      1,
      1,
      NOW,
    ]);
    expect(decodeRow(olderRow({ sources }))?.leases.all.size).toBe(0);
  });

  it("with a large counter is decoded into fewer than 100 usage entries", () => {
    const policy = { ...POLICY, limit: 1_000_000 };
    const meter = { window: 28_333_333, current: 900_001, previous: 5 };
    const row = olderRow({ policy, meter });
    expect(decodeRow(row)?.slots.length).toBeLessThan(100);
    // A third of the window has passed, so one of the previous window's five has expired.
    expect(readCount(row, NOW)).toBe(900_005);
  });
});
