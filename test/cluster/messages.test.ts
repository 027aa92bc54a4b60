/** The messages of open WebSockets, in Workers that share their objects and in a Durable Object. */
import { once } from "node:events";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { POPS } from "./clusters.ts";
import { startWorkers } from "./workers.ts";

/** Answers each message with its number and its decision. The class of the hubs stands in for an object of the site's own. */
const CODE = `
import { messageLimiter, RegionHub as Hub } from "onecount";
export { KeyOwner } from "onecount";

const limitMessage = messageLimiter();
async function answer(socket, env, data) {
  const { number, ...message } = JSON.parse(data);
  const decision = await limitMessage(socket, env, message).catch((error) => ({ error: error.message }));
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
    return this.ctx.id.name === "room" ? answer(socket, this.env, data) : super.webSocketMessage(socket, data);
  }
}

export default {
  fetch(request, env) {
    if (request.url.endsWith("/room")) return env.REGION_HUB.getByName("room").fetch(request);
    const { 0: client, 1: server } = new WebSocketPair();
    server.accept();
    server.addEventListener("message", ({ data }) => answer(server, env, data));
    return new Response(null, { status: 101, webSocket: client });
  },
};
`;
const rule = { match: false, window: "1h", threshold: 1, deadline: "10s" };
const RULES = [
  { ...rule, name: "busy", limit: 10_000 },
  { ...rule, name: "small", limit: 40, lease: 0 },
  { ...rule, name: "quiet", limit: 40, threshold: 40 },
];
const site = { code: CODE, variables: { RULES }, objects: { KeyOwner: POPS[0], RegionHub: POPS[0] } };
const urls = await startWorkers(Object.fromEntries(POPS.map((pop) => [pop, site])), {
  alias: { onecount: join(ROOT, ENTRIES.index) },
});

interface Answer {
  readonly number: number;
  readonly admitted?: boolean;
  readonly how?: string;
  readonly error?: string;
}

/** Sends messages over one connection: all at once, or each when the one before is answered. */
async function talk(url: string, messages: readonly object[], atOnce: boolean): Promise<readonly Answer[]> {
  const socket = new WebSocket(url.replace("http", "ws"));
  await once(socket, "open");
  const answers: Answer[] = [];
  const send = (number: number): void => socket.send(JSON.stringify({ number, ...messages[number] }));
  await new Promise<void>((resolve, reject) => {
    socket.onclose = () => reject(new Error("the connection was closed"));
    socket.onmessage = ({ data }) => {
      if (answers.push(JSON.parse(data)) === messages.length) resolve();
      else if (!atOnce) send(answers.length);
    };
    for (const number of atOnce ? messages.keys() : [0]) send(number);
  });
  socket.close();
  return answers;
}

it.each([
  ["a Worker", "/"],
  ["a Durable Object", "/room"],
])("in %s nine of ten messages wait for no owner, and answers keep their order", async (_, path) => {
  const url = `${urls.TYO}${path}`;
  const answers = await talk(url, Array(300).fill({ rule: "busy", key: path }), false);
  expect(answers.filter(({ admitted }) => admitted)).toHaveLength(300);
  expect(answers.filter(({ how }) => how === "credit").length).toBeGreaterThan(270);
  // The first waits for its owner, and the others do not.
  const mixed = await talk(
    url,
    ["small", "quiet", "none", "quiet"].map((rule) => ({ rule, key: path })),
    true,
  );
  expect(mixed).toMatchObject([
    { number: 0, how: "owner" },
    { number: 1, how: "credit" },
    { number: 2, error: 'unknown rule "none"; the rules are busy, small, quiet' },
    { number: 3, how: "credit" },
  ]);
});

it("connections at four POPs share one limit exactly", async () => {
  const messages = Array(30).fill({ rule: "small", key: "ann" });
  const answers = await Promise.all(POPS.map((pop, at) => talk(urls[pop] ?? "", messages, at % 2 === 0)));
  expect(answers.flat().filter(({ admitted }) => admitted)).toHaveLength(40);
});
