/** What the leases of a token bucket do for its client. */
import { expect, it } from "vitest";
import type { Case, Exchange, Rule } from "../models/plain-object/case.ts";
import { judge } from "../models/plain-object/checks.ts";
import { runOnecount } from "../models/plain-object/onecount.ts";
import { runPlain } from "../models/plain-object/plain.ts";
import { runCase, type Worker } from "../models/plain-object/send.ts";
import { deploy, SECOND } from "../support/deployment.ts";
import { CLIENT_IP } from "../support/single-rule.ts";

const BUCKET = { algorithm: "token-bucket", limit: 600, window: "1m", burst: 100 } as const;

/** An isolate takes leases for calls of `limit` only once it is busy. */
const WARM_UP = 72;

function createCase(rule: Rule, gapMs: number, length: number): Case {
  const arrivals = Array.from({ length }, (_, index) => ({
    atMs: index * gapMs,
    client: 0,
    isolate: index % 4,
    cost: 1,
  }));
  return { rules: [rule], api: "call", isolates: 4, pops: 4, arrivals };
}

const getLongestWait = (exchanges: readonly Exchange[]): number =>
  Math.max(...exchanges.map(({ arrivedAt, decidedAt }) => decidedAt - arrivedAt));

it.each([false, true])("a client at half of the rate does not wait (exact: %s)", async (exact) => {
  const exchanges = await runOnecount(createCase({ ...BUCKET, exact }, 200, 120));
  expect(exchanges.every(({ isAllowed }) => isAllowed)).toBe(true);
  expect(getLongestWait(exchanges.slice(WARM_UP))).toBe(0);
});

it("a client at twice the rate gets its quota, and waits for less than a second", async () => {
  const testCase = createCase({ ...BUCKET, exact: true }, 50, 400);
  const exchanges = await runOnecount(testCase);
  expect(judge(testCase, exchanges, await runPlain(testCase))).toEqual([]);
  expect(getLongestWait(exchanges)).toBeLessThan(1_000);
});

it("the replacement for Cloudflare's binding uses leases if it gets the request", async () => {
  const site = await deploy({
    worker({ createLimiter, load }): Worker {
      const binding = load("adapters").createRateLimitBinding(
        createLimiter({ rules: { api: BUCKET } }),
        "api",
      );
      return {
        async handle(_, request, _ctx, onDecided) {
          const { success } = await binding.limit({ key: "ann", request });
          onDecided({ isAllowed: success, isFallback: false });
        },
      };
    },
  });
  const exchanges = await runCase(site, createCase(BUCKET, 400, 140));
  expect(getLongestWait(exchanges.slice(WARM_UP))).toBe(0);
});

it("a paced client is not rejected after more isolates are evicted than its bucket holds tokens", async () => {
  const rules = { api: { ...BUCKET, match: { path: "/" }, burst: 16 } } as const;
  const site = await deploy({ rules });
  const statuses = new Set<number>();
  for (const [count, rounds] of [
    [20, 4],
    [1, 30],
  ] as const) {
    const isolates = Array.from({ length: count }, () => site.startIsolate("LHR"));
    for (const isolate of Array.from({ length: rounds }, () => isolates).flat()) {
      statuses.add((await isolate.fetch("/")).status);
      await site.advance(200);
    }
    for (const isolate of isolates) {
      isolate.evict();
    }
  }
  expect([...statuses]).toEqual([200]);
});

/** One isolate holds a lease and becomes unreachable. The bucket then refills, except for that lease. */
async function loseLease() {
  const cost = { by: "header:x-cost", max: BUCKET.burst } as const;
  const site = await deploy({
    rules: { api: { ...BUCKET, limit: 200, match: { path: "/" }, exact: true, cost } },
  });
  const [holder, other] = site.startIsolates(2);
  for (let sent = 0; sent < 30; sent++) {
    await holder.fetch("/", { headers: { "x-cost": "1" } });
    await site.advance(400);
  }
  const heal = site.network.fail({ from: holder });
  const sendLarge = () => other.fetch("/", { headers: { "x-cost": "98" } });
  return { site, holder, other, heal, sendLarge };
}

it("Retry-After is the time at which a cost fits that needs the tokens of a lost lease", async () => {
  const { site, holder, sendLarge } = await loseLease();
  holder.evict();
  const retryMs = Number((await sendLarge()).headers.get("retry-after")) * SECOND;
  const retryAt = site.now + retryMs;
  await site.advance(retryMs - 2 * SECOND);
  expect((await sendLarge()).status).toBe(429);
  await site.advanceTo(retryAt);
  expect((await sendLarge()).status).toBe(200);
});

it("a rejected reservation gets that time too", async () => {
  const { site, holder, other } = await loseLease();
  holder.evict();
  const reserve = () => other.limiter.reserve("api", CLIENT_IP, { cost: 98 });
  const { success, retryAfter } = await reserve();
  expect(success).toBe(false);
  await site.advance(Number(retryAfter) * SECOND);
  expect((await reserve()).success).toBe(true);
});

it("that cost is allowed as soon as the lost lease is reported", async () => {
  const { site, holder, heal, sendLarge } = await loseLease();
  expect((await sendLarge()).status).toBe(429);
  heal();
  await holder.fetch("/", { headers: { "x-cost": "1" } });
  await site.advance(4.5 * SECOND);
  expect((await sendLarge()).status).toBe(200);
});
