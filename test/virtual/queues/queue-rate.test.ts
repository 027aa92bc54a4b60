/** A rule with `over = "wait"` serves at its rate, however far away the owner is. */
import { describe, expect, it } from "vitest";
import { deploy, type Rules, SECOND } from "../support/deployment.ts";

const QUEUE = { match: { path: "/**" }, limit: 5, window: "1s", over: "wait", wait_max: "2s" } as const;
const SPACED = { ...QUEUE, algorithm: "token-bucket", burst: 1 } as const;
/** The rate is measured once the queue has filled. */
const FILL_SECONDS = 4;

interface Traffic {
  readonly perSecond: number;
  readonly seconds?: number;
  readonly isolateCount?: number;
  readonly delayMs?: number;
  readonly via?: "middleware" | "method" | "service binding";
}

/** Sends steadily. Returns the times at which requests were allowed. */
async function send(
  rules: Rules,
  { perSecond, seconds = 10, isolateCount = 1, delayMs = 150, via }: Traffic,
): Promise<number[]> {
  const site = await deploy({ rules });
  const isolates = site.startIsolates(isolateCount);
  site.network.slow({ from: "isolate", to: "owner" }, delayMs);
  const start = site.now;
  const times: number[] = [];
  const request = async (index: number): Promise<void> => {
    await site.advance((index * SECOND) / perSecond);
    const { fetch, limiter, service } = isolates[index % isolateCount] as (typeof isolates)[0];
    const isAllowed = {
      middleware: async () => (await fetch("/", { method: "HEAD" })).ok,
      method: async () => (await limiter.limit("hooks", "ann")).success,
      "service binding": async () => (await service.limit({ rule: "hooks", key: "ann" })).success,
    }[via ?? "middleware"];
    if (await isAllowed()) {
      times.push(site.now - start);
    }
  };
  await Promise.all(Array.from({ length: perSecond * seconds }, (_, index) => request(index)));
  return times;
}

it.each(["middleware", "method", "service binding"] as const)(
  "allows all of 4 requests a second under 5 a second with a burst of 1, through the %s",
  async (via) => {
    expect(
      await send({ hooks: { ...SPACED, wait_max: "5s" } }, { perSecond: 4, seconds: 20, via }),
    ).toHaveLength(80);
  },
);

describe.each<[string, Rules]>([
  ["a bucket with a burst of 1", { hooks: SPACED }],
  ["a bucket with a burst of 5", { hooks: { ...SPACED, burst: 5 } }],
  ["a sliding window", { hooks: QUEUE }],
  ["a fixed window", { hooks: { ...QUEUE, algorithm: "fixed-window" } }],
  ["a cost of 3", { hooks: { ...QUEUE, limit: 15, cost: 3 } }],
  [
    "a second exact rule",
    { hooks: SPACED, daily: { match: QUEUE.match, limit: 1_000, window: "1d", exact: true } },
  ],
  ["two queues of different rates", { hooks: { ...QUEUE, limit: 7 }, spaced: SPACED }],
  ["two queues of the same rate", { hooks: QUEUE, spaced: SPACED }],
])("%s", (_title, rules) => {
  it.each([
    { isolateCount: 1, delayMs: 300 },
    { isolateCount: 4, delayMs: 100 },
  ])("serves a client over its limit at the rule's rate (%j)", async (network) => {
    // Two full queues serve unevenly, and lose a slot whenever a request gets through only one of them.
    const [seconds, minShare] = "spaced" in rules ? [20, 0.9] : [6, 0.96];
    const times = await send(rules, { perSecond: 8, seconds: FILL_SECONDS + seconds, ...network });
    const served = times.filter(
      (at) => at >= FILL_SECONDS * SECOND && at < (FILL_SECONDS + seconds) * SECOND,
    );
    expect(served.length / (5 * seconds)).toBeGreaterThanOrEqual(minShare);
    // Responses are delayed by different amounts, so the limit is checked from the start. A fixed window may end early.
    expect(times.filter((at, index) => index >= 5 * (Math.ceil(at / SECOND) + 1))).toEqual([]);
  });

  it("rejects nothing under the limit", async () => {
    expect(await send(rules, { perSecond: 4, isolateCount: 4 })).toHaveLength(40);
  });
});

it("still counts a reservation from its settlement", async () => {
  const site = await deploy({ rules: { hooks: { ...QUEUE, limit: 1 } } });
  const { limiter } = site.startIsolate();
  const { receipt = "" } = await limiter.reserve("hooks", "ann");
  await site.advance(2 * SECOND);
  const settledAt = site.now;
  await limiter.settle(receipt);
  expect((await limiter.reserve("hooks", "ann", { wait: "5s" })).success).toBe(true);
  expect(site.now - settledAt).toBeGreaterThanOrEqual(SECOND);
});
