/**
 * One client sends sequential requests to one POP. With a single isolate, exactly the requests that fit must be
 * allowed.
 */
import type { Rule } from "../../shared/rules/rule.ts";
import { getCapacity } from "../simulator/checks/capacity.ts";
import { drawBelow, type Random } from "../tools/random.ts";
import { type Client, setUpScenario } from "./client.ts";
import { type RuleCase, WITH_LEASES, WITHOUT_LEASES } from "./rule-cases.ts";
import type { OpenClientWorld, RequestOptions } from "./world.ts";

export interface SequentialOptions {
  readonly rules: readonly object[];
  /** The pause between a response and the next request, ±30 %. */
  readonly paceMs: number;
  readonly seed: number;
  /** Draws each request. By default, a request costs 1 and matches all rules. */
  readonly draw?: RuleCase["draw"];
}

export interface SequentialResult {
  /** The requests that were allowed although they did not fit, or rejected although they did. */
  readonly wrong: number;
}

/** The requests that are sent beyond the limit. */
const EXTRA_REQUESTS = 5;

export function runSequentialRequests(open: OpenClientWorld, options: SequentialOptions): SequentialResult {
  const { paceMs, seed, draw = (): RequestOptions => ({}) } = options;
  const { world, rules, random, client } = setUpScenario(open, {
    rules: options.rules,
    isolates: ["LHR"],
    seed,
  });
  waitForLongEnoughWindow(client, rules, paceMs);
  const spent = rules.map(() => 0);
  let wrong = 0;
  const requests = Math.max(...rules.map(getCapacity)) + EXTRA_REQUESTS;
  for (let sent = 0; sent < requests; sent += 1) {
    const requestOptions = draw(random);
    const { cost = 1, rules: matching = rules.map((_, index) => index) } = requestOptions;
    const fits = matching.every((index) => (spent[index] ?? 0) + cost <= getCapacity(rules[index] as Rule));
    const { admitted } = client.sendAndWait(0, requestOptions);
    if (admitted !== fits) {
      wrong += 1;
    }
    if (admitted) {
      for (const index of matching) {
        spent[index] = (spent[index] ?? 0) + cost;
      }
    }
    world.runUntil(world.now + paceMs * (0.7 + 0.6 * random()));
  }
  return { wrong };
}

/** Waits for the next fixed window if the current one could end during the requests. */
function waitForLongEnoughWindow({ world }: Client, rules: readonly Rule[], paceMs: number): void {
  for (const rule of rules) {
    if (rule.algorithm !== "fixed-window") {
      continue;
    }
    const runMs = 2 * (rule.limit + EXTRA_REQUESTS) * (paceMs + 10);
    const left = rule.window - (world.now % rule.window);
    if (left < runMs) {
      world.runUntil(world.now + left);
    }
  }
}

export const PACES_MS: readonly number[] = [0, 2, 5, 8, 12, 20, 40, 100, 300];

/** No quota becomes free during a run with these windows. */
const LONG = { window: "10m", align: "clock" } as const;
const BUCKET = { window: "1d", align: "clock", algorithm: "token-bucket" } as const;

const drawCostUpTo = (max: number) => (random: Random) => ({ cost: 1 + drawBelow(random, max) });

/**
 * Half of the requests match only the second rule. A request that the first rule rejects must not be charged to the
 * second.
 */
const drawMatchingRules = (random: Random): RequestOptions => ({ rules: random() < 0.5 ? [0, 1] : [1] });

export const SEQUENTIAL_CASES: readonly RuleCase[] = [
  { name: "sliding window", rules: (limit) => [{ ...LONG, ...WITH_LEASES, limit }] },
  { name: "fixed window", rules: (limit) => [{ ...LONG, ...WITH_LEASES, limit, algorithm: "fixed-window" }] },
  { name: "token bucket", rules: (limit) => [{ ...BUCKET, ...WITH_LEASES, limit }] },
  { name: "costs 1 to 3", rules: (limit) => [{ ...LONG, ...WITH_LEASES, limit }], draw: drawCostUpTo(3) },
  {
    name: "two rules",
    rules: (limit) => [
      { ...LONG, ...WITH_LEASES, limit },
      { ...LONG, ...WITH_LEASES, limit: 2 * limit },
    ],
    draw: drawMatchingRules,
  },
  { name: "no leases", rules: (limit) => [{ ...LONG, ...WITHOUT_LEASES, limit }] },
];
