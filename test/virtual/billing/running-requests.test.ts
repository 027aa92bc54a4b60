/** Quota that a running request has reserved is not spent, however long its handler takes. A dead request's quota is. */
import { describe, expect, it } from "vitest";
import { deploy, type Isolate, MINUTE, type Rules, type Scope, SECOND } from "../support/deployment.ts";

const IP = "203.0.113.1";
const TOKENS = {
  limit: 20_000,
  window: "day",
  cost: { by: "response-header:x-cost", hold: 8_000, max: 8_000 },
};
const SLOTS = { algorithm: "concurrent", limit: 2, hold_max: "10m" };

function worker({ createLimiter, load, rules, sleep }: Scope) {
  const limiter = createLimiter({ rules, plugins: [load("api").api] });
  async function handle({ url }: Request): Promise<Response> {
    const { status = 200, seconds = 0, cost = "500" } = Object.fromEntries(new URL(url).searchParams);
    await sleep(Number(seconds) * SECOND);
    return new Response(null, { status: Number(status), headers: { "x-cost": cost } });
  }
  const { fetch } = rules.work?.over
    ? limiter.protect(handle, "work", { costAfter: () => 0 })
    : limiter.protect(handle);
  // The login recipe passes no `ctx`, so its hub connections are brief.
  const route = (request: Request, env: never, ctx: ExecutionContext) =>
    request.url.includes("/login") ? fetch(request) : fetch(request as never, env, ctx);
  return { limiter, fetch: route };
}

async function start(rule: object, options: object = {}) {
  const site = await deploy({
    worker,
    rules: { work: { match: { path: "/**" }, ...rule } } as object as Rules,
    ...options,
  });
  return { site, first: site.startIsolate(), second: site.startIsolate() };
}

/** Starts requests that may be evicted or cancelled. */
const startRequests = ({ fetch }: Isolate, count: number, query: string) =>
  Promise.allSettled(Array.from({ length: count }, () => fetch(`/?${query}`)));

const getRetryAfter = async ({ fetch }: Isolate) => Number((await fetch("/")).headers.get("Retry-After"));

describe.each([
  ["a monthly budget", { ...TOKENS, window: "month" }, 0],
  ["a token bucket", { algorithm: "token-bucket", limit: 2, window: "1h", count: { status: [401] } }, 0],
  ["credits", { ...TOKENS, limit: 0 }, 20_000],
  ["slots", SLOTS, 0],
])("under %s", (_, rule, credits) => {
  async function startTwo(seconds: number) {
    const started = await start(rule);
    if (credits > 0) {
      await started.first.limiter.topUp("work", IP, credits, { carryOver: true });
    }
    await started.site.advance(3 * SECOND);
    return { ...started, running: startRequests(started.first, 2, `seconds=${seconds}`) };
  }

  it.each([15, 40, 400])("a request waits for two others that are %i s old", async (seconds) => {
    const { site, second, running } = await startTwo(seconds + 3);
    await site.advance(seconds * SECOND);
    expect((await second.fetch("/")).status).toBe(200);
    await running;
  });

  // Slots are not renewed, so their owner cannot tell a dead request from a running one.
  const maxWaitMs = rule === SLOTS ? 6 * SECOND : 2 * SECOND;

  it.each(["evict", "cancelInvocations"] as const)(
    `a request waits less than ${maxWaitMs} ms, two minutes after %s()`,
    async (end) => {
      const { site, first, second } = await startTwo(3_000);
      await site.advance(200 * SECOND);
      expect(await getRetryAfter(second)).toBe(1);
      first[end]();
      await site.advance(2 * MINUTE);
      const sentAt = site.now;
      expect((await second.fetch("/")).status).toBe(429);
      expect(site.now - sentAt).toBeLessThan(maxWaitMs);
    },
  );
});

it("a request keeps waiting while another caller briefly asks for the same quota", async () => {
  const { site, first, second } = await start({ ...TOKENS, limit: 10_000 });
  const running = first.fetch("/?seconds=4");
  await site.advance(SECOND);
  const waiting = second.fetch("/");
  await site.advance(SECOND);
  const reservation = await site.startIsolate().limiter.reserve("work", IP, { cost: 8_000 });
  expect([reservation.success, (await running).status, (await waiting).status]).toEqual([false, 200, 200]);
});

it("a queued request keeps its slot as a reservation", async () => {
  const { site, first, second } = await start({ limit: 1, window: "1h", over: "wait", wait_max: "10s" });
  const running = [first.fetch("/?seconds=5")];
  await site.advance(SECOND);
  running.push(first.fetch("/?seconds=200"));
  await site.advance(200 * SECOND);
  const responses = await Promise.all([...running, second.fetch("/")]);
  expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
});

describe("no slot is kept beyond hold_max", () => {
  it("if the isolate is evicted", async () => {
    const { site, first, second } = await start(SLOTS);
    void startRequests(first, 2, "seconds=3000");
    await site.advance(9.5 * MINUTE);
    first.evict();
    expect((await second.fetch("/")).status).toBe(429);
    await site.advance(30 * SECOND);
    expect((await second.fetch("/")).status).toBe(200);
  });

  it("if the isolate also holds a later slot", async () => {
    const { site, first, second } = await start({ ...SLOTS, hold_max: "190s" });
    void startRequests(first, 1, "seconds=3000");
    await site.advance(MINUTE);
    void startRequests(first, 1, "seconds=3000");
    await site.advance(131 * SECOND);
    expect((await second.fetch("/")).status).toBe(200);
  });
});

it("a running request costs one call and one row a minute", async () => {
  const { site, first } = await start(TOKENS);
  const running = first.fetch("/?seconds=700");
  await site.advance(30 * SECOND);
  site.platform.takeMeter();
  await site.advance(10 * MINUTE);
  expect(site.platform.takeMeter().owner).toMatchObject({ calls: 10, rowsWritten: 10 });
  await running;
});

it("a request that waits for a slot calls each hub at most once", async () => {
  const { site, first, second } = await start(SLOTS);
  const running = startRequests(first, 2, "seconds=40");
  await site.advance(3 * SECOND);
  site.platform.takeMeter();
  expect((await second.fetch("/")).status).toBe(429);
  await site.advance(2 * SECOND);
  expect(site.platform.takeMeter().hub.calls).toBeLessThanOrEqual(9);
  await running;
});

it.each([
  ["the right password, sent twice, causes no ban", 200, 200],
  ["a fifth failure bans the attempt that waits for it", 401, 429],
])("after four failed logins with a slow check, %s", async (_, status, afterWindow) => {
  const { site, first, second } = await start({
    limit: 5,
    window: "15m",
    block_for: "1h",
    count: { status: [401] },
  });
  for (let sent = 0; sent < 4; sent++) {
    await Promise.all([first.fetch("/login?status=401"), site.advance(15 * SECOND)]);
  }
  await Promise.all([
    first.fetch(`/login?seconds=3&status=${status}`),
    site.advance(1_500).then(() => second.fetch("/login")),
  ]);
  await site.advance(20 * MINUTE);
  expect((await second.fetch("/login")).status).toBe(afterWindow);
});

it("reservations neither send the quota warning nor use it up", async () => {
  const warnings: unknown[] = [];
  const WARN_QUEUE = { send: async (warning: unknown) => void warnings.push(warning) };
  const { site, first, second } = await start(
    { ...TOKENS, limit: 30_000, warn_at: 0.8 },
    { env: { WARN_QUEUE } },
  );
  const running = startRequests(first, 3, "seconds=18");
  await site.advance(15 * SECOND);
  await Promise.all([second.fetch("/"), running, site.advance(MINUTE)]);
  expect(warnings).toHaveLength(0);
  for (let sent = 0; sent < 3; sent++) {
    await first.fetch("/?cost=8000");
  }
  await site.advance(MINUTE);
  expect(warnings).toHaveLength(1);
});

it("replies that began 200 s before midnight keep the next day within its exact limit", async () => {
  const { site, first, second } = await start(TOKENS, { start: Date.parse("2027-01-06") - 200 * SECOND });
  const running = startRequests(first, 2, "cost=8000&seconds=260");
  await site.advance(210 * SECOND);
  await Promise.all([startRequests(second, 2, "cost=8000"), running]);
  await site.advance(MINUTE);
  expect((await first.limiter.peek("work", IP)).remaining).toBe(4_000);
});

it.each([
  [504, 0],
  [200, 1],
])("a job that responds with %i after 130 s costs %i credits", async (status, cost) => {
  const { site, first } = await start({ limit: 0, window: "month", usage: true, count: { status: "2xx" } });
  await first.limiter.topUp("work", IP, 10, { carryOver: true });
  await site.advance(3 * SECOND);
  expect((await first.fetch(`/?seconds=130&status=${status}`)).status).toBe(status);
  await site.advance(MINUTE);
  expect((await first.limiter.usage("work", IP)).allowed).toBe(cost);
  expect((await first.limiter.peek("work", IP)).credits).toBe(10 - cost);
});

it("reservations that have used up a lease are not taken for a lost lease", async () => {
  const cost = { by: "response-header:x-cost", hold: 1, max: 1_000 };
  const { site, first, second } = await start({ limit: 32, window: "day", cost });
  for (let sent = 0; sent < 12; sent++) {
    await Promise.all([first.fetch("/?cost=1"), site.advance(200)]);
  }
  const running = startRequests(first, 1, "cost=0&seconds=80");
  await site.advance(35 * SECOND);
  await second.fetch("/?cost=19");
  await site.advance(SECOND);
  expect(await getRetryAfter(second)).toBe(1);
  await running;
});

it.each([
  ["slots", SLOTS],
  ["count", { limit: 2, window: "1h", count: { status: [401] } }],
  ["a budget", TOKENS],
])("under %s, a request keeps waiting when the wait of an earlier one ends", async (_, rule) => {
  const { site, first, second } = await start(rule);
  const running = [first.fetch("/?seconds=4"), second.fetch("/?seconds=60")];
  await site.advance(SECOND);
  const earlier = second.fetch("/?seconds=1");
  await site.advance(2.2 * SECOND);
  const later = second.fetch("/");
  expect([(await earlier).status, (await later).status]).toEqual([200, 200]);
  await Promise.all(running);
});

it("reserve without a wait gets a short retry time just after another isolate's request", async () => {
  const site = await deploy({ rules: { api: { match: false, limit: 6, window: "month", lease: 0 } } });
  const [{ limiter }, other] = [site.startIsolate(), site.startIsolate()];
  await limiter.reserve("api", "ann", { cost: 3 });
  await other.limiter.limit("api", "ann");
  expect(await limiter.reserve("api", "ann", { cost: 3 })).toMatchObject({ success: false, retryAfter: 1 });
});

it.each(["acquire", "limit"] as const)(
  "%s returns no ticket to a caller that does not wait",
  async (method) => {
    const site = await deploy({ rules: { api: { match: false, limit: 6, window: "month", lease: 0 } } });
    const { service } = site.startIsolate();
    // The owner holds the second call until it knows what the first has used.
    await service.limit({ rule: "api", key: "ann", cost: 2 });
    const decision = await service[method]({ rule: "api", key: "ann", cost: 5, holdMs: MINUTE });
    expect([decision.success, decision.ticket]).toEqual([false, undefined]);
  },
);

it("reserve without a wait counts a request that was allowed a moment ago in its retry time", async () => {
  const other = { match: { path: "/**" }, limit: 100, window: "month", exact: true } as const;
  const site = await deploy({ rules: { api: { ...other, limit: 3 }, other } });
  const { limiter, fetch } = site.startIsolate();
  await limiter.reserve("api", IP);
  // For a moment, the owner expects that the other rule may reject this request.
  await fetch("/");
  const { reset, retryAfter } = await limiter.reserve("api", IP, { cost: 3 });
  expect(Math.abs(site.now + retryAfter * SECOND - reset)).toBeLessThan(2 * SECOND);
});
