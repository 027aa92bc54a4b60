/** A running request calls its owner only to change something, and rarely while the owner is unreachable. */
import { describe, expect, it } from "vitest";
import { deploy, HOUR, MINUTE, type Rules, type Scope, SECOND } from "../support/deployment.ts";
import { countTimers } from "../support/timers.ts";

const IP = "203.0.113.1";
const SLOTS = { algorithm: "concurrent", limit: 3, hold_max: "1h" };
const TOKENS = {
  limit: 10_000,
  window: "day",
  cost: { by: "response-json:tokens", hold: 8_000, max: 8_000 },
};

/** Streams for the given minutes. Without any, the stream never ends, as if its writer had failed. */
function worker({ createLimiter, rules, sleep }: Scope) {
  const limiter = createLimiter({ rules });
  const { fetch } = limiter.protect((request) => {
    const minutes = new URL(request.url).searchParams.get("minutes");
    const body = new ReadableStream({
      async start(controller) {
        if (minutes === null) {
          return;
        }
        await sleep(Number(minutes) * MINUTE);
        controller.enqueue(new TextEncoder().encode('{"tokens":100}'));
        controller.close();
      },
    });
    return new Response(body, { headers: { "Content-Type": "application/json" } });
  });
  return { limiter, fetch };
}

async function start(...rules: object[]) {
  const entries = rules.map((rule, index) => [`rule-${index}`, { match: { path: "/**" }, ...rule }]);
  const site = await deploy({ worker, rules: Object.fromEntries(entries) as Rules });
  return { site, fired: countTimers(site), isolate: site.startIsolate() };
}

it("a slot costs no call and no row between the start and the end of its download", async () => {
  const { site, isolate } = await start(SLOTS);
  const response = await isolate.fetch("/?minutes=59");
  await site.advance(SECOND);
  site.platform.takeMeter();
  await site.advance(58 * MINUTE);
  expect(site.platform.takeMeter().owner).toMatchObject({ calls: 0, rowsWritten: 0 });
  await response.text();
});

it("a slot that is not renewed stays taken until its download ends", async () => {
  const { site, isolate } = await start({ ...SLOTS, limit: 1 });
  const response = await isolate.fetch("/?minutes=59");
  const other = site.startIsolate("CDG");
  await site.advance(58 * MINUTE);
  expect((await other.fetch("/?minutes=0")).status).toBe(429);
  await site.advance(MINUTE - 8 * SECOND);
  const [waiting] = await Promise.all([other.fetch("/?minutes=0"), response.text()]);
  expect(waiting.status).toBe(200);
});

it("no timer outlasts hold_max and the hub connection", async () => {
  const { site, fired, isolate } = await start({ ...SLOTS, hold_max: "5s" });
  await isolate.fetch("/");
  await site.advance(30 * SECOND);
  const { count } = fired;
  await site.advance(HOUR);
  expect(count).toBeGreaterThan(0);
  expect(fired.count).toBe(count);
});

describe.each(["fail", "cut"] as const)("after network.%s()", (fault) => {
  it.each([
    ["a slot", [SLOTS]],
    ["a reserved cost", [TOKENS]],
    ["a slot and two reserved costs", [SLOTS, TOKENS, { ...TOKENS, window: "month" }]],
  ])("a stream with %s makes fewer than 200 calls in an hour", async (_, rules) => {
    const { site, isolate } = await start(...rules);
    const response = await isolate.fetch("/?minutes=59.5");
    site.network[fault]({ to: "owner" });
    await response.text();
    await site.advance(30 * SECOND);
    expect(site.network.calls({ to: "owner" }).length).toBeLessThan(200);
  });

  it("a reservation is renewed again within four minutes of the outage's end, and then settled", async () => {
    const { site, isolate } = await start(TOKENS);
    const response = await isolate.fetch("/?minutes=40");
    const heal = site.network[fault]({ to: "owner" });
    await site.advance(21.5 * MINUTE);
    heal();
    await site.advance(4 * MINUTE);
    const other = site.startIsolate("CDG");
    expect((await other.fetch("/?minutes=0")).headers.get("Retry-After")).toBe("1");
    await response.text();
    await site.advance(SECOND);
    expect((await other.limiter.peek("rule-0", IP)).remaining).toBe(9_900);
  });
});

it("a short outage at the time of a renewal does not end a reservation", async () => {
  const { site, isolate } = await start(TOKENS);
  const response = await isolate.fetch("/?minutes=5");
  await site.advance(55 * SECOND);
  const heal = site.network.fail({ to: "owner" });
  await site.advance(15 * SECOND);
  heal();
  await site.advance(45 * SECOND);
  site.network.fail({ from: "LHR", to: "owner" });
  await site.advance(30 * SECOND);
  expect((await site.startIsolate("CDG").fetch("/?minutes=0")).headers.get("Retry-After")).toBe("1");
  await response.text();
});
