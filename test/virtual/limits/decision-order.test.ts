/** A request is screened, paid for and reported in the same order, whatever its isolate already knows. */
import { describe, expect, it, vi } from "vitest";
import { type Deployment, deploy, type Isolate, MINUTE, SECOND } from "../support/deployment.ts";

const BANNED_NETWORK = "198.51.100.0/24";
const BANNED_IP = "198.51.100.7";
const RESPONSE_COST = { by: "response-header:x-cost", hold: 1, max: 10 } as const;

/** Starts an isolate. A connected one has already received its hub's lists. */
async function startIsolate<W>(site: Deployment<W>, isConnected: boolean): Promise<Isolate<W>> {
  const isolate = site.startIsolate();
  if (isConnected) {
    await isolate.fetch("/unlimited");
    await site.advance(SECOND);
  }
  return isolate;
}

const ISOLATES = [
  ["control: in a connected isolate", true],
  ["in a new isolate", false],
] as const;

describe("requests from a banned network do not ban the account that they name", () => {
  it.each(ISOLATES)("%s", async (_, isConnected) => {
    const site = await deploy({
      rules: {
        login: { match: { path: "/" }, key: ["header:x-user"], limit: 5, window: "15m", block_for: "1h" },
      },
    });
    await site.startIsolate().limiter.block("login", BANNED_NETWORK, "24h", { network: true });
    const isolate = await startIsolate(site, isConnected);
    const headers = { "x-user": "ann" };
    const responses = await Promise.all(
      Array.from({ length: 6 }, () => isolate.fetch("/", { ip: BANNED_IP, headers })),
    );
    expect(responses.filter(({ ok }) => ok)).toEqual([]);
    await site.advance(MINUTE);
    expect((await site.startIsolate().fetch("/", { headers })).status).toBe(200);
  });
});

describe('a banned network is rejected under missing = "skip"', () => {
  it.each(ISOLATES)("%s", async (_, isConnected) => {
    const site = await deploy({
      rules: {
        api: { match: { path: "/" }, key: ["header:x-api-key"], missing: "skip", limit: 100, window: "1m" },
      },
    });
    await site.startIsolate().limiter.block("api", BANNED_NETWORK, "24h", { network: true });
    const isolate = await startIsolate(site, isConnected);
    const responses = await Promise.all(
      Array.from({ length: 50 }, () => isolate.fetch("/", { ip: BANNED_IP })),
    );
    expect(responses.filter(({ ok }) => ok).length).toBe(0);
  });
});

describe("the request that moves a first purchase is reported once", () => {
  it.each(ISOLATES)("%s", async (_, isConnected) => {
    const observed: boolean[] = [];
    const site = await deploy({
      worker: ({ createLimiter }) => {
        const limiter = createLimiter({
          plugins: [{ name: "observer", onDecision: ({ allowed }) => void observed.push(allowed) }],
          rules: {
            api: { match: { path: "/" }, key: ["header:x-api-key"], limit: 0, window: "month", usage: true },
          },
        });
        return { limiter, fetch: limiter.protect(() => new Response("ok")).fetch };
      },
    });
    const shop = site.startIsolate().limiter;
    await shop.topUp("api", "k1", 100, { carryOver: true });
    const isolate = await startIsolate(site, isConnected);
    expect((await isolate.limiter.limit("api", "k1")).success).toBe(true);
    await site.advance(2 * MINUTE);
    const { allowed, rejected } = await shop.usage("api", "k1");
    expect({ observed, allowed, rejected }).toEqual({ observed: [true], allowed: 1, rejected: 0 });
  });
});

it("a disconnected isolate that learns of a first purchase after a rejection records no rejection", async () => {
  const site = await deploy({
    rules: { api: { key: ["header:x-api-key"], limit: 0, window: "month", usage: true } },
  });
  const { limiter } = await startIsolate(site, true);
  await site.advance(MINUTE);
  await site.startIsolate().limiter.topUp("api", "k1", 100, { carryOver: true });
  expect((await limiter.limit("api", "k1")).success).toBe(true);
  await site.advance(2 * MINUTE);
  expect(await limiter.usage("api", "k1")).toMatchObject({ allowed: 1, rejected: 0 });
});

it("a new isolate rejects a banned network on a route whose rule skips other requests without calling back", async () => {
  const cost = vi.fn(() => 1);
  const site = await deploy({
    worker: ({ createLimiter }) => {
      const limiter = createLimiter({
        rules: {
          api: { match: false, key: ["header:x-api-key"], missing: "skip", limit: 100, window: "1m" },
        },
      });
      return { limiter, fetch: limiter.protect(() => new Response("ok"), "api", { cost }).fetch };
    },
  });
  await site.startIsolate().limiter.block("api", BANNED_NETWORK, "24h", { network: true });
  expect((await site.startIsolate().fetch("/")).status).toBe(200);
  expect(cost).not.toHaveBeenCalled();
  expect((await site.startIsolate().fetch("/", { ip: BANNED_IP })).status).toBe(429);
});

describe("a new isolate waits for a slow hub no longer than the rule's deadline", () => {
  it.each([
    ["control: with a fixed cost", {}],
    ["with a cost from the response", { cost: RESPONSE_COST }],
  ])("%s", async (_, fields) => {
    const rule = { limit: 1_000, window: "1m", algorithm: "fixed-window", deadline: "50ms" } as const;
    const site = await deploy({ rules: { api: { match: { path: "/" }, ...rule, ...fields } } });
    site.network.slow({ to: "hub" }, 2 * SECOND);
    const since = site.now;
    await site.startIsolate().fetch("/");
    expect(site.now - since).toBe(50);
  });
});

describe("on_failure decides once the rule's deadline has passed", () => {
  it.each([
    ["control: for a customer without credits", false],
    ["for a customer with credits", true],
  ])("%s", async (_, hasCredits) => {
    const site = await deploy({
      worker: ({ createLimiter }) => {
        const limiter = createLimiter({
          rules: { api: { limit: 100, window: "day", deadline: "1s", cost: RESPONSE_COST } },
        });
        const handler = () => new Response("ok", { headers: { "x-cost": "1" } });
        return { limiter, fetch: limiter.protect(handler, "api", { key: () => "ann" }).fetch };
      },
    });
    const isolate = site.startIsolate();
    if (hasCredits) {
      await isolate.limiter.topUp("api", "ann", 100, { carryOver: true });
    }
    await isolate.fetch("/");
    await site.advance(20 * SECOND);
    site.network.cut({ to: "owner" });
    const since = site.now;
    await isolate.fetch("/");
    expect(site.now - since).toBe(SECOND);
  });
});
