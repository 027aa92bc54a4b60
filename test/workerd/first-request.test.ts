/** A new isolate's calls to its hub and to an owner overlap. */
import { env } from "cloudflare:workers";
import { expect, it, onTestFinished, vi } from "vitest";
import { createRule, freshWorker } from "./fresh-worker.ts";

it("gets its owner's grant while the hub's call is pending, and responds after both", async () => {
  // The clock stands still, so the wait for the hub cannot time out on a slow machine.
  vi.useFakeTimers({ toFake: ["Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const events: string[] = [];
  let onOwnerReply = (): void => {};
  const ownerReply = new Promise<void>((resolve) => {
    onOwnerReply = resolve;
  });
  const worker = await freshWorker({
    RULES: { test: createRule({ threshold: 1 }) },
    KEY_OWNER: {
      getByName: (name: string) => ({
        async ask(frame: Uint8Array) {
          const reply = await env.KEY_OWNER.getByName(name).ask(frame);
          events.push(frame.length > 0 ? "owner replied" : "owner woken");
          onOwnerReply();
          return reply;
        },
      }),
    },
    REGION_HUB: {
      getByName: (name: string) => ({
        async fetch(url: string, init: RequestInit) {
          events.push("hub called");
          await ownerReply;
          const response = await env.REGION_HUB.getByName(name).fetch(url, init);
          events.push("hub replied");
          return response;
        },
      }),
    },
  });
  const { ok } = await worker.fetch("/");
  expect(events).toEqual(["hub called", "owner replied", "hub replied"]);
  expect(ok).toBe(true);
});
