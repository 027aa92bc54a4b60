/** Limits on the messages of open WebSockets, in Workers that share their Durable Objects, and in a Durable Object. */
import { once } from "node:events";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { POPS } from "./clusters.ts";
import { startWorkers } from "./workers.ts";

/**
 * Replies to each message with its number and its decision. The hub's class also stands in for the app's own Durable
 * Object.
 */
const CODE = `
import { createLimiter, RegionHub as Hub } from "onecount";
export { KeyOwner } from "onecount";

const limiter = createLimiter();
async function reply(socket, data) {
  const { number, rule, key } = JSON.parse(data);
  const decision = await limiter.limit(rule, key, { connection: socket }).catch((error) => ({ error: error.message }));
  socket.send(JSON.stringify({ number, ...decision }));
}

export class RegionHub extends Hub {
  fetch(request) {
    if (this.ctx.id.name !== "room") return super.fetch(request);
    const { 0: client, 1: server } = new WebSocketPair();
    this.ctx.acceptWebSocket(server);
    return new Response(null, { status: 101, webSocket: client });
  }
  webSocketMessage(socket, data) {
    return this.ctx.id.name === "room" ? reply(socket, data) : super.webSocketMessage(socket, data);
  }
}

export default {
  fetch(request, env) {
    if (request.url.endsWith("/room")) return env.REGION_HUB.getByName("room").fetch(request);
    const { 0: client, 1: server } = new WebSocketPair();
    server.accept();
    server.addEventListener("message", ({ data }) => reply(server, data));
    return new Response(null, { status: 101, webSocket: client });
  },
};
`;
const rule = { window: "1h", threshold: 1, deadline: "10s" };
const RULES = { small: { ...rule, limit: 40, lease: 0 }, quiet: { ...rule, limit: 40, threshold: 40 } };
const worker = { code: CODE, variables: { RULES }, objects: { KeyOwner: POPS[0], RegionHub: POPS[0] } };
const urls = await startWorkers(Object.fromEntries(POPS.map((pop) => [pop, worker])), {
  alias: { onecount: join(ROOT, ENTRIES.index) },
});

interface Reply {
  readonly number: number;
  readonly success?: boolean;
  readonly source?: string;
  readonly error?: string;
}

/** Sends messages over one connection: either pipelined, or each after the previous reply. */
async function sendMessages(
  url: string,
  messages: readonly object[],
  isPipelined: boolean,
): Promise<readonly Reply[]> {
  const socket = new WebSocket(url.replace("http", "ws"));
  await once(socket, "open");
  const replies: Reply[] = [];
  const send = (number: number): void => socket.send(JSON.stringify({ number, ...messages[number] }));
  await new Promise<void>((resolve, reject) => {
    socket.onclose = () => reject(new Error("the connection was closed"));
    socket.onmessage = ({ data }) => {
      if (replies.push(JSON.parse(data)) === messages.length) {
        resolve();
      } else if (!isPipelined) {
        send(replies.length);
      }
    };
    for (const number of isPipelined ? messages.keys() : [0]) {
      send(number);
    }
  });
  socket.close();
  return replies;
}

it.each([
  ["a Worker", "/"],
  ["a Durable Object", "/room"],
])("in %s, replies keep their order", async (_, path) => {
  const url = `${urls.TYO}${path}`;
  // The first waits for its owner, and the others do not.
  const mixed = await sendMessages(
    url,
    ["small", "quiet", "none", "quiet"].map((rule) => ({ rule, key: path })),
    true,
  );
  expect(mixed).toMatchObject([
    { number: 0, source: "owner" },
    { number: 1, source: "local" },
    { number: 2, error: 'unknown rule "none"; the rules are small, quiet' },
    { number: 3, source: "local" },
  ]);
});

it("connections at four POPs share one limit exactly", async () => {
  const messages = Array(30).fill({ rule: "small", key: "ann" });
  const replies = await Promise.all(
    POPS.map((pop, index) => sendMessages(urls[pop] ?? "", messages, index % 2 === 0)),
  );
  expect(replies.flat().filter(({ success }) => success)).toHaveLength(40);
});
