/** The manual's limits on open WebSockets, with real clients. `virtual/limits/socket-slots.test.ts` has the cases that take hours. */
import { once } from "node:events";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { readRepositoryFile } from "../package/docs.ts";
import { useTestClock } from "./test-clock.ts";
import { runWorkers } from "./workers.ts";

const section = readRepositoryFile("docs/reference/rules.md").split("### Limit open WebSockets")[1] as string;
const [WORKER = "", ROOM = ""] = Array.from(section.matchAll(/^```ts\n(.*?)^```$/gms), ([, code]) => code);
const ROOM_CONTEXT = /<!-- sample\n(.*?)-->/s.exec(section)?.[1];

const OWNER = 'export { KeyOwner } from "onecount";';
const BROKEN_OWNER = `
import { DurableObject as Base } from "cloudflare:workers";
export class KeyOwner extends Base {
  constructor() { throw new Error("Durable Object is overloaded. Too many requests queued."); }
}`;

/** The hub's class also stands in for the application's own Durable Object. */
const HOST_OF_ROOM = `
import { RegionHub as Hub } from "onecount";
export class RegionHub extends Hub {
  room = this.ctx.id.name === "room" ? new Room(this.ctx, this.env) : undefined;
  fetch(request) { return this.room ? this.room.fetch(request) : super.fetch(request); }
  alarm(...args) { return this.room ? this.room.alarm() : super.alarm(...args); }
  webSocketClose(...args) { return this.room ? this.room.webSocketClose(...args) : super.webSocketClose(...args); }
}`;
const ROOM_WORKER = `${ROOM_CONTEXT}${ROOM}${OWNER}${HOST_OF_ROOM}
export default { fetch: (request, env) => env.REGION_HUB.getByName("room").fetch(request) };`;

/** The path selects the socket that `reserve` gets, and is also the rule's name. */
const USES = ["accepted", "early", "late", "hibernating", "forwarded", "client", "failed", "settled"];
const ANY_USE = `
import { DurableObject } from "cloudflare:workers";
import { createLimiter, toResponse } from "onecount";
${OWNER}${HOST_OF_ROOM}
const rule = { match: false, algorithm: "concurrent", limit: 1, hold_max: "1h" };
const limiter = createLimiter({ rules: Object.fromEntries(${JSON.stringify(USES)}.map((use) => [use, rule])) });

class Room extends DurableObject {
  async fetch(request) {
    const { 0: client, 1: server } = new WebSocketPair();
    if (request.url.endsWith("/hibernating")) {
      const slot = await limiter.reserve("hibernating", "ann", { connection: server });
      if (!slot.success) return toResponse(slot);
    }
    this.ctx.acceptWebSocket(server);
    return new Response(null, { status: 101, webSocket: client });
  }
  webSocketClose(socket) { socket.close(1000); }
}

export default {
  async fetch(request, env, ctx) {
    const use = new URL(request.url).pathname.slice(1);
    if (use === "clock") {
      setTestClock(Number(await request.text()));
      // The timers of other requests poll the clock, and run before this one.
      return new Response(await scheduler.wait(60));
    }
    if (use === "used") return Response.json((await limiter.peek(request.url.split("?")[1], "ann")).used);

    const room = env.REGION_HUB.getByName("room");
    if (use === "hibernating") return room.fetch(request);
    if (use === "middleware") return limiter.protect(() => room.fetch(request), "forwarded").fetch(request, env, ctx);
    if (use === "forwarded") {
      const response = await room.fetch(request);
      const slot = await limiter.reserve(use, "ann", { connection: response.webSocket });
      return slot.success ? response : toResponse(slot);
    }

    const { 0: client, 1: server } = new WebSocketPair();
    if (use === "early") server.accept();
    const slot = await limiter.reserve(use, "ann", { connection: use === "client" ? client : server });
    if (!slot.success) return toResponse(slot);
    if (use === "settled") await limiter.settle(slot.receipt);
    if (use === "failed" || use === "settled") return new Response(null, { status: 502 });

    const accept = () => {
      server.accept({ allowHalfOpen: true });
      server.addEventListener("message", ({ data }) => server.send(data));
      server.addEventListener("close", () => server.close(4000));
    };
    if (use === "late") setTimeout(accept, 40_000);
    else accept();
    return new Response(null, { status: 101, webSocket: client });
  },
};`;

const bundles = new Map<string, Buffer>();

async function start(code: string, variables = {}) {
  const log: string[] = [];
  const { urls, stop } = await runWorkers(
    { main: { code: code.replace(', wait: "5s"', ""), variables } },
    {
      alias: { onecount: join(ROOT, ENTRIES.index) },
      plugins: [useTestClock({ firesTimers: true })],
      bundles,
      onOutput: (line) => log.push(line),
    },
  );
  onTestFinished(stop);

  /** Resolves to `undefined` if the handshake is refused. */
  const connect = (path = "/", headers = {}) =>
    new Promise<WebSocket | undefined>((resolve) => {
      const init = { headers: { "CF-Connecting-IP": "198.51.100.5", ...headers } };
      const socket = new WebSocket(`${urls.main}${path}`.replace("http", "ws"), init as never);
      socket.onopen = () => resolve(socket);
      socket.onerror = () => resolve(undefined);
    });
  const countOpened = async (times: number, getHeaders = (_index: number) => ({})) => {
    const sockets = await Promise.all(
      Array.from({ length: times }, (_, index) => connect("/", getHeaders(index))),
    );
    return sockets.filter(Boolean).length;
  };
  const setClock = (ms: number) => fetch(`${urls.main}/clock`, { method: "POST", body: `${ms}` });
  const getUsed = async (rule: string) => (await fetch(`${urls.main}/used?${rule}`)).json();
  return { log, connect, countOpened, setClock, getUsed };
}

/** Resolves to the code of the server's reply. */
async function close(socket: WebSocket): Promise<number> {
  socket.close(1000);
  const [{ code }] = await once(socket, "close");
  return code;
}

const listErrors = (log: readonly string[]) =>
  log.flatMap((line) => /"ineffective-call",.*"rule":"(\w+)"/.exec(line)?.[1] ?? []);

it.each(["forwarded", "client", "failed"])(
  "a later call reports the slot of a %s socket, which is free after two minutes",
  async (use) => {
    const { log, connect, setClock, getUsed } = await start(ANY_USE);
    const socket = await connect(`/${use}`);
    if (socket !== undefined) {
      await close(socket);
    }

    await setClock(5_000);
    expect(await connect(`/${use}`)).toBeUndefined();
    await expect.poll(() => listErrors(log)).toEqual([use]);
    expect(log.join()).toContain("Pass the socket that you accept, or cancel the slot");

    await setClock(60_000);
    expect(await getUsed(use)).toBe(1);
    await setClock(121_000);
    expect(await getUsed(use)).toBe(0);
  },
);

it("accepted sockets keep their slots, early messages and options, and are not reported", async () => {
  const { log, connect, setClock, getUsed } = await start(ANY_USE);
  const uses = ["accepted", "late", "early", "hibernating"];
  const sockets = (await Promise.all(uses.map((use) => connect(`/${use}`)))) as WebSocket[];
  const [accepted, late] = sockets as [WebSocket, WebSocket];
  const replies = [accepted, late].map((socket) => once(socket, "message"));
  accepted.send("hello");
  late.send("hello");
  await connect("/settled");

  for (const ms of [25_000, 45_000, 60_000, 130_000]) {
    await setClock(ms);
    expect(await Promise.all(uses.map((use) => connect(`/${use}`)))).toEqual(uses.map(() => undefined));
  }
  expect(await Promise.all(replies)).toMatchObject([[{ data: "hello" }], [{ data: "hello" }]]);

  // Only a socket with the option `allowHalfOpen` lets its handler choose the code of the reply.
  expect([await close(accepted), await close(late)]).toEqual([4000, 4000]);
  await expect.poll(() => getUsed("late"), { timeout: 10_000 }).toBe(0);
  expect(listErrors(log)).toEqual([]);
});

it("a middleware that returns a socket names the place to reserve its slot", async () => {
  const { log, connect } = await start(ANY_USE);
  await connect("/middleware");
  await expect.poll(() => log.join()).toContain("in the Worker or Durable Object that accepts the socket");
});

it("the manual's Worker frees the slot of a failed upgrade", async () => {
  const failing =
    'if (request.url.endsWith("/fail")) throw new Error("The upstream is down"); server.accept();';
  const { connect, countOpened } = await start(WORKER.replace("server.accept();", failing));
  for (const _ of [1, 2, 3]) {
    expect(await connect("/fail")).toBeUndefined();
  }
  expect(await countOpened(5)).toBe(3);
});

it.each([
  ["local", 3],
  ["open", 5],
  ["closed", 0],
])("in an outage, the manual's Worker follows on_failure = %s", async (mode, opened) => {
  const code = WORKER.replace(OWNER, BROKEN_OWNER).replace("limit: 3", `limit: 3, on_failure: "${mode}"`);
  const { log, countOpened } = await start(code);
  expect(await countOpened(5)).toBe(opened);
  expect(log.join()).not.toContain("LimiterError");
});

it("the manual's Durable Object gives each visitor behind a proxy its own slots", async () => {
  const { countOpened } = await start(ROOM_WORKER, { TRUSTED_PROXIES: "198.51.100.0/24" });
  expect(await countOpened(5, (index) => ({ "X-Forwarded-For": `203.0.113.${index + 1}` }))).toBe(5);
  expect(await countOpened(5, () => ({ "X-Forwarded-For": "203.0.113.9" }))).toBe(3);
});

it("the manual's Durable Object accepts sockets in an outage", async () => {
  const { countOpened } = await start(ROOM_WORKER.replace(OWNER, BROKEN_OWNER));
  expect(await countOpened(2)).toBe(2);
});
