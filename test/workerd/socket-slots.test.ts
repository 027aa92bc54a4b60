/** The slot of a real WebSocket. `virtual/limits/socket-slots.test.ts` has the other cases that depend on time. */
import { env } from "cloudflare:workers";
import { expect, it, onTestFinished, vi } from "vitest";
import { createLimiter } from "../../presets/core.ts";

it("a socket renews its slot, and releases it when it closes", async () => {
  const limiter = createLimiter({
    env: { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() },
    rules: { sockets: { algorithm: "concurrent", limit: 1, hold_max: "1h", deadline: "10s" } },
  });
  const timers = vi.spyOn(globalThis, "setTimeout");
  vi.useFakeTimers({ toFake: ["Date"] });
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks());
  const { 0: client, 1: server } = new WebSocketPair();
  expect(await limiter.reserve("sockets", "ann", { connection: server })).toMatchObject({ success: true });
  const [renew] = timers.mock.calls.findLast(([, ms]) => ms === 1_000) ?? [];
  server.accept();
  client.accept();

  vi.setSystemTime(Date.now() + 100_000);
  await renew?.();
  vi.setSystemTime(Date.now() + 100_000);
  expect(await limiter.reserve("sockets", "ann")).toMatchObject({ success: false });

  client.close(1000);
  await expect.poll(() => limiter.peek("sockets", "ann"), { timeout: 10_000 }).toMatchObject({ used: 0 });
  expect(await limiter.reserve("sockets", "bob", { connection: server })).toMatchObject({
    success: false,
    warning: expect.stringContaining("the socket is closed"),
  });
});
