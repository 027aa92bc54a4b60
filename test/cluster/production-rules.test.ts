/** The emulation of production's rules: each rule is enforced, and each violation is reported. */
import { once } from "node:events";
import { expect, it, vi } from "vitest";
import { takeViolations } from "./violations.ts";
import { startWorkers } from "./workers.ts";

const CODE = `
import { DurableObject, waitUntil, WorkerEntrypoint } from "cloudflare:workers";

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const state = { closedSockets: 0, ticks: 0, hasRunFinally: false };

async function measureClock(env) {
  const start = Date.now();
  const work = () => {
    for (let round = 0; round < 3_000; round += 1) crypto.getRandomValues(new Uint8Array(16_384));
    return Date.now() - start;
  };
  const afterWork = work();
  const afterTimers = [];
  for (const ms of [0.9, 5.9, -1]) {
    await sleep(ms);
    afterTimers.push(work());
  }
  const others = [new Date().getTime() - start, performance.now() - start];
  await env.REGION_HUB.getByName("slow").wait(20);
  return { afterWork, afterTimers, others, movesWithIo: Date.now() - start >= 20 };
}

async function spin() {
  const end = Date.now() + 1.5;
  while (Date.now() < end) await sleep(end - Date.now());
}

async function countCalls(call, attempts) {
  for (let calls = 0; calls < attempts; calls += 1) {
    const error = await call().then(() => undefined, (error) => error.message);
    if (error !== undefined) return { calls, error };
  }
  return { calls: attempts };
}
const callObject = (env, attempts) => countCalls(() => env.REGION_HUB.getByName("callee").ping(), attempts);

async function holdSocket(env) {
  const { webSocket } = await env.REGION_HUB.getByName("socket").fetch("https://hub/", { headers: { Upgrade: "websocket" } });
  webSocket.accept();
  setInterval(() => (state.ticks += 1), 5);
  try {
    await sleep(600_000);
  } finally {
    state.hasRunFinally = true;
  }
}

export class RegionHub extends DurableObject {
  ping() {}
  wait(ms) { return sleep(ms); }
  fetch() {
    const { 0: client, 1: server } = new WebSocketPair();
    this.ctx.acceptWebSocket(server);
    return new Response(null, { status: 101, webSocket: client });
  }
  webSocketClose() { state.closedSockets += 1; }
  webSocketError() { state.closedSockets += 1; }
}
export class KeyOwner extends DurableObject {
  measureClock() { return measureClock(this.env); }
  callObject(attempts) { return callObject(this.env, attempts); }
}

const routes = {
  "/clock": (env) => measureClock(env),
  "/object-clock": (env) => env.KEY_OWNER.getByName("a").measureClock(),
  "/spin": (_, ctx) => ctx.waitUntil(spin()),
  "/calls": (env) => callObject(env, 1_001),
  "/object-calls": (env) => env.KEY_OWNER.getByName("a").callObject(600),
  "/invocations": (env) => countCalls(() => env.ORIGIN.fetch("https://origin/").then((response) => response.text()), 40),
  "/cancel-ctx": (env, ctx) => (productionRules.cancelAfter(500), ctx.waitUntil(holdSocket(env))),
  "/cancel-import": (env) => (productionRules.cancelAfter(500), waitUntil(holdSocket(env))),
  "/state": () => sleep(20).then(() => state),
};

async function handle(request, env, ctx) {
  const { pathname, search } = new URL(request.url);
  if (pathname !== "/socket") return Response.json((await routes[pathname](env, ctx)) ?? null);
  const { 0: client, 1: server } = new WebSocketPair();
  server.accept();
  productionRules.cancelAfter(500);
  server.addEventListener("close", () => server.close());
  if (search === "?hold") ctx.waitUntil(holdSocket(env));
  server.addEventListener("message", async () => server.send(JSON.stringify(await callObject(env, 600))));
  return new Response(null, { status: 101, webSocket: client });
}
`;
const urls = await startWorkers({
  object: { code: `${CODE} export default { fetch: handle };`, origin: "origin" },
  socket: { code: `${CODE} export default { fetch: handle };` },
  class: {
    code: `${CODE} export default class extends WorkerEntrypoint { fetch(request) { return handle(request, this.env, this.ctx); } }`,
    origin: "origin",
  },
  origin: { code: `export default { fetch: () => new Response("ok") };`, classes: [] },
});

const get = async (path: string, site = "object"): Promise<Record<string, unknown>> =>
  (await fetch(`${urls[site]}${path}`)).json() as Promise<Record<string, unknown>>;

/** workerd's output may arrive after its response. */
const expectViolation = (text: string): Promise<void> =>
  vi.waitFor(() => expect(takeViolations()).toEqual([expect.stringContaining(text)]), 20_000);

const TOO_MANY_CALLS = "Too many API requests by single Worker invocation.";

it.each([
  ["a handler object", "/clock", "object"],
  ["a class Worker", "/clock", "class"],
  ["a Durable Object", "/object-clock", "object"],
])("in %s the clock moves only with I/O and by whole milliseconds of timers", async (_, path, site) => {
  expect(await get(path, site)).toEqual({
    afterWork: 0,
    afterTimers: [0, 5, 5],
    others: [5, 5],
    movesWithIo: true,
  });
});

it("a loop that sleeps for less than a millisecond is reported", async () => {
  await get("/spin");
  await expectViolation("busy-loop: 100 timers in a row did not move the clock, with a delay of 0.5 ms");
});

it.each([
  ["ctx.waitUntil", "/cancel-ctx", "object"],
  ["the imported waitUntil", "/cancel-import", "class"],
])("cancelling work under %s ends its timers and sockets, and runs no finally", async (_, path, site) => {
  await get(path, site);
  await vi.waitUntil(async () => (await get("/state", site)).closedSockets === 1, 20_000);
  const { ticks } = await get("/state", site);
  expect(ticks).toBeGreaterThan(0);
  expect(await get("/state", site)).toMatchObject({ ticks, hasRunFinally: false });
});

it("a request with a WebSocket is cancelled only after that has closed", async () => {
  const socket = new WebSocket(`${urls.socket}/socket?hold`.replace("http", "ws"));
  await once(socket, "open");
  // So many ticks take twice the grace period.
  await vi.waitUntil(async () => Number((await get("/state", "socket")).ticks) > 200, 20_000);
  socket.close();
  await vi.waitUntil(async () => (await get("/state", "socket")).closedSockets === 1, 20_000);
  expect(await get("/state", "socket")).toMatchObject({ hasRunFinally: false });
});

it("a request's 1,001st call fails and is reported", async () => {
  expect(await get("/calls")).toEqual({ calls: 1_000, error: TOO_MANY_CALLS });
  await expectViolation("call-limit");
});

it("all messages of a WebSocket in a Worker share the calls of one request", async () => {
  const socket = new WebSocket(`${urls.object}/socket`.replace("http", "ws"));
  await once(socket, "open");
  const send = async (): Promise<unknown> => {
    socket.send("call");
    return JSON.parse((await once(socket, "message"))[0].data);
  };
  expect([await send(), await send()]).toEqual([{ calls: 600 }, { calls: 400, error: TOO_MANY_CALLS }]);
  socket.close();
  await expectViolation("call-limit");
});

it("each request to a Durable Object resets its count of calls", async () => {
  expect([await get("/object-calls"), await get("/object-calls")]).toEqual([{ calls: 600 }, { calls: 600 }]);
});

it.each(["object", "class"])("a request cannot invoke a 33rd Worker (%s)", async (site) => {
  expect(await get("/invocations", site)).toEqual({ calls: 31, error: "Subrequest depth limit exceeded." });
  await expectViolation("invocation-limit");
});
