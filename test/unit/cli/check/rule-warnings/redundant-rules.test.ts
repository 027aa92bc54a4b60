/** `isMadeRedundantBy` decides whether another rule always rejects first. Its answers are compared with the owners' algorithms. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { isMadeRedundantBy } from "../../../../../cli/check/rule-warnings/redundant-rules.ts";
import { getAlgorithm } from "../../../../../shared/owner/quota/algorithms.ts";
import { getCapacity } from "../../../../../shared/rules/bounds/capacity.ts";
import { buildPolicy } from "../../../../../shared/rules/policy.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../../../shared/rules/window-alignment.ts";
import type { Spending } from "../../../../../shared/spending.ts";
import { epochMs, NEVER, windowAt, windowEnd } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { parseTestRule } from "../../../shared/rules/rule-fixtures.ts";

const START = 1_000_000_000_000;

const parseExactRule = (fields: object): Rule =>
  parseTestRule({ match: { path: "/**" }, threshold: 1, ...fields });

const isRedundant = (rule: Record<string, unknown>, other: Record<string, unknown>): boolean =>
  isMadeRedundantBy(parseExactRule(rule), parseExactRule(other));

describe("a rule", () => {
  const CLOCK = { align: "clock" };
  const FIXED = { algorithm: "fixed-window" };
  const BUCKET = { algorithm: "token-bucket" };

  test("that never refills is redundant only beside another such rule", () => {
    const total = { limit: 10_000, window: "forever" };
    expect(isRedundant(total, { limit: 10, window: "month" })).toBe(false);
    expect(isRedundant(total, { limit: 10, window: "forever" })).toBe(true);
  });

  test.each([
    ["fixed windows, which need twice the limit", { ...FIXED, limit: 40 }, FIXED, 40],
    ["clock-aligned fixed windows", { ...FIXED, ...CLOCK }, { ...FIXED, ...CLOCK }, 20],
    [
      "a clock-aligned window inside the other rule's window",
      { ...FIXED, ...CLOCK, window: "10s" },
      { ...FIXED, ...CLOCK },
      20,
    ],
    ["a longer window", { ...FIXED, window: "10m" }, FIXED, 220],
    ["a longer clock-aligned window", { ...FIXED, ...CLOCK, window: "10m" }, { ...FIXED, ...CLOCK }, 200],
    [
      "a window that is not a multiple of the other rule's",
      { ...FIXED, ...CLOCK, window: "90s" },
      { ...FIXED, ...CLOCK },
      60,
    ],
    ["sliding windows", {}, {}, 20],
    ["clock-aligned sliding windows", CLOCK, CLOCK, 20],
    ["a short sliding window", { window: "30s" }, {}, 20],
    ["a longer sliding window", { window: "90s" }, {}, 40],
    ["a sliding window against a fixed one", {}, FIXED, 40],
    ["a clock-aligned sliding window against a fixed one", CLOCK, { ...FIXED, ...CLOCK }, 40],
    ["a fixed window against a sliding one", FIXED, {}, 20],
    ["token buckets", { ...BUCKET, burst: 20 }, BUCKET, 20],
    ["a fixed window against a token bucket", FIXED, { ...BUCKET, burst: 30 }, 50],
    ["a sliding window against a token bucket", {}, { ...BUCKET, burst: 30 }, 50],
  ])("is redundant from exactly the expected limit for %s", (_, rule, other, lowestLimit) => {
    expect(isRedundant({ ...rule, limit: lowestLimit }, other)).toBe(true);
    expect(isRedundant({ ...rule, limit: lowestLimit - 1 }, other)).toBe(false);
  });

  test.each([
    ["another key", { key: ["country"] }, {}],
    ["another IPv4 prefix", { ipv4_prefix: 24 }, {}],
    ["another IPv6 prefix", { ipv6_prefix: 56 }, {}],
    ["another path", { match: { path: "/a" } }, { match: { path: "/b" } }],
    ["a wider path", {}, { match: { path: "/a" } }],
    [
      "a path that shares only a text prefix with the other rule's",
      { match: { path: "/ab" } },
      { match: { path: "/a/**" } },
    ],
    ["a path above the other rule's prefix", { match: { path: "/a" } }, { match: { path: "/a/b/*" } }],
    ["a wildcard in the other rule's prefix", { match: { path: "/a/*/b" } }, { match: { path: "/*/**" } }],
    ["more methods", { match: { methods: ["GET", "PUT"] } }, { match: { methods: ["GET"] } }],
    ["more hosts", {}, { match: { hosts: ["a.example"] } }],
    ["other headers", { match: { headers: { x: ["a", "b"] } } }, { match: { headers: { x: "a" } } }],
    ["requests that the other rule excludes", {}, { match: { not: { country: ["DE"] } } }],
    ["clients that the other rule exempts", {}, { allow: ["192.0.2.1"] }],
    ["plans in the other rule", {}, { limits: { by: "country", DE: 30 } }],
    ["a lower cost in the other rule", { cost: 2 }, { cost: 1 }],
    ["a cost from a header", { cost: { by: "header:x", max: 2 } }, {}],
    ["its own deny list", { deny: ["192.0.2.1"] }, {}],
    ["missing = deny", { key: ["country"], missing: "deny" }, { key: ["country"], missing: "deny" }],
    ["requests that the other rule skips", { key: ["country"] }, { key: ["country"], missing: "skip" }],
    ["a lower threshold", { threshold: 1 }, { threshold: 4 }],
    [
      "an automatic threshold, which may decrease",
      { threshold: "auto", excess_max: 1 },
      { threshold: "auto", excess_max: 1 },
    ],
    ["on_failure = closed, if the other rule fails open", { on_failure: "closed" }, { on_failure: "open" }],
    ["the other rule in shadow mode", {}, { mode: "shadow" }],
    ["the tag action in the other rule", {}, { action: { kind: "tag" } }],
    ["shadow mode", { mode: "shadow" }, {}],
    ["a token bucket that refills more slowly", { ...BUCKET, window: "1h" }, BUCKET],
    ["a token bucket against a fixed window", BUCKET, FIXED],
  ])("is not redundant with %s", (_, rule, other) => {
    const limits = "algorithm" in rule && "window" in rule ? { limit: 60 } : { limit: 1000 };
    expect(isRedundant({ ...rule, ...limits }, other)).toBe(false);
  });

  test.each([
    [
      "paths under the other rule's prefix",
      { match: { path: ["/a/b", "/A", "/a/*/c"] } },
      { match: { path: "/a/**" } },
    ],
    [
      "a path under the other rule's prefix, and the prefix itself",
      { match: { path: ["/a/:b/c", "/a"] } },
      { match: { path: "/a/*" } },
    ],
    ["the path * in the other rule", { match: { path: "/a{/b}?" } }, { match: { path: "*" } }],
    ["no path condition in the other rule", { match: { path: "/a" } }, {}],
    ["one of several paths", { match: { path: "/a" } }, { match: { path: ["/b", "/a"] } }],
    ["fewer methods", { match: { methods: ["GET"] } }, { match: { methods: ["PUT", "GET"] } }],
    [
      "fewer values",
      { match: { headers: { x: "a" }, asn: [1] } },
      { match: { headers: { x: "*" }, asn: [2, 1] } },
    ],
    [
      "the same exception",
      { match: { not: { path: "/a", asn: [1] } } },
      { match: { not: { asn: [1], path: "/a" } } },
    ],
    ["more exempt clients", { allow: ["192.0.2.1", "192.0.2.2"] }, { allow: ["192.0.2.2"] }],
    [
      "missing = skip, if the other rule counts those requests",
      { key: ["country"], missing: "skip" },
      { key: ["country"] },
    ],
    ["the tag action", { action: { kind: "tag" } }, {}],
    ["a higher threshold", { threshold: 9 }, { threshold: 4 }],
    ["more grace", { threshold: 4, grace: 9 }, { threshold: 4 }],
  ])("is redundant with %s", (_, rule, other) => {
    expect(isRedundant({ ...rule, limit: 1000 }, other)).toBe(true);
  });
});

describe("a rule that is reported as redundant", () => {
  const limits = fc.record({
    algorithm: fc.constantFrom("fixed-window", "sliding-window", "token-bucket"),
    window: fc.constantFrom("1s", "2s", "3s", "5s"),
    align: fc.constantFrom("key", "clock"),
    cost: fc.integer({ min: 1, max: 2 }),
    limit: fc.integer({ min: 2, max: 9 }),
    burst: fc.integer({ min: 2, max: 9 }),
  });
  const toFields = ({ burst, ...fields }: { algorithm: string; burst: number }) =>
    fields.algorithm === "token-bucket" ? { ...fields, burst } : fields;

  test("allows every request that the other rule allows, for random arrival times", async () => {
    let redundantCases = 0;
    await fc.assert(
      fc.property(
        limits,
        limits,
        fc.array(
          fc.record({
            toEdge: fc.boolean(),
            waitMs: fc.constantFrom(0, 0, 0, 0, 1, 333, 999, 1000, 1001, 2000),
            count: fc.integer({ min: 1, max: 9 }),
          }),
          { minLength: 1, maxLength: 30 },
        ),
        fc.nat(4999),
        fc.nat(4999),
        (ruleFields, otherFields, arrivals, ruleOffset, otherOffset) => {
          const other = parseExactRule(toFields(otherFields));
          const rule = findLowestRedundant(toFields(ruleFields), other);
          if (rule === undefined) {
            return;
          }
          redundantCases += 1;
          const [own, first] = [createCounter(rule, ruleOffset), createCounter(other, otherOffset)];
          let now = START;
          for (const { toEdge, waitMs, count } of arrivals) {
            now += waitMs;
            // Requests in the last millisecond of the other rule's window stay in its counter longest.
            if (toEdge) {
              now =
                windowEnd(
                  getWindowAlignment(other, otherOffset, NEVER),
                  windowAt(getWindowAlignment(other, otherOffset, NEVER), epochMs(now)),
                ) - 1;
            }
            for (let i = 0; i < count; i++) {
              if (first.tryConsume(now)) {
                expect(own.tryConsume(now)).toBe(true);
              }
            }
          }
        },
      ),
      { numRuns: cases(2_000) },
    );
    expect(redundantCases).toBeGreaterThan(cases(200));
  });

  function findLowestRedundant(fields: Record<string, unknown>, other: Rule): Rule | undefined {
    const rule = parseExactRule({ ...fields, limit: 150 });
    for (let limit = rule.cost; limit <= 150; limit++) {
      if (isMadeRedundantBy({ ...rule, limit }, other)) {
        return { ...rule, limit };
      }
    }
    return undefined;
  }

  /** Creates an exact counter with the owner's algorithm, without any messaging. */
  function createCounter(rule: Rule, offset: number): { tryConsume(at: number): boolean } {
    const policy = buildPolicy(rule, getWindowAlignment(rule, offset, NEVER));
    const algorithm = getAlgorithm(policy);
    const slots: Spending[] = [];
    return {
      tryConsume(at) {
        const now = epochMs(at);
        const fits = algorithm.count(slots, [], policy, now) + rule.cost <= getCapacity(policy);
        if (fits) {
          algorithm.add(slots, { at: now, cost: rule.cost }, policy, now);
        }
        return fits;
      },
    };
  }
});
