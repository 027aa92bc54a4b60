/**
 * The published maximum overshoot (`getWindowBound`) holds under random message schedules and owner restarts,
 * and there are no false rejections while no message is lost.
 *
 * The simulator checks a similar bound, but does not replace these tests. It has its own formula, tolerates 2 ms
 * and clock errors at the edges of a window, and never draws a limit of 1. These tests allow no tolerance.
 */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { getWindowBound } from "../../../../shared/rules/bounds/bound.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { durationMs } from "../../../../shared/time.ts";
import { cases } from "../../../length.ts";
import { createRules, isAdmitted, ManualWorld, type Request, ruleWith } from "../../support/manual-world.ts";

const ISOLATES = 3;
const RUNS = { numRuns: cases(3_000) };

type Step =
  | { readonly kind: "request"; readonly node: number; readonly cost: number; readonly rules: number[] }
  | { readonly kind: "deliver" | "duplicate" | "lose"; readonly index: number }
  | { readonly kind: "tick"; readonly ms: number }
  | { readonly kind: "deliver-all" | "restart" };

/** Up to 40 steps. Each request is covered by one of the given sets of rules. */
const schedules = (...ruleSets: number[][]): fc.Arbitrary<readonly Step[]> =>
  fc.array(
    fc.oneof(
      {
        weight: 8,
        arbitrary: fc.record({
          kind: fc.constant("request"),
          node: fc.nat(ISOLATES - 1),
          cost: fc.constantFrom(1, 1, 1, 2, 3),
          rules: fc.nat(ruleSets.length - 1).map((index) => ruleSets[index] as number[]),
        }),
      },
      {
        weight: 10,
        arbitrary: fc.record({
          kind: fc.constantFrom("deliver", "deliver", "duplicate", "lose"),
          index: fc.nat(12),
        }),
      },
      {
        weight: 2,
        arbitrary: fc.record({ kind: fc.constant("tick"), ms: fc.constantFrom(30, 200, 210, 500) }),
      },
      { weight: 4, arbitrary: fc.constant({ kind: "deliver-all" }) },
      { weight: 2, arbitrary: fc.constant({ kind: "restart" }) },
    ),
    { maxLength: 40 },
  );

const algorithm = fc.constantFrom("fixed-window", "sliding-window");
const settingsUpTo = (max: number) =>
  fc.integer({ min: 1, max }).chain((limit) =>
    fc.record({
      limit: fc.constant(limit),
      threshold: fc.oneof(fc.constant(1), fc.integer({ min: 1, max: limit })),
      window: fc.constantFrom(1_000, 60_000).map(durationMs),
      algorithm,
    }),
  );

/** The oracle: adds up the allowed cost in each window that ends with an allowed request. */
function expectWithinBound(rule: Rule, requests: readonly Request[]): void {
  const allowed = requests.filter(isAdmitted);
  for (const { decidedAt: end } of allowed) {
    const start = rule.algorithm === "fixed-window" ? end - (end % rule.window) : end - rule.window + 1;
    const inWindow = allowed.filter(({ decidedAt }) => decidedAt >= start && decidedAt <= end);
    const total = inWindow.reduce((sum, { cost }) => sum + cost, 0);
    const sources = new Set(inWindow.map(({ node }) => node)).size;
    expect(total).toBeLessThanOrEqual(getWindowBound({ ...rule, sources }));
  }
}

/** Runs the steps, and checks the bound of each rule. */
function checkSchedule(
  steps: readonly Step[],
  rules: readonly Rule[],
  skewsMs: readonly number[] = [],
): void {
  const world = new ManualWorld({ nodes: ISOLATES, rules, sets: 1 });
  for (const [node, skewMs] of skewsMs.entries()) {
    world.node(node).skewMs = skewMs;
  }
  const requestsByRule = rules.map((): Request[] => []);
  for (const step of steps) {
    if (step.kind === "request") {
      const request = world.request(step.node, step);
      for (const rule of step.rules) {
        requestsByRule[rule]?.push(request);
      }
    } else if (step.kind === "tick") {
      world.tick(step.ms);
    } else if (step.kind === "deliver-all") {
      world.deliverAll();
    } else if (step.kind === "restart") {
      for (const owner of world.owners.values()) {
        world.kill(owner);
      }
    } else if ("index" in step && world.network.length > 0) {
      const index = step.index % world.network.length;
      const [message] = step.kind === "duplicate" ? [world.network[index]] : world.network.splice(index, 1);
      if (step.kind !== "lose" && message !== undefined) {
        world.deliver(message);
      }
    }
  }
  for (const [index, rule] of rules.entries()) {
    expectWithinBound(rule, requestsByRule[index] ?? []);
  }
}

describe("with lost, duplicated, reordered and delayed messages, and owner restarts", () => {
  it("isolates with skewed clocks allow at most limit + (isolates − 1) × (threshold − 1) per window, with or without leases", async () => {
    await fc.assert(
      fc.property(
        schedules([0]),
        settingsUpTo(8),
        fc.constantFrom("auto" as const, 0),
        (steps, settings, lease) => checkSchedule(steps, [ruleWith({ ...settings, lease })], [0, 400, -900]),
      ),
      RUNS,
    );
  });

  it("each of two rules stays within its bound, whether a request is covered by one of them or by both", async () => {
    await fc.assert(
      fc.property(schedules([0], [1], [0, 1]), settingsUpTo(5), settingsUpTo(5), (steps, first, second) =>
        checkSchedule(steps, createRules(first, second)),
      ),
      RUNS,
    );
  });
});

describe("with leases and grace", () => {
  const steps = fc.array(
    fc.record({
      at: fc.nat(ISOLATES - 1),
      cost: fc.constantFrom(1, 1, 1, 2, 3),
      fate: fc.constantFrom("settle", "settle", "lose", "repeat", "swap", "wait", "die"),
      ms: fc.constantFrom(0, 5, 40, 300, 11_000),
    }),
    { minLength: 10, maxLength: 60 },
  );
  const sizes = fc.integer({ min: 2, max: 16 }).chain((limit) =>
    fc.integer({ min: 1, max: limit }).chain((threshold) =>
      fc.record({
        limit: fc.constant(limit),
        threshold: fc.constant(threshold),
        grace: fc.integer({ min: 0, max: limit - threshold }),
        lease: fc.constantFrom("auto" as const, 0, 0.1, 0.5),
        algorithm,
      }),
    ),
  );

  it("lost, duplicated and reordered messages and owner restarts never cause more than the maximum overshoot", async () => {
    await fc.assert(
      fc.property(steps, sizes, (sequence, size) => {
        const rule = ruleWith(size);
        const world = new ManualWorld({ nodes: ISOLATES, rules: [rule] });
        const requests: Request[] = [];
        for (const { at, cost, fate, ms } of sequence) {
          requests.push(world.request(at, { cost }));
          if (fate === "settle") {
            world.deliverAll();
          } else if (fate === "swap") {
            world.network.reverse();
          } else if (fate === "lose") {
            world.network.shift();
          } else if (fate === "repeat" && world.network[0] !== undefined) {
            world.deliver(world.network[0]);
          } else if (fate === "die" && world.owners.size > 0) {
            world.kill();
          }
          world.tick(ms);
        }
        expectWithinBound(rule, requests);
      }),
      { numRuns: cases(600) },
    );
  });

  it("a client under its limit is never rejected while no message is lost, whatever other isolates have leased", async () => {
    const sent = fc.array(fc.record({ at: fc.nat(2), ms: fc.constantFrom(30, 60, 400) }), { maxLength: 40 });
    await fc.assert(
      fc.property(sent, sizes, (sequence, size) => {
        const world = new ManualWorld({ nodes: 3, rules: [ruleWith(size)], sets: 1 });
        let count = 0;
        for (const { at, ms } of sequence) {
          const request = world.requestAndDeliver(at);
          world.pass(ms);
          if (isAdmitted(request)) {
            count += 1;
          } else {
            expect(count + 1).toBeGreaterThan(size.limit);
          }
        }
      }),
      { numRuns: cases(600) },
    );
  });
});
