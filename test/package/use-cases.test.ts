/**
 * Common use cases in a new project with the packed package. Those that need tRPC or Better Auth are in
 * `test/integrations/use-cases.test.ts`.
 */
import { expect, it, onTestFinished } from "vitest";
import { bin, getStatuses, startDevServer } from "./tools.ts";
import { prepareUseCase } from "./use-cases.ts";
import { startInWorkerd } from "./workerd.ts";

const asUser = (id: string): RequestInit => ({
  headers: { "x-user": id, "CF-Connecting-IP": "203.0.113.1" },
});

async function start(folder: string): Promise<string> {
  const { url, stop } = await startInWorkerd(folder, { KEY_SECRET: "secret of the test" });
  onTestFinished(stop);
  return url;
}

it("limits by user id in a handler, with the rule defined in code", async () => {
  const folder = await prepareUseCase("job-handler", {
    upstashLines: 5,
    diff: `
      +import { createLimiter } from "onecount/core";
      +const limiter = createLimiter({ rules: { user: { limit: 3, window: "1 h" } } });
      export default {
        async fetch(request: Request) {
          const userId = request.headers.get("x-user") ?? "anonymous";
      +   const { success } = await limiter.limit("user", userId);
      +   if (!success) return new Response("Too many requests", { status: 429 });
          return new Response(userId);
        },
      };`,
  });
  const url = await start(folder);
  expect(await getStatuses(5, url, asUser("ann"))).toEqual([200, 200, 200, 429, 429]);
  expect(await getStatuses(1, url, asUser("bob"))).toEqual([200]);
});

it("limits one Hono route with route-level middleware", async () => {
  const folder = await prepareUseCase("job-hono", {
    upstashLines: 8,
    diff: `
      import { Hono } from "hono";
      +import { createLimiter } from "onecount/core";
      +import { rateLimit } from "onecount/hono";
      +const limiter = createLimiter({ rules: { login: { limit: 3, window: "15 minutes" } } });
      const app = new Hono();
      -app.post("/login", (c) => c.text("Welcome"));
      +app.post("/login", rateLimit(limiter, "login"), (c) => c.text("Welcome"));
      app.get("/", (c) => c.text("Home"));
      export default app;`,
  });
  const url = await start(folder);
  const login = { ...asUser("ann"), method: "POST" };
  expect(await getStatuses(5, `${url}/login`, login)).toEqual([200, 200, 200, 429, 429]);
  expect(await getStatuses(1, url, asUser("ann"))).toEqual([200]);
});

it("limits in a queue consumer, a cron trigger and a Durable Object, under wrangler dev", async () => {
  const storage = { type: "durable-object", storage: "sqlite" };
  const folder = await prepareUseCase("job-background", {
    // Two imports, the limiter, and a call and a check in each of the three places.
    upstashLines: 9,
    config: {
      exports: { KeyOwner: storage, Agent: storage },
      durable_objects: { bindings: [{ name: "AGENT", class_name: "Agent" }] },
      queues: {
        producers: [{ binding: "JOBS", queue: "jobs" }],
        consumers: [{ queue: "jobs", max_batch_size: 5 }],
      },
    },
    diff: `
      import { DurableObject } from "cloudflare:workers";
      +import { createLimiter } from "onecount/core";
      +const limiter = createLimiter({ rules: { work: { limit: 3, window: "1h" } } });
      interface Env { AGENT: DurableObjectNamespace<Agent>; JOBS: Queue<number> }
      const done = { queue: 0, batches: 0, cron: 0 };
      export class Agent extends DurableObject {
        async work() {
      +   const { success } = await limiter.limit("work", "agent");
      +   if (!success) return 429;
          return 200;
        }
      }
      async function consume(message: Message) {
      + const { success, retryAfter } = await limiter.limit("work", "queue");
      + if (!success) return message.retry({ delaySeconds: retryAfter });
        done.queue += 1;
      }
      export default {
        async fetch(request, env) {
          if (request.url.endsWith("/agent")) return new Response(null, { status: await env.AGENT.getByName("one").work() });
          if (request.url.endsWith("/enqueue")) await env.JOBS.sendBatch([1, 2, 3, 4, 5].map((body) => ({ body })));
          return Response.json(done);
        },
        async queue({ messages }) {
          for (const message of messages) await consume(message);
          done.batches += 1;
        },
        async scheduled() {
      +   const { success } = await limiter.limit("work", "cron");
      +   if (!success) return;
          done.cron += 1;
        },
      } satisfies ExportedHandler<Env>;`,
  });
  const { url, stop } = await startDevServer(folder, bin("wrangler"), "dev");
  onTestFinished(stop);
  expect(await getStatuses(5, `${url}/agent`)).toEqual([200, 200, 200, 429, 429]);
  expect(await getStatuses(5, `${url}/cdn-cgi/handler/scheduled`)).toEqual(Array(5).fill(200));
  await getStatuses(1, `${url}/enqueue`);
  const readDone = async (): Promise<unknown> => (await fetch(url)).json();
  await expect.poll(readDone, { timeout: 60_000 }).toEqual({ queue: 3, batches: 1, cron: 3 });
});

it("shows a customer's monthly quota on an account page", async () => {
  const folder = await prepareUseCase("job-quota", {
    // As for a handler. Upstash's `getRemaining` would be a sixth line.
    upstashLines: 5,
    diff: `
      import { Hono } from "hono";
      +import { createLimiter } from "onecount/core";
      +import { rateLimit } from "onecount/hono";
      +const limiter = createLimiter({ rules: { api: { limit: 100, limits: { pro: 1_000 }, window: "month" } } });
      const app = new Hono<{ Variables: { user: { id: string; plan: "pro" | undefined } } }>();
      app.use(async (c, next) => {
        const id = c.req.header("x-user") ?? "anonymous";
        c.set("user", { id, plan: id === "ann" ? "pro" : undefined });
        await next();
      });
      +app.use("/api/*", rateLimit(limiter, "api", { key: (c) => c.get("user").id, plan: (c) => c.get("user").plan }));
      app.get("/api/items", (c) => c.json([]));
      +app.get("/account", async (c) => c.json(await limiter.peek("api", c.get("user").id, { plan: c.get("user").plan })));
      export default app;`,
  });
  const url = await start(folder);
  const readAccount = async (id: string): Promise<unknown> =>
    (await fetch(`${url}/account`, asUser(id))).json();
  const getMonthEnd = (now = new Date()): number => Date.UTC(now.getUTCFullYear(), now.getUTCMonth() + 1);
  const reset = getMonthEnd();
  const unused = await readAccount("bob");
  expect(await getStatuses(8, `${url}/api/items`, asUser("ann"))).toEqual(Array(8).fill(200));
  const used = await readAccount("ann");
  expect([unused, used]).toMatchObject([{ limit: 100, remaining: 100 }, { limit: 1_000 }]);
  // The counter resets if the month ends during the test.
  if (getMonthEnd() === reset) {
    expect([unused, used]).toMatchObject([{ reset }, { remaining: 992, reset }]);
  }
});
