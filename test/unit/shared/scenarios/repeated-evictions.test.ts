/** A deployment evicts isolates without warning. The client's remaining quota must stay usable. */
import { describe, expect, it } from "vitest";
import { getMaxLeased } from "../../../../shared/rules/bounds/lease-limits.ts";
import { durationMs } from "../../../../shared/time.ts";
import { getPeakInAnyInterval } from "../../../../simulation/clients/bound.ts";
import { Client } from "../../../../simulation/clients/client.ts";
import { runRepeatedEvictions } from "../../../../simulation/clients/repeated-evictions.ts";
import { WITH_LEASES } from "../../../../simulation/clients/rule-cases.ts";
import { openSimulatedWorld } from "../../../../simulation/clients/simulated-world.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { cases } from "../../../length.ts";

const HOUR = 3_600_000;
const seeds = [1, 2, 3].slice(0, cases(3));

describe.each([10, 20, 100, 1_000])("with a limit of %i per hour", (limit) => {
  it.each([1, 3, 6])(
    "%i evictions right after a request lose at most the maximum lease, and cause no overshoot",
    (evictions) => {
      const max = getMaxLeased(limit, durationMs(HOUR));
      for (const seed of seeds) {
        const { lost, overshoot } = runRepeatedEvictions(openSimulatedWorld, {
          limit,
          windowMs: HOUR,
          evictions,
          afterMs: 0,
          seed,
        });
        expect(lost).toBeLessThanOrEqual(max);
        expect(overshoot).toBe(0);
      }
    },
  );

  it("three evictions, each a second after a request, lose no quota", () => {
    for (const seed of seeds) {
      expect(
        runRepeatedEvictions(openSimulatedWorld, {
          limit,
          windowMs: HOUR,
          evictions: 3,
          afterMs: 1_000,
          seed,
        }),
      ).toEqual({
        lost: 0,
        overshoot: 0,
      });
    }
  });
});

describe.each(["sliding-window", "fixed-window"])("under a %s", (algorithm) => {
  const configured = [{ ...WITH_LEASES, algorithm, align: "clock", window: "1h", limit: 100, threshold: 1 }];
  const createClient = (isolates: readonly string[], seed: number): Client =>
    new Client(openSimulatedWorld({ rules: configured, isolates, seed }), readRules(configured));

  // A lease lasts up to a sixteenth of the window, and then counts for one window.
  it("the whole limit is available 1.07 windows after an eviction", () => {
    const client = createClient(["LHR", "CDG"], 1);
    const { world } = client;
    for (let n = 0; n < 30; n += 1) {
      client.sendAndWait(0);
    }
    world.evict(0);
    world.runUntil(world.now + 1.07 * HOUR);
    const before = client.admitted.length;
    for (let n = 0; n < 101; n += 1) {
      client.sendAndWait(n % 2);
    }
    expect(client.admitted.length - before).toBe(100);
  });

  it("evictions cause no overshoot, even if the owner is far away", () => {
    for (const seed of seeds) {
      const client = createClient(["TYO", "LHR", "CHI"], seed);
      const { world } = client;
      client.sendAndWait(0);
      for (const afterMs of [0, 20, 200, 700]) {
        for (const at of [1, 2]) {
          for (let n = 0; n < 4; n += 1) {
            client.send(at);
          }
          world.runUntil(world.now + afterMs);
          world.evict(at);
        }
      }
      for (let n = 0; n < 150; n += 1) {
        client.sendAndWait(n % 3);
      }
      const max = algorithm === "fixed-window" ? 200 : 100;
      expect(getPeakInAnyInterval(HOUR, client.admitted)).toBeLessThanOrEqual(max);
      expect(client.denied).toBeGreaterThan(0);
    }
  });
});
