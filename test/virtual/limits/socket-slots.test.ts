/** The slots of open WebSockets. test/workerd/socket-slots.test.ts uses real sockets. */
import { expect, it } from "vitest";
import { deploy, HOUR, MINUTE, type Rules, type Scope, SECOND } from "../support/deployment.ts";
import type { Invocation } from "../support/invocation.ts";

const rules: Rules = {
  sockets: { match: false, algorithm: "concurrent", limit: 1, hold_max: "1h", usage: true },
  messages: { match: false, limit: 100, window: "1h", exact: true },
};

class Socket extends EventTarget {
  readyState = 1;

  close(event = "close"): void {
    this.readyState = 3;
    this.dispatchEvent(new Event(event));
  }
}

async function start(reconnectAfterCalls?: number) {
  const worker = ({ createLimiter }: Scope) =>
    createLimiter({ rules, ...(reconnectAfterCalls && { reconnectAfterCalls }) });
  const site = await deploy({ rules, worker });
  const [isolate, socket] = [site.startIsolate(), new Socket()];
  const reserve = (options: object = {}, rule = "sockets") =>
    isolate.run((limiter) => {
      // An accepted socket keeps its request running.
      (site.platform.clock.current as Invocation).finishResponse = () => {};
      return limiter.reserve(rule, "ann", { connection: socket, ...options });
    });
  const getUsed = async () =>
    (await site.startIsolate().run((limiter) => limiter.peek("sockets", "ann"))).used;
  const countCalls = () => site.objects("owner").reduce((sum, { counts }) => sum + counts.calls, 0);
  return { site, isolate, socket, reserve, getUsed, countCalls };
}

it.each(["close", "error"])("a slot is held until the event %s, and is recorded once", async (event) => {
  const { site, isolate, socket, reserve, getUsed, countCalls } = await start();
  await reserve();
  await site.advance(31 * MINUTE);
  site.resetObjects();
  await site.advance(10 * MINUTE);
  expect(await reserve({ connection: new Socket() })).toMatchObject({ success: false });

  await isolate.run(() => socket.close(event));
  await site.advance(SECOND);
  expect(await getUsed()).toBe(0);

  const calls = countCalls();
  await site.advance(10 * MINUTE);
  expect(countCalls()).toBe(calls);
  expect(await isolate.run((limiter) => limiter.usage("sockets", "ann"))).toMatchObject({ allowed: 1 });
});

it.each([SECOND, 10 * MINUTE + SECOND])(
  "two minutes after an eviction at %i ms, the slot is free",
  async (ms) => {
    const { site, isolate, reserve, getUsed } = await start();
    await reserve();
    await site.advance(ms);
    isolate.evict();
    expect(await getUsed()).toBe(1);
    await site.advance(2 * MINUTE);
    expect(await getUsed()).toBe(0);
  },
);

it.each([
  [{}, HOUR],
  [{ hold: "5m" }, 5 * MINUTE],
  [{ hold: "30s" }, 30 * SECOND],
])("with %j, an open socket loses its slot after %i ms", async (options, ms) => {
  const { site, reserve, getUsed } = await start();
  await reserve(options);
  await site.advance(ms - 5 * SECOND);
  expect(await getUsed()).toBe(1);
  await site.advance(10 * SECOND);
  expect(await getUsed()).toBe(0);
});

it("renewals count towards reconnectAfterCalls, and the last one holds the slot until hold_max", async () => {
  const { site, isolate, socket, reserve, getUsed, countCalls } = await start(5);
  await reserve();
  await site.advance(50 * MINUTE);
  expect(countCalls()).toBe(5);
  expect(await getUsed()).toBe(1);
  expect(
    await isolate.run((limiter) => limiter.limit("messages", "ann", { connection: socket })),
  ).toMatchObject({
    reconnect: true,
  });

  isolate.evict();
  await site.advance(11 * MINUTE);
  expect(await getUsed()).toBe(0);
});

it("a slot that has expired in an outage comes back", async () => {
  const { site, reserve, getUsed } = await start();
  await reserve();
  const heal = site.network.cut({ to: "owner" });
  await site.advance(5 * MINUTE);
  heal();
  await site.advance(5 * MINUTE);
  expect(await getUsed()).toBe(1);
});

it("a settlement ends the renewals", async () => {
  const { site, isolate, reserve, getUsed, countCalls } = await start();
  const { receipt } = await reserve();
  await isolate.run((limiter) => limiter.settle(receipt as string));
  await site.advance(MINUTE);
  const calls = countCalls();
  await site.advance(10 * MINUTE);
  expect([countCalls(), await getUsed()]).toEqual([calls, 0]);
});

it("a socket that closes without an event loses its slot with the next renewal", async () => {
  const { site, socket, reserve, getUsed } = await start();
  await reserve();
  socket.readyState = 2;
  await site.advance(MINUTE);
  expect(await getUsed()).toBe(0);
});

it.each(["before", "during"])(
  "a socket that closes %s the call is rejected, and holds nothing",
  async (when) => {
    const { site, socket, reserve, getUsed } = await start();
    site.network.slow({ to: "owner" }, 2 * SECOND);
    const pending = when === "during" ? reserve() : undefined;
    await site.advance(SECOND);
    socket.close();
    expect(await (pending ?? reserve())).toMatchObject({
      success: false,
      receipt: undefined,
      warning: "connection: the socket is closed, so nothing is reserved",
    });
    expect(await getUsed()).toBe(0);
  },
);

it.each([
  [{ connection: {} }, "sockets", "connection: expected a WebSocket"],
  [{ connection: null }, "sockets", "connection: expected a WebSocket"],
  [{ idempotencyKey: "job" }, "sockets", "cannot be combined with idempotencyKey"],
  [{}, "messages", 'expected a concurrency limit, got the rule "messages"'],
])("refuses %j under the rule %s", async (options, rule, message) => {
  await expect((await start()).reserve(options, rule)).rejects.toThrow(message);
});

async function startOutage(fields: object = {}) {
  const sockets = { ...rules.sockets, limit: 2, ...fields };
  const worker = ({ createLimiter, rules }: Scope) => createLimiter({ rules });
  const site = await deploy({ rules: { sockets } as Rules, worker });
  const isolate = site.startIsolate();
  const open = (connection = new Socket(), key = "ann") =>
    isolate.run((limiter) => {
      (site.platform.clock.current as Invocation).finishResponse = () => {};
      return limiter.reserve("sockets", key, { connection });
    });
  return { site, isolate, open, cut: () => site.network.cut({ to: "owner" }) };
}

it.each([
  [{ on_failure: "open" }, [true, true, true], undefined],
  [{ on_failure: "local" }, [true, true, false], "limit"],
  [{ on_failure: "closed" }, [false, false, false], "unavailable"],
  [{ on_failure: "closed", mode: "shadow" }, [true, true, true], undefined],
])("in an outage, %j decides about new sockets", async (fields, allowed, reason) => {
  const { open, cut } = await startOutage(fields);
  cut();
  const results = [await open(), await open(), await open()];
  expect(results.map(({ success }) => success)).toEqual(allowed);
  expect(results[2]).toMatchObject({ source: "fallback", reason });
});

it("without a connection, reserve throws in an outage", async () => {
  const { isolate, cut } = await startOutage({ on_failure: "open" });
  cut();
  const reserving = isolate.run((limiter) => limiter.reserve("sockets", "ann"));
  await expect(reserving).rejects.toMatchObject({ code: "unavailable" });
});

it("an isolate counts a client's earlier sockets during a long outage, until they close or are cancelled", async () => {
  const { site, isolate, open, cut } = await startOutage();
  const first = new Socket();
  await open(first);
  cut();
  const second = await open();
  await site.advance(20 * MINUTE);
  expect(await open()).toMatchObject({ success: false });
  expect(await open(new Socket(), "bob")).toMatchObject({ success: true });

  await isolate.run(() => first.close());
  await isolate.run(() => second.cancel().catch(() => {}));
  expect([await open(), await open(), await open()].map(({ success }) => success)).toEqual([
    true,
    true,
    false,
  ]);
});

it("a socket that has opened in an outage takes its slot afterwards", async () => {
  const { site, isolate, open, cut } = await startOutage();
  const getUsed = async () => (await isolate.run((limiter) => limiter.peek("sockets", "ann"))).used;
  const [heal, socket] = [cut(), new Socket()];
  await open(socket);
  heal();
  await site.advance(10 * MINUTE);
  expect(await getUsed()).toBe(1);

  await isolate.run(() => socket.close());
  await site.advance(SECOND);
  expect(await getUsed()).toBe(0);
});

it("a known ban and a known override apply in an outage", async () => {
  const { isolate, open, cut } = await startOutage();
  await isolate.run((limiter) => limiter.block("sockets", "eve", "1h"));
  await isolate.run((limiter) => limiter.attempt({ sockets: "eve" }, () => true, { failed: () => false }));
  await isolate.run((limiter) => limiter.override("sockets", "ann", 3, "1h"));
  await open();
  cut();
  expect(await open(new Socket(), "eve")).toMatchObject({ success: false, reason: "blocked" });
  expect([await open(), await open(), await open()].map(({ success }) => success)).toEqual([
    true,
    true,
    false,
  ]);
});

it("an open socket costs 72 calls and about 80 rows per hour", async () => {
  const { site, reserve, countCalls } = await start();
  const countRows = () => site.objects("owner").reduce((sum, { counts }) => sum + counts.rowsWritten, 0);
  await reserve();
  await site.advance(MINUTE);
  const [calls, rows] = [countCalls(), countRows()];

  await site.advance(30 * MINUTE);
  expect(2 * (countCalls() - calls)).toBe(72);
  expect(2 * (countRows() - rows)).toBeCloseTo(80, -1);
});
