/**
 * Ends a test's limiters and Durable Objects with that test. Each test has its own secret, which the hubs take for
 * another deployment. They would keep them all, and send the growing list to every limiter that is still connected.
 */
import { reset } from "cloudflare:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { aroundEach } from "vitest";

const currentTest = new AsyncLocalStorage<{ hasEnded: boolean }>();

aroundEach(async (runTest) => {
  const test = { hasEnded: false };

  // A limiter's background work runs in the context of the test runner, which the runtime never cancels.
  const { setTimeout } = globalThis;
  globalThis.setTimeout = ((callback: (...args: unknown[]) => void, ms?: number, ...args: unknown[]) => {
    const starter = currentTest.getStore();
    return setTimeout(() => starter?.hasEnded || callback(...args), ms);
  }) as typeof setTimeout;

  // The reset closes a limiter's connection. It would reconnect, and so start a hub during every later test.
  const { addEventListener } = WebSocket.prototype;
  WebSocket.prototype.addEventListener = function (this: WebSocket, type, listener, options) {
    const starter = currentTest.getStore() ?? test;
    const isLoss = (type === "close" || type === "error") && typeof listener === "function";
    const guarded = isLoss ? (event: never) => starter.hasEnded || listener(event) : listener;
    addEventListener.call(this, type, guarded as never, options);
  };

  await currentTest.run(test, runTest);

  test.hasEnded = true;
  globalThis.setTimeout = setTimeout;
  WebSocket.prototype.addEventListener = addEventListener;
  await reset();
});
