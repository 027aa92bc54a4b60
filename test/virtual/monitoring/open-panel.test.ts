/** What the stream of a selected client costs, and which changes make it read the client again. */
import { expect, it } from "vitest";
import type { LiveClient, LiveMessage } from "../../../plugins/api/logic/dashboard-stream.ts";
import { EventStreamReader } from "../../../plugins/dashboard/page/stream/event-stream.ts";
import { getFreePlanShares, sumCounts } from "../../../simulation/virtual-platform/meter.ts";
import { DAY, MINUTE, SECOND } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const ip = "203.0.113.9";
const { at, advance, getSite } = deployForEachTest({
  rules: { api: { match: { path: "/**" }, limit: 1_000, window: "month" } },
  worker({ createLimiter, load, rules }) {
    const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard] });
    return { limiter, ...limiter.protect(() => new Response("ok")) };
  },
});
const { code, http, fetch } = at("ORD");

/** Returns the stream's messages about the client, as they arrive. */
async function openPanel(): Promise<readonly LiveClient[]> {
  const body = JSON.stringify({ rule: "api", key: ip });
  const response = await at("LHR").fetchApi("/v1/live", { method: "POST", body });
  const events = new EventStreamReader();
  const clients: LiveClient[] = [];
  const write = (text: string): void => {
    const messages = events.read(text).map((data): LiveMessage => JSON.parse(data));
    clients.push(...messages.filter((message) => message.kind === "client"));
  };

  void response.body
    ?.pipeThrough(new TextDecoderStream())
    .pipeTo(new WritableStream({ write }))
    .catch(() => undefined);
  await advance(30 * SECOND);
  return clients;
}

it.each([0, 3, 1_001])("does not read a client again that has stopped after %i requests", async (count) => {
  if (count > 0) {
    await code("limit", "api", ip, { cost: count - 1 });
    await fetch("/", { ip });
  }
  const panels = [await openPanel(), await openPanel()];
  const reads = panels.map(({ length }) => length);

  getSite().platform.takeMeter();
  await advance(5 * MINUTE);
  const shares = getFreePlanShares(sumCounts(Object.values(getSite().platform.takeMeter())));
  expect(panels.map(({ length }) => length)).toEqual(reads);
  expect((Math.max(...Object.values(shares)) * DAY) / (5 * MINUTE)).toBeLessThan(0.05);
});

it.each([
  ["a request", () => fetch("/", { ip }), { count: 1 }],
  ["a top-up from code", () => code("topUp", "api", ip, 5), { limit: 1_005 }],
  ["a set count from code", () => code("setCount", "api", ip, 40), { count: 40 }],
  ["an override from code", () => code("override", "api", ip, 7, "1h"), { limit: 7 }],
  ["a rule change", () => http("rules/api", { limit: 2_000, seconds: 600 }), { limit: 2_000 }],
  [
    "the ban of its network from code",
    () => code("block", "api", "203.0.113.0/24", "1h", { network: true }),
    { bannedUntil: expect.any(Number) },
  ],
])("shows %s within seconds", async (_, change, account) => {
  const clients = await openPanel();
  await change();
  await advance(4 * SECOND);
  expect(clients.at(-1)?.accounts).toMatchObject([account]);
});

it("shows a top-up that closely follows a reset", async () => {
  const clients = await openPanel();
  await code("reset", "api", ip);
  await advance(10 * SECOND);
  await code("topUp", "api", ip, 5);
  await advance(4 * SECOND);
  expect(clients.at(-1)?.accounts).toMatchObject([{ limit: 1_005 }]);
});

it.each([
  ["a ban", () => code("block", "api", ip, "20s")],
  ["an override", () => code("override", "api", ip, 7, "20s")],
  ["a rule change", () => http("rules/api", { limit: 2_000, seconds: 20 })],
])("shows the end of %s", async (_, change) => {
  const clients = await openPanel();
  await change();
  await advance(24 * SECOND);
  expect(clients.at(-1)?.accounts).toMatchObject([{ limit: 1_000, bannedUntil: null }]);
});

it("reads a client that keeps sending rarely, says so, and still shows an operator's change at once", async () => {
  const clients = await openPanel();
  for (let second = 0; second < 300; second += 1) {
    await Promise.all([fetch("/", { ip }), advance(SECOND)]);
  }
  expect(clients.filter(({ isOutdated }) => !isOutdated).length).toBeLessThan(20);
  expect(clients.at(-1)?.isOutdated).toBe(true);

  await http("override", { rule: "api", key: ip, limit: 7, seconds: 600 });
  await advance(4 * SECOND);
  expect(clients.at(-1)?.accounts).toMatchObject([{ limit: 7 }]);
});
