/** A client sends evenly spaced requests just below its limit. None should be rejected. */
import { type Client, DRAIN_MS, setUpScenario } from "./client.ts";
import { WITH_LEASES } from "./rule-cases.ts";
import { assignPops, forSeeds, percent, type Row, type Scenario, sumBy } from "./scenario.ts";
import type { ClientWorldOptions, OpenClientWorld } from "./world.ts";

export interface WithinLimitOptions extends ClientWorldOptions {
  /** The time between two requests. Each goes to a random isolate. */
  readonly everyMs: number;
  /** The cost of each request. */
  readonly cost?: number;
  readonly requests: number;
}

/** Returns the client, which has recorded the results. */
export function runWithinLimit(open: OpenClientWorld, options: WithinLimitOptions): Client {
  const { everyMs, cost = 1, requests } = options;
  const { world, drawIsolate, client } = setUpScenario(open, options);
  while (client.requests < requests) {
    client.send(drawIsolate(), { cost });
    world.runUntil(world.now + everyMs);
  }
  world.runUntil(world.now + DRAIN_MS);
  return client;
}

export const WITHIN_LIMIT_WINDOWS = 30;

export interface WithinLimitCase {
  readonly name: string;
  readonly windowMs: number;
  /** The share of the limit that the client uses. */
  readonly share: number;
  readonly cost: number;
  readonly rules: (limit: number) => readonly object[];
}

const createSlidingCase = (windowMs: number, share: number): WithinLimitCase => ({
  name: `sliding, ${windowMs / 1_000} s, at ${100 * share} %`,
  windowMs,
  share,
  cost: 1,
  rules: (limit) => [{ ...WITH_LEASES, align: "clock", window: `${windowMs / 1_000}s`, limit }],
});

const MINUTE = { ...createSlidingCase(60_000, 0.98), rules: (limit: number) => [createMinuteRule(limit)] };
const createMinuteRule = (limit: number): object => ({
  ...WITH_LEASES,
  align: "clock",
  window: "60s",
  limit,
});

export const WITHIN_LIMIT_CASES: readonly WithinLimitCase[] = [
  MINUTE,
  createSlidingCase(10_000, 0.95),
  {
    ...MINUTE,
    name: "fixed window",
    rules: (limit) => [{ ...createMinuteRule(limit), algorithm: "fixed-window" }],
  },
  {
    ...MINUTE,
    name: "token bucket",
    rules: (limit) => [{ ...createMinuteRule(limit), algorithm: "token-bucket" }],
  },
  { ...MINUTE, name: "costs of 2", cost: 2, rules: (limit) => [createMinuteRule(2 * limit)] },
  {
    ...MINUTE,
    name: "two rules",
    rules: (limit) => [createMinuteRule(limit), { ...createMinuteRule(2 * limit), window: "90s" }],
  },
];

/** These windows are so short that network latency matters. Their results are reported, but not guaranteed. */
const SHORT_CASES: readonly WithinLimitCase[] = [
  createSlidingCase(4_000, 0.95),
  createSlidingCase(1_000, 0.95),
];

/** The limits that are tried, in requests per window. */
export const ALLOWED: readonly number[] = [1, 3, 10, 60];

/** Returns the options for one run of a case, except for the seed. */
export function getWithinLimitOptions(
  testCase: WithinLimitCase,
  allowed: number,
  isolates: number,
  windows = WITHIN_LIMIT_WINDOWS,
): Omit<WithinLimitOptions, "seed"> {
  return {
    rules: testCase.rules(allowed),
    isolates: assignPops(isolates),
    everyMs: testCase.windowMs / (testCase.share * allowed),
    cost: testCase.cost,
    requests: Math.floor(windows * testCase.share * allowed),
  };
}

export const WITHIN_LIMIT: Scenario = {
  description:
    "Rejected requests of clients that stay within the limit in every interval, over 30 windows. Should be 0.",
  seeds: 4,
  table: (open, seeds) =>
    [...WITHIN_LIMIT_CASES, ...SHORT_CASES].flatMap((testCase) =>
      [1, 2, 4, 10].map((isolates): Row => {
        const columns = ALLOWED.map((allowed) =>
          forSeeds(seeds, (seed) =>
            runWithinLimit(open, { ...getWithinLimitOptions(testCase, allowed, isolates), seed }),
          ),
        );
        const all = columns.flat();
        const requests = sumBy(all, (client) => client.requests);
        return {
          rule: testCase.name,
          isolates,
          ...Object.fromEntries(
            columns.map((clients, at) => [
              `${ALLOWED[at]} per window`,
              percent(
                sumBy(clients, ({ denied }) => denied),
                sumBy(clients, (client) => client.requests),
              ),
            ]),
          ),
          waited: percent(
            sumBy(all, ({ waited }) => waited),
            requests,
          ),
          "calls per request": (sumBy(all, ({ world }) => world.calls) / requests).toFixed(2),
        };
      }),
    ),
};
