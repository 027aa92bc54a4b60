/** Follows advice of the manual that depends on the runtime, with the limiter in its own Worker. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { findCodeBlocks } from "../../scripts/markdown.ts";
import { startWorkers } from "./workers.ts";

const path = (file: string): string => JSON.stringify(join(ROOT, file));
const readPage = (page: string): string => readFileSync(join(ROOT, "docs", page), "utf8");

const sample = findCodeBlocks(readPage("guides/call-an-api.md")).find(({ code }) =>
  code.includes("env.JOBS"),
);
const consumer = /^export default (\{.*?^\});$/ms.exec(sample?.code ?? "")?.[1];
const fetchOptions = /`fetch\(url, (\{ signal: .*?\})\)`/.exec(readPage("reference/configuration.md"))?.[1];

const CONNECT = `import { connectLimiter } from ${path("presets/service.ts")}; const limiter = connectLimiter();`;
const RULES = {
  jobs: { match: false, limit: 10, window: "1h", deadline: "10s" },
  chat: { match: { path: "/chat" }, algorithm: "concurrent", limit: 1, hold_max: "2m", deadline: "10s" },
};

const urls = await startWorkers({
  limiter: {
    code: `import { createLimiter } from ${path("presets/library.ts")};
      import { serveLimiter } from ${path("presets/service.ts")};
      export { KeyOwner } from ${path("presets/library.ts")};
      export const RateLimiter = serveLimiter(createLimiter());
      export default {};`,
    classes: ["KeyOwner"],
    variables: { RULES, KEY_SECRET: "c0ffee12345678900987654321eeff0c5a5b5c5d" },
  },
  consumer: {
    code: `${CONNECT}
      ${transformSync(`const consumer = ${consumer};`, { loader: "ts" }).code}
      const done = [];
      const runJob = ({ userId }) => scheduler.wait(5).then(() => done.push(userId));
      export default {
        async fetch(request) {
          const messages = (await request.json()).map((userId) => ({ body: { userId }, ack() {} }));
          const postponed = [];
          await consumer.queue({ messages }, { JOBS: { send: ({ userId }) => postponed.push(userId) } });
          return Response.json({ done: done.length, postponed });
        },
      };`,
    classes: [],
    limiter: "limiter",
  },
  model: {
    code: `let hasStarted = false;
      export default {
        async fetch(request) {
          if (request.url.endsWith("?slow")) {
            hasStarted = true;
            await scheduler.wait(60_000);
          }
          return Response.json(hasStarted);
        },
      };`,
    classes: [],
  },
  chat: {
    code: `${CONNECT} export default limiter.protect((request, env) => env.ORIGIN.fetch(request.url, ${fetchOptions}));`,
    compatibilityDate: "2026-01-01",
    compatibilityFlags: ["enable_request_signal"],
    classes: [],
    limiter: "limiter",
    origin: "model",
  },
});

it("of a batch of 100 jobs, the queue consumer postpones only those over their user's limit", async () => {
  const users = Array.from({ length: 100 }, (_, index) => (index < 12 ? "busy" : `user-${index % 11}`));
  const response = await fetch(`${urls.consumer}`, { method: "POST", body: JSON.stringify(users) });
  expect(await response.json()).toEqual({ done: 98, postponed: ["busy", "busy"] });
});

it("a client that stops a slow request gets its concurrency slot back", async () => {
  const headers = { "CF-Connecting-IP": "192.0.2.1" };
  const slow = get(`${urls.chat}/chat?slow`, { headers, agent: false });
  await expect.poll(async () => (await fetch(`${urls.model}`)).json(), { timeout: 30_000 }).toBe(true);
  slow.socket?.resetAndDestroy();
  await once(slow, "error");
  expect((await fetch(`${urls.chat}/chat`, { headers })).status).toBe(200);
});
