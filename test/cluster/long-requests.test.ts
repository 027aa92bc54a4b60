/** The limiter in requests that the platform cancels, or that reach their limit on calls. */
import { once } from "node:events";
import { join } from "node:path";
import { expect, it, vi } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { until } from "./client.ts";
import { takeViolations } from "./violations.ts";
import { startWorkers } from "./workers.ts";

/** The hub counts the connections of isolates, which live in the same isolate here. */
const CODE = `
import { createLimiter, RegionHub as Hub } from "onecount";
export { KeyOwner } from "onecount";

const hub = { opened: 0, closed: 0 };
export class RegionHub extends Hub {
  fetch(request) {
    if (request.url.includes("/watch")) hub.opened += 1;
    return super.fetch(request);
  }
  webSocketClose(socket, code) {
    hub.closed += 1;
    return super.webSocketClose(socket, code);
  }
}

const limiter = createLimiter();
const limited = limiter.protect({ fetch: () => Response.json(hub) });

export default {
  fetch(request, env, ctx) {
    const { pathname } = new URL(request.url);
    if (pathname === "/hub") return Response.json(hub);
    if (pathname === "/cancelled") productionRules.cancelAfter(1_000);
    if (pathname !== "/socket") return limited.fetch(request, env, ctx);
    const { 0: client, 1: server } = new WebSocketPair();
    server.accept();
    server.addEventListener("message", async ({ data }) => {
      const { ownCalls, rule, key } = JSON.parse(data);
      for (let call = 0; call < (ownCalls ?? 0); call += 1) await env.REGION_HUB.getByName("enam").moment(0);
      const decision = await limiter.limit(rule, key, { connection: server });
      server.send(JSON.stringify(decision));
    });
    return new Response(null, { status: 101, webSocket: client });
  },
};
`;
/** Each message under these rules costs one call. */
const exact = { window: "30d", algorithm: "fixed-window", threshold: 1, lease: 0, grace: 0 };
const RULES = {
  site: { match: { path: "/**" }, limit: 100_000, window: "1h" },
  patient: { ...exact, limit: 100_000, deadline: "10s" },
  small: { ...exact, limit: 5, deadline: "2s" },
};
const worker = { code: CODE, variables: { RULES } };
const output: string[] = [];
const urls = await startWorkers(
  { cancelled: worker, exhausted: worker },
  { alias: { onecount: join(ROOT, ENTRIES.index) }, onOutput: (line) => output.push(line) },
);

const getHub = async (url: string): Promise<{ opened: number; closed: number }> =>
  (await fetch(url)).json() as never;

interface Reply {
  readonly success?: boolean;
  readonly source?: string;
  readonly reconnect?: true;
}

async function connect(url: string): Promise<(message: object) => Promise<Reply>> {
  const socket = new WebSocket(url.replace("http", "ws"));
  await once(socket, "open");
  return async (message) => {
    socket.send(JSON.stringify(message));
    return JSON.parse((await once(socket, "message"))[0].data);
  };
}

it("an isolate reconnects to its hub after the request that held the connection is cancelled", async () => {
  await getHub(`${urls.cancelled}/cancelled`);
  await vi.waitFor(
    async () => expect(await getHub(`${urls.cancelled}/hub`)).toEqual({ opened: 1, closed: 1 }),
    20_000,
  );
  await until("the second connection", async () => (await getHub(`${urls.cancelled}/`)).opened === 2);
});

it("a connection without calls left is rejected, and does not disturb other connections", async () => {
  const send = await connect(`${urls.exhausted}/socket`);
  // The host's own code uses up the calls before the limiter has connected to its hub.
  const first = await send({ ownCalls: 1_000, rule: "small", key: "ann" });
  expect(first).toMatchObject({ success: false, source: "fallback", reconnect: true });
  await vi.waitFor(() => expect(takeViolations()).toEqual([expect.stringContaining("call-limit")]), 20_000);
  const replies = [first];
  while (replies.length < 30) {
    replies.push(await send({ rule: "small", key: "ann" }));
  }
  expect(replies.filter(({ success }) => success)).toHaveLength(0);
  expect(replies.every(({ reconnect }) => reconnect)).toBe(true);
  expect(output.filter((line) => line.includes('"event":"call-limit"'))).toHaveLength(1);

  const sendOnNew = await connect(`${urls.exhausted}/socket`);
  expect(await sendOnNew({ rule: "small", key: "ann" })).toMatchObject({ success: true, source: "owner" });
  expect(await sendOnNew({ rule: "patient", key: "bob" })).toMatchObject({ success: true, source: "owner" });
  await vi.waitUntil(async () => (await getHub(`${urls.exhausted}/hub`)).opened === 1, 15_000);
});
