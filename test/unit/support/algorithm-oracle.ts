/** Compares an algorithm's usage entries with a complete log of the client's usage, after each random event. */

import * as fc from "fast-check";
import { expect, it } from "vitest";
import { getAlgorithm, USAGE_ENTRIES_MAX } from "../../../shared/owner/quota/algorithms.ts";
import type { RulePolicy } from "../../../shared/protocol/policy.ts";
import { getCapacity } from "../../../shared/rules/bounds/capacity.ts";
import type { Spending } from "../../../shared/spending.ts";
import { durationMs, type EpochMs, epochMs } from "../../../shared/time.ts";
import { cases } from "../../length.ts";
import { T0 } from "./test-owner.ts";

/** The number of sequences per algorithm. They are short, because errors show within a few steps. */
const SEQUENCES = 20_000;

/**
 * An event for a client. `parts` is a duration in percent of a window: the time that passes, or the age of a
 * late report.
 */
type UsageEvent =
  | { readonly kind: "report" | "request"; readonly cost: number }
  | { readonly kind: "late" | "lease"; readonly cost: number; readonly parts: number }
  | { readonly kind: "return" }
  | { readonly kind: "pass" | "stepBack"; readonly parts: number };

/** Decodes an event from one number, which is much cheaper to generate and shrink than a record. */
function decodeEvent(n: number): UsageEvent {
  const size = Math.floor(n / 16);
  const cost = 1 + (size % 9);
  switch (n % 16) {
    case 0:
    case 1:
      return { kind: "report", cost };
    case 2:
    case 3:
      return { kind: "late", cost, parts: size % 220 };
    case 4:
    case 5:
      return { kind: "lease", cost, parts: size % 100 };
    case 6:
      return { kind: "return" };
    case 7:
    case 8:
      return { kind: "pass", parts: size % 4 };
    case 9:
    case 10:
      return { kind: "pass", parts: size % 90 };
    case 11:
      return { kind: "pass", parts: size % 900 };
    case 12:
      return { kind: "stepBack", parts: size % 90 };
    default:
      return { kind: "request", cost };
  }
}

const eventLists = (maxLength = 12): fc.Arbitrary<readonly UsageEvent[]> =>
  fc
    .array(fc.nat({ max: 16 * 900 - 1 }), { maxLength, size: "max" })
    .map((numbers) => numbers.map(decodeEvent));

export const policies = (
  algorithm: RulePolicy["algorithm"],
  lengths: readonly number[] = [1_000, 1_001, 2_999],
): fc.Arbitrary<RulePolicy> =>
  fc
    .tuple(
      fc.integer({ min: 1, max: 20 }),
      fc.integer({ min: 1, max: 30 }),
      fc.constantFrom(...lengths),
      fc.integer({ min: 0, max: 999 }),
    )
    .map(([limit, burst, length, offset]) => ({
      version: "",
      name: "",
      algorithm,
      limit,
      grid: { lengthMs: durationMs(length), offsetMs: durationMs(offset % length) },
      // The burst is sometimes omitted, and then defaults to the limit.
      ...(algorithm === "token-bucket" && burst <= 20 && { burst }),
    }));

/** The definition of an algorithm: how much of a complete history counts at a given time. */
export type Oracle = (history: readonly Spending[], policy: RulePolicy, then: EpochMs) => number;

/** Defines an algorithm under which each charge counts in full until a certain time. */
export const untilEnd =
  (getEnd: (at: EpochMs, policy: RulePolicy) => number): Oracle =>
  (history, policy, then) =>
    history.reduce((sum, { at, cost }) => (getEnd(at, policy) > then ? sum + cost : sum), 0);

/** `expect` is slower than the rest of the test, so it is called only on a mismatch. */
function expectSame(actual: number, expected: number, what: string): void {
  if (actual !== expected) {
    expect(actual, what).toBe(expected);
  }
}

/** Applies the events to the algorithm and to a log, and compares the two after each event. */
function compare(policy: RulePolicy, events: readonly UsageEvent[], oracle: Oracle): void {
  const { lengthMs } = policy.grid;
  const isBucket = policy.algorithm === "token-bucket";
  const algorithm = getAlgorithm(policy);
  const slots: Spending[] = [];
  const log: Spending[] = [];
  /** The leases that isolates hold. `at` is the expiry of each. */
  let leases: Spending[] = [];
  let now: EpochMs = T0;
  const later = (parts: number): EpochMs => epochMs(now + Math.floor((parts * lengthMs) / 100));
  const spend = (at: EpochMs, cost: number): void => {
    log.push({ at, cost });
    algorithm.add(slots, { at, cost }, policy, now);
  };
  for (const event of events) {
    switch (event.kind) {
      case "pass":
        now = later(event.parts);
        break;
      case "stepBack":
        // Only for token buckets: the other algorithms have already dropped expired usage.
        if (isBucket) {
          now = later(-event.parts);
        }
        break;
      case "report":
        spend(now, event.cost);
        break;
      case "request":
        if (event.cost <= getCapacity(policy) - algorithm.count(slots, leases, policy, now)) {
          spend(now, event.cost);
        }
        break;
      case "late":
        spend(later(-event.parts), event.cost);
        break;
      case "lease":
        leases = [...leases, { at: later(event.parts), cost: event.cost }];
        break;
      case "return":
        leases = leases.slice(1);
    }
    // A lease drains a bucket at once. Otherwise the bucket would refill until the lease is spent.
    const held = isBucket ? leases.map(({ at, cost }) => ({ at: epochMs(Math.min(at, now)), cost })) : leases;
    const all = [...log, ...held];
    expectSame(algorithm.count(slots, [], policy, now), oracle(log, policy, now), "spent");
    expectSame(algorithm.count(slots, leases, policy, now), oracle(all, policy, now), "spent and leased");
    for (const max of [getCapacity(policy) - 1, 0]) {
      const then = algorithm.whenAtMost(max, slots, leases, policy, now);
      expectSame(
        Number(then >= now && oracle(all, policy, then) <= max),
        1,
        "the counter is low enough at that time",
      );
      if (then > now) {
        expectSame(
          Number(oracle(all, policy, epochMs(then - 1)) > max),
          1,
          "the counter is too high 1 ms earlier",
        );
      }
    }
  }
}

/** Defines the tests that compare an algorithm with its definition. */
export function testAgainstOracle(oracle: Oracle, anyPolicy: fc.Arbitrary<RulePolicy>): void {
  it.each([
    [12, cases(SEQUENCES)],
    [USAGE_ENTRIES_MAX, cases(100)],
  ])(
    "matches a complete log after up to %i random charges, leases, returns and late reports",
    async (max, numRuns) => {
      const agrees = fc.property(anyPolicy, eventLists(max), (policy, events) =>
        compare(policy, events, oracle),
      );
      await fc.assert(agrees, { numRuns });
    },
  );
}
