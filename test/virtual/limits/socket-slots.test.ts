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
