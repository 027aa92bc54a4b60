/** Typical clients, each judged by an exact counter of its own requests. */
import { describe, expect, it } from "vitest";
import { drawBelow, type Random } from "../../../simulation/tools/random.ts";
import { cases, isFull } from "../../length.ts";
import { MINUTE, SECOND } from "../support/deployment.ts";
import {
  type Arrival,
  type Exchange,
  getAllowance,
  getMarginMs,
  type Rule,
  type Setup,
  WINDOWS_MS,
} from "./plain-object/case.ts";
import {
  checkEveryRejection,
  checkNoFallback,
  checkUpperBound,
  findFit,
  judge,
} from "./plain-object/checks.ts";
import { type Client, runClient } from "./plain-object/client.ts";

const ALGORITHMS = ["sliding-window", "fixed-window", "token-bucket"] as const;
const SLIDING = { algorithm: "sliding-window", window: "1m", exact: false } as const;

interface RuleCase {
  readonly name: string;
  readonly rules: (limit: number) => readonly Rule[];
  readonly api?: Setup["api"];
  readonly waitMaxMs?: number;
  readonly draw?: (random: Random) => Partial<Arrival>;
}

const RULE_CASES: readonly RuleCase[] = [
  ...ALGORITHMS.map((algorithm) => ({
    name: algorithm,
    rules: (limit: number) => [{ ...SLIDING, algorithm, limit }],
  })),
  { name: "no leases", rules: (limit) => [{ ...SLIDING, limit, lease: 0 }] },
  {
    name: "costs 1 to 3",
    rules: (limit) => [{ ...SLIDING, limit, hasCosts: true }],
    draw: (random) => ({ cost: 1 + drawBelow(random, 3) }),
  },
  // A request that one rule rejects must not be charged to the other.
  {
    name: "a first rule for some requests",
    waitMaxMs: SECOND,
    api: "call",
    rules: (limit) => [Math.ceil(limit / 2), limit].map((one) => ({ ...SLIDING, limit: one })),
    draw: (random) => ({ onlyRule: random() < 0.5 ? 1 : undefined }),
  },
  {
    name: "a second rule for some requests",
    api: "call",
    rules: (limit) =>
      [(2 * limit) / 3, limit / 6].map((one) => ({ ...SLIDING, limit: Math.ceil(one), lease: 0 })),
    draw: (random) => ({ onlyRule: random() < 0.5 ? 0 : undefined }),
  },
];

const listRuns = (count: number): number[] => Array.from({ length: cases(count) }, (_, index) => index);

const getWaitMs = ({ arrivedAt, decidedAt }: Exchange): number => decidedAt - arrivedAt;

const judgeRejections = ({ setup, exchanges }: Client): string[] =>
  judge(setup, exchanges, [], [checkEveryRejection, checkNoFallback]);

/** Sends `size` requests at once, again and again. With `waits`, the pause begins when they have their responses. */
async function sendBursts(
  client: Client,
  requests: number,
  { size, pauseMs, waits }: { size: number; pauseMs: number; waits: boolean },
  draw: RuleCase["draw"],
): Promise<void> {
  for (let sent = 1; sent <= requests; sent += 1) {
    client.start(draw?.(client.random));
    if (waits) {
      await client.drain();
    }
    if (sent % size === 0) {
      await client.site.advance(pauseMs * (0.7 + 0.6 * client.random()));
    }
  }
  await client.drain();
}

/** A little over three round trips between the most distant POPs. */
const PAGE_WAIT_MAX_MS = (10 / 3) * (getMarginMs({ pops: 4 }) / 2);
const PAGE_LOADS = { size: 8, pauseMs: SECOND, waits: false };
const PATTERNS = [
  ...[2, 12, 50].map((pauseMs) => ({ size: 1, pauseMs, waits: true })),
  { size: 1, pauseMs: 100, waits: false },
  PAGE_LOADS,
];

describe.each(RULE_CASES)("$name", ({ rules, api = "middleware", draw, waitMaxMs = PAGE_WAIT_MAX_MS }) => {
  it("of sequential requests to one isolate, exactly those that fit are allowed", async () => {
    for (const limit of [5, 20]) {
      for (const pauseMs of isFull ? [0, 2, 5, 8, 12, 20, 40, 100, 300] : [0, 12, 300]) {
        // No quota becomes free during the run.
        const setup = {
          rules: rules(limit).map((rule) => ({ ...rule, window: "24h" as const })),
          api,
          isolates: 1,
        };
        const wrong = await runClient(setup, pauseMs, async (client) => {
          await sendBursts(client, limit + 5, { size: 1, pauseMs, waits: true }, draw);
          return client.exchanges.filter((exchange, index, all) => {
            const { isAllowed, arrivedAt } = exchange;
            return isAllowed !== findFit(client.setup, exchange, all.slice(0, index), arrivedAt) <= arrivedAt;
          });
        });
        expect(wrong, `a limit of ${limit}, every ${pauseMs} ms`).toEqual([]);
      }
    }
  });

  it.each([1, 4])("no request is falsely rejected within a window, at %i isolates", async (isolates) => {
    for (const limit of isFull ? [5, 20, 60] : [20]) {
      for (const [run, pattern] of PATTERNS.entries()) {
        const violations = await runClient({ rules: rules(limit), api, isolates }, run, async (client) => {
          await sendBursts(client, Math.ceil(1.3 * limit), pattern, draw);
          return judgeRejections(client);
        });
        expect(violations, JSON.stringify({ limit, ...pattern })).toEqual([]);
      }
    }
  });

  it("in page loads at four POPs, no request is falsely rejected or waits long", async () => {
    for (const run of listRuns(8)) {
      await runClient({ rules: rules(60), api, isolates: 4 }, run, async (client) => {
        // A new isolate would also wait for its hub.
        client.sendOtherTraffic();
        await client.site.advance(SECOND);
        await sendBursts(client, 78, PAGE_LOADS, draw);
        expect(judgeRejections(client), `run ${run}`).toEqual([]);
        expect(Math.max(...client.exchanges.map(getWaitMs)), `run ${run}`).toBeLessThanOrEqual(waitMaxMs);
      });
    }
  });
});

describe.each(ALGORITHMS)("%s", (algorithm) => {
  /** Sends a burst to each isolate just before and just after the start of each window. */
  async function attackBoundaries(client: Client, size: number): Promise<void> {
    const { site, setup, random } = client;
    const start = site.now;
    for (let window = 1; window <= 1 + cases(4); window += 1) {
      for (const offsetMs of [-1 - 60 * random(), 60 * random()]) {
        await site.advanceTo(start + window * MINUTE + offsetMs);
        for (let sent = 0; sent < size * setup.isolates; sent += 1) {
          client.start({ isolate: sent % setup.isolates });
        }
      }
    }
    await client.drain();
  }

  it.each([1, 4] as const)(
    "bursts at window boundaries stay within the maximum overshoot, with a threshold of %i",
    async (threshold) => {
      for (const limit of [5, 20]) {
        const rule: Rule = { algorithm, window: "1m", limit, threshold };
        for (const isolates of [4, 10]) {
          for (const size of [getAllowance(rule), limit].filter((one) => one > 0)) {
            const violations = await runClient({ rules: [rule], isolates }, size, async (client) => {
              await attackBoundaries(client, size);
              return judge(client.setup, client.exchanges, [], [checkUpperBound]);
            });
            expect(violations, JSON.stringify({ limit, isolates, size })).toEqual([]);
          }
        }
      }
    },
  );

  it.each([1, 3])(
    "with costs of up to %i, a retry at the time in Retry-After is allowed, and that time is at most a second late",
    async (costMax) => {
      for (const limit of [1, 3, 5, 20, 60]) {
        for (const isolates of [1, 4]) {
          const threshold = isolates === 1 && limit >= 4 ? 4 : 1;
          const rules: Rule[] = [{ algorithm, window: "1m", limit, threshold, hasCosts: true }];
          for (const run of listRuns(4)) {
            await runClient({ rules, isolates }, run, async (client) => {
              const { site, setup, random, exchanges } = client;
              let last: Exchange;
              do {
                // On average, the client sends at four times the allowed rate.
                await site.advance((MINUTE / limit / 2) * random());
                last = await client.send({ cost: 1 + drawBelow(random, Math.min(costMax, limit)) });
              } while (last.isAllowed);
              const fitsAt = findFit(setup, last, exchanges, site.now);

              await site.advance(last.retryAfterMs ?? 0);
              const description = JSON.stringify({ limit, isolates, run });
              expect(site.now - fitsAt, description).toBeLessThanOrEqual(SECOND + getMarginMs(setup));
              expect((await client.send({ cost: last.cost })).isAllowed, description).toBe(true);
            });
          }
        }
      }
    },
  );
});

it("under a small limit, bursts at several isolates reach the maximum overshoot exactly", () =>
  runClient({ rules: [{ ...SLIDING, limit: 5 }], isolates: 4 }, 0, async (client) => {
    client.sendOtherTraffic();
    await client.site.advance(SECOND);
    for (let sent = 0; sent < 40; sent += 1) {
      client.start({ isolate: sent % 4 });
    }
    await client.drain();
    expect(client.allowed.length).toBe(5 + 3 * 5);
  }));

it.each<{ name: string; share: number; cost?: number; rules: (limit: number) => readonly Rule[] }>([
  ...RULE_CASES.slice(0, ALGORITHMS.length).map(({ name, rules }) => ({ name, rules, share: 0.98 })),
  { name: "10 s", share: 0.95, rules: (limit) => [{ ...SLIDING, window: "10s", limit }] },
  {
    name: "costs of 2",
    share: 0.98,
    cost: 2,
    rules: (limit) => [{ ...SLIDING, limit: 2 * limit, hasCosts: true }],
  },
  {
    name: "two rules",
    share: 0.98,
    rules: (limit) => [
      { ...SLIDING, limit },
      { ...SLIDING, limit: 20 * limit, window: "15m" },
    ],
  },
])(
  "evenly spaced requests just within the limit are never rejected: $name",
  async ({ share, cost = 1, rules }) => {
    const clients = [1, 4, 10].flatMap((isolates) => [1, 3, 10].map((limit) => ({ limit, isolates })));
    for (const { limit, isolates } of [...clients, { limit: 60, isolates: 4 }]) {
      const rejected = await runClient({ rules: rules(limit), isolates }, limit, async (client) => {
        const windowMs = WINDOWS_MS[(client.setup.rules[0] as Rule).window];
        for (let sent = 0; sent < (2 + cases(10)) * limit; sent += 1) {
          client.start({ cost });
          await client.site.advance(windowMs / (share * limit));
        }
        await client.drain();
        return client.exchanges.filter(({ isAllowed }) => !isAllowed);
      });
      expect(rejected, JSON.stringify({ limit, isolates })).toEqual([]);
    }
  },
);

describe("a steady client", () => {
  /** Uses a share of a limit per minute, with random gaps. Other traffic keeps the isolates connected to their hubs. */
  function runSteady(limit: number, share: number, isolates: number, windows: number): Promise<Client> {
    const rules: Rule[] = [{ algorithm: "sliding-window", window: "1m", limit }];
    return runClient({ rules, isolates }, limit, async (client) => {
      const { site, random } = client;
      let othersAt = 0;
      for (let sent = 0; sent < windows * limit * share; sent += 1) {
        if (site.now >= othersAt) {
          client.sendOtherTraffic();
          othersAt = site.now + SECOND / 2;
        }
        client.start();
        await site.advance((MINUTE / (limit * share)) * (0.5 + random()));
      }
      await client.drain();
      return client;
    });
  }

  it.each([1, 4].flatMap((isolates) => [60, 300].map((limit) => ({ limit, isolates }))))(
    "at 80 % of $limit per minute and $isolates isolates is never rejected, and few of its requests wait",
    async ({ limit, isolates }) => {
      const { exchanges, allowed } = await runSteady(limit, 0.8, isolates, 20);
      expect(allowed.length).toBe(exchanges.length);
      // A claimed client that is slow in each isolate waits whenever it has no lease there.
      const waited = exchanges.filter((exchange) => getWaitMs(exchange) > 0).length / exchanges.length;
      expect(waited).toBeLessThanOrEqual(limit / isolates < 20 ? 0.03 : 0.01);
    },
  );

  it.each([1, 4, 10])("just below its limit, at %i isolates, has no false rejections", async (isolates) => {
    for (const limit of [20, 60]) {
      expect(judgeRejections(await runSteady(limit, 0.95, isolates, cases(20)))).toEqual([]);
    }
  });
});

it.each([4, 2, 1].slice(0, cases(3)))(
  "on a busy site with %i isolates, no rejection is false",
  async (isolates) => {
    const rules: Rule[] = [{ algorithm: "sliding-window", window: "1m", limit: 60 }];
    await runClient({ rules, isolates }, 0, async (client) => {
      const { site, random } = client;
      // Most clients occasionally load a page, and every tenth is a script that exceeds the limit.
      const log: { client: number; atMs: number }[] = [];
      for (let number = 0; number < 40; number += 1) {
        const [gapMs, size] = number % 10 === 0 ? [1_600, 1] : [90 * SECOND, 12];
        for (let atMs = random() * MINUTE; atMs < 5 * MINUTE; atMs += gapMs * random()) {
          log.push(...Array.from({ length: size }, () => ({ client: number, atMs: atMs + 500 * random() })));
        }
      }

      const start = site.now;
      for (const { atMs, ...fields } of log.sort((a, b) => a.atMs - b.atMs)) {
        await site.advance(Math.max(0, start + atMs - site.now));
        client.start(fields);
      }
      await client.drain();
      expect(client.allowed.length).toBeLessThan(log.length);
      expect(judgeRejections(client)).toEqual([]);
    });
  },
);

it.each(ALGORITHMS)(
  "the check finds a rejection of the last request that fits a %s, and no later one",
  (algorithm) => {
    const setup: Setup = { rules: [{ ...SLIDING, algorithm, limit: 3 }], api: "call", isolates: 1, pops: 1 };
    const check = (allowed: number): string | undefined => {
      const exchanges = Array.from({ length: allowed + 1 }, (_, index): Exchange => {
        const atMs = MINUTE + 100 * (1 + index);
        const times = { atMs, arrivedAt: atMs, decidedAt: atMs, isolateAgeMs: 0 };
        return { ...times, client: 0, isolate: 0, cost: 1, isAllowed: index < allowed, isFallback: false };
      });
      return checkEveryRejection(setup, exchanges, []);
    };
    expect([check(2), check(3)]).toEqual([expect.stringContaining("false rejection"), undefined]);
  },
);
