/** A compressed body from `fetch` is forwarded as it is, and still counts. transparency.test.ts compares its bytes and headers. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, get, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { constants, createBrotliCompress, createGzip, gunzipSync, gzipSync } from "node:zlib";
import { afterAll, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { newAddress, until } from "./client.ts";
import { useTestClock } from "./test-clock.ts";
import { sendOnWire } from "./wire.ts";
import { startWorkers } from "./workers.ts";

/** The tests write the origin's responses. Each waits for the request of its own IP address. */
const origin = createServer((request, response) => origin.emit(`${request.headers["x-client"]}`, response));
await once(origin.listen(0, "127.0.0.1"), "listening");
afterAll(() => void origin.close().closeAllConnections());

const library = JSON.stringify(join(ROOT, "presets", "library.ts"));
const code = `
import { createLimiter } from ${library};
export { KeyOwner, RegionHub } from ${library};
const limited = createLimiter({ headers: "draft-10" }).protect({
  async fetch(request) {
    const { search } = new URL(request.url);
    if (search === "?probe") return new Response(null, { status: 204 });
    const headers = { "x-client": request.headers.get("CF-Connecting-IP") };
    const response = await fetch("http://origin.test/", { headers });
    return search === "?rewrite" ? new HTMLRewriter().transform(response) : response;
  },
});
export default {
  async fetch(request, env, ctx) {
    if (request.url.endsWith("/skip-25s")) return new Response(setTestClock(25_000));
    const response = await limited.fetch(request, env, ctx);
    if (!request.url.endsWith("?transform")) return response;
    return new Response(response.body.pipeThrough(new TransformStream()), { headers: { "Content-Type": "text/event-stream" } });
  },
};`;
const RULES = {
  slots: { match: { path: "/slots" }, algorithm: "concurrent", limit: 1, hold_max: "10m", deadline: "10s" },
  tokens: {
    match: { path: "/tokens" },
    limit: 1_000,
    window: "1h",
    threshold: 1,
    deadline: "10s",
    cost: { by: "response-json:usage", hold: 10, max: 900 },
  },
};
const log: string[] = [];
const urls = await startWorkers(
  {
    signal: { code, variables: { RULES } },
    plain: { code, variables: { RULES }, compatibilityFlags: ["disable_request_signal"] },
  },
  {
    externalAddress: `127.0.0.1:${(origin.address() as AddressInfo).port}`,
    plugins: [useTestClock({ firesTimers: true })],
    onOutput: (line) => log.push(line),
  },
);

/** Sends a request from a new client. Resolves once the response headers have passed the Worker. */
async function open(worker: string, path: string, encoding = "gzip", status = 200) {
  const headers = { "CF-Connecting-IP": newAddress(), "Accept-Encoding": encoding };
  const requested = once(origin, headers["CF-Connecting-IP"]);
  const responded = once(get(`${urls[worker]}${path}`, { headers, agent: false }), "response");
  const [upstream] = (await requested) as [ServerResponse];
  upstream
    .writeHead(status, { "Content-Encoding": encoding, "Content-Type": "text/event-stream" })
    .flushHeaders();
  const [client] = (await responded) as [IncomingMessage];
  client.on("error", () => undefined);
  const probe = () => sendOnWire(`${urls[worker]}${path.split("?")[0]}?probe`, { headers });
  return { upstream, client, probe };
}
type Exchange = Awaited<ReturnType<typeof open>>;

const waitForSlot = ({ probe }: Exchange) => until("a free slot", async () => (await probe()).status === 204);

/** Sends an event, and resolves once the client has received a part of it. */
async function startEvents({ upstream, client }: Exchange, compressor = createGzip()) {
  compressor.pipe(upstream);
  compressor.write('data: {"text":"Hello"}\n\n');
  compressor.flush();
  await once(client, "data");
  return compressor;
}

const getRemaining = async ({ probe }: Exchange): Promise<number> =>
  Number(/;r=(\d+)/.exec(`${(await probe()).headers.ratelimit}`)?.[1]);

/** Each probe has no body, so it costs the reservation of 10. */
async function getCharged(exchange: Exchange): Promise<number> {
  let probes = 0;
  return until("the charge", async () => {
    probes += 1;
    const charged = 1_000 - (await getRemaining(exchange)) - 10 * probes;
    return charged > 10 && charged;
  });
}

const WORKERS = ["signal", "plain"];

it.each(
  WORKERS.flatMap((worker) => [
    [worker, "gzip"],
    [worker, "br"],
  ]),
)("a compressed event stream is charged what it reports (%s, %s)", async (worker, encoding) => {
  const exchange = await open(worker, "/tokens", encoding);
  const events = await startEvents(
    exchange,
    encoding === "br"
      ? createBrotliCompress({ params: { [constants.BROTLI_PARAM_QUALITY]: 1 } })
      : createGzip({ level: 1 }),
  );
  events.write(`data: {"text":"${randomBytes(1_500_000).toString("hex")}"}\n\n`);
  events.end('data: {"usage":345}\n\n');
  await once(exchange.client, "end");
  expect(await getCharged(exchange)).toBe(345);
});

it.each(WORKERS)("a compressed stream holds its slot until it ends (%s)", async (worker) => {
  const exchange = await open(worker, "/slots");
  const events = await startEvents(exchange);
  expect((await exchange.probe()).status).toBe(429);
  events.end();
  await waitForSlot(exchange);
});

it("a disconnect releases the slot and closes the origin's connection", async () => {
  const exchange = await open("signal", "/slots");
  const events = await startEvents(exchange);
  exchange.client.socket.resetAndDestroy();
  await until("the origin's connection to close", async () => {
    events.write(": ping\n\n");
    events.flush();
    return exchange.upstream.closed;
  });
  await waitForSlot(exchange);
});

const MEGABYTE = 1 << 20;
const MEGABYTES_MAX = 100;

it.each(["/tokens", "/slots", "/tokens?transform"])(
  "%s does not read ahead of a client that has stopped reading",
  async (path) => {
    const [stopped, reading] = [await open("signal", path), await open("signal", path)];
    // A gzip stream may consist of many members.
    const member = gzipSync(randomBytes(MEGABYTE), { level: 0 });
    const chunks = reading.client[Symbol.asyncIterator]();
    let owedBytes = 0;
    let megabytes = 0;
    const writeNext = (): boolean =>
      stopped.upstream.write(member, (error) => {
        if (!error && ++megabytes < MEGABYTES_MAX) {
          writeNext();
        }
      });
    writeNext();
    // The Worker serves both streams in turn. If it read ahead, the reading client could not overtake the other stream.
    for (let delivered = 0; delivered < megabytes + 10; delivered += 1) {
      reading.upstream.write(member);
      // The runtime may hold back the end of a member until the next one arrives.
      for (owedBytes += MEGABYTE; owedBytes > MEGABYTE / 2;) {
        owedBytes -= (await chunks.next()).value.length;
      }
    }
    for (const { client } of [stopped, reading]) {
      client.socket.resetAndDestroy();
    }
    // The sockets' buffers take a few megabytes.
    expect(megabytes).toBeLessThan(MEGABYTES_MAX);
  },
);

it("a body that cannot be decompressed is sent as it is, costs its reservation, and is logged once", async () => {
  const range = gzipSync('{"usage":345}').subarray(5, 20);
  for (let count = 0; count < 2; count += 1) {
    const exchange = await open("plain", "/tokens", "gzip", 206);
    exchange.upstream.end(range);
    expect(await buffer(exchange.client)).toEqual(range);
    expect(await getRemaining(exchange)).toBe(980);
  }
  const findWarnings = () => log.filter((line) => line.includes("was sent unread"));
  await until("the warning", async () => findWarnings().length > 0);
  expect(findWarnings()).toHaveLength(1);
});

it("an empty stream that the runtime has to compress arrives as valid, empty gzip", async () => {
  // Without the limiter, the runtime sends no bytes at all. No API tells such a stream from a fetched one.
  const { upstream, client } = await open("signal", "/slots?rewrite");
  upstream.end(gzipSync(""));
  const body = await buffer(client);
  expect([body.length, gunzipSync(body).length]).toEqual([20, 0]);
});

it("after 25 s only a Worker with enable_request_signal still holds the slot, and both charge the reported cost", async () => {
  const start = async (worker: string, path: string) => {
    const exchange = await open(worker, path);
    return { ...exchange, events: await startEvents(exchange) };
  };
  const charged = await Promise.all(WORKERS.map((worker) => start(worker, "/tokens")));
  const held = await start("signal", "/slots");
  const released = await start("plain", "/slots");
  for (const worker of WORKERS) {
    await sendOnWire(`${urls[worker]}/skip-25s`, {});
  }
  await waitForSlot(released);
  expect((await held.probe()).status).toBe(429);
  await until("the warning", async () => log.some((line) => line.includes("set the compatibility flag")));
  for (const { events, client } of [...charged, held, released]) {
    events.end('data: {"usage":345}\n\n');
    await once(client, "end");
  }
  for (const exchange of charged) {
    expect(await getCharged(exchange)).toBe(345);
  }
});
