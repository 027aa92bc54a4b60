/** The samples for queues, cron triggers and Workflows process a backlog under `wrangler dev`, and lose no jobs. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { readRepositoryFile } from "./docs.ts";
import { findSamples } from "./samples.ts";
import { bin, buildConfig, createProject, type DevServer, startDevServer } from "./tools.ts";

const GUIDE = "docs/guides/call-an-api.md";

/** With two jobs per second, the last jobs are rejected more often than a queue retries them. */
const BACKLOG = 12;
const IDS = Array.from({ length: BACKLOG }, (_, index) => index + 1);
const FAST = 'limit: 2, window: "1s"';

function replaceAll(code: string, replacements: Readonly<Record<string, string>>): string {
  return Object.entries(replacements).reduce((result, [from, to]) => {
    expect(result).toContain(from);
    return result.replaceAll(from, to);
  }, code);
}

const findSample = (marker: string): string =>
  findSamples(GUIDE, readRepositoryFile(GUIDE)).find(({ code }) => code.includes(marker))?.code ?? "";

const INDEX = `
  import monthly from "./monthly.ts";
  import nightly from "./nightly.ts";
  import orders from "./orders.ts";
  import jobs from "./jobs.ts";
  export { KeyOwner } from "onecount";
  export { Transcription } from "./workflow.ts";

  const toMessages = (toBody) => ${JSON.stringify(IDS)}.map((id) => ({ body: toBody(id) }));
  const routes = {
    "/jobs": (env) => env.JOBS.sendBatch(toMessages((id) => ({ userId: "ann", id }))),
    "/orders": (env) => env.ORDERS.sendBatch(toMessages(String)),
    "/monthly": (env) => env.MONTHLY.sendBatch(toMessages((id) => ({ userId: "bob", id }))),
    "/workflows": (env) => env.WORKFLOW.createBatch(toMessages(String).map(({ body }) => ({ id: body, params: { url: "audio-" + body } }))),
    "/statuses": (env) => Promise.all(toMessages(String).map(async ({ body }) => (await (await env.WORKFLOW.get(body)).status()).status)),
  };
  export default {
    fetch: async (request, env) => Response.json((await routes[new URL(request.url).pathname]?.(env)) ?? null),
    scheduled: (event, env) => nightly.scheduled(event, { ORDERS: env.NIGHTLY }),
    async queue(batch, env) {
      const send = async (body, options) => {
        await env.MONTHLY.send(body, options);
        console.log("postponed", options.delaySeconds);
      };
      if (batch.queue === "monthly") await monthly.queue(batch, { JOBS: { send } });
      else if (batch.queue === "nightly") await nightly.queue(batch, { ...env, ORDERS: env.NIGHTLY });
      else await { jobs, orders }[batch.queue].queue(batch, env);
    },
  };`;

/** The method, path and body of each call. */
const calls: string[] = [];
const provider = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
  calls.push(`${request.method} ${request.url} ${await text(request)}`);
  response.end();
});
let worker: DevServer;

beforeAll(async () => {
  await once(provider.listen(0, "127.0.0.1"), "listening");
  const providerUrl = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`;
  const queues = ["jobs", "orders", "monthly", "nightly"];
  const folder = createProject("background-jobs", {
    "src/index.ts": INDEX,
    "src/jobs.ts": replaceAll(findSample("env.JOBS"), { 'limit: 10, window: "1m"': FAST }),
    "src/monthly.ts": replaceAll(findSample("env.JOBS"), {
      'jobs: { match: false, limit: 10, window: "1m"': 'monthly: { limit: 2, window: "30d"',
      '"jobs"': '"monthly"',
    }),
    "src/orders.ts": replaceAll(findSample("api.example.com"), {
      'limit: 60, window: "1m"': FAST,
      '"30s"': '"10ms"',
      "https://api.example.com": providerUrl,
    }),
    "src/nightly.ts": replaceAll(readRepositoryFile("examples/nightly-job/src/index.ts"), {
      "createLimiter()": `createLimiter({ rules: { nightly: { ${FAST} } } })`,
      '"provider"': '"nightly"',
      '"5m"': '"10ms"',
      "length: 150": `length: ${BACKLOG}`,
    }),
    "src/workflow.ts": replaceAll(findSample("WorkflowEntrypoint"), {
      'limit: 600, window: "1h"': 'limit: 180, window: "1s"',
      '"5m"': '"10ms"',
    }),
    "wrangler.jsonc": buildConfig("background-jobs", {
      vars: { KEY_SECRET: "0123456789abcdef".repeat(4), PROVIDER_URL: providerUrl },
      workflows: [{ name: "transcription", binding: "WORKFLOW", class_name: "Transcription" }],
      queues: {
        producers: queues.map((queue) => ({ queue, binding: queue.toUpperCase() })),
        // Cloudflare's default is three retries. With none, a message is lost at once if a rejection consumes a retry.
        consumers: queues.map((queue) => ({
          queue,
          max_retries: 0,
          max_batch_timeout: 0,
          max_batch_size: BACKLOG,
        })),
      },
    }),
  });
  worker = await startDevServer(folder, bin("wrangler"), "dev");
}, 120_000);

afterAll(async () => {
  await worker?.stop();
  provider.close();
});

const get = async (path: string): Promise<string> => (await fetch(worker.url + path)).text();

const findNumbers = (lines: string, pattern: RegExp): number[] =>
  Array.from(lines.matchAll(pattern), ([, number]) => Number(number)).sort((a, b) => a - b);

const expectSoon = <T>(read: () => T, expected: Awaited<T>): Promise<void> =>
  vi.waitFor(async () => expect(await read()).toEqual(expected), { timeout: 90_000, interval: 250 });

// Each sample has its own rule, so the backlogs can drain at the same time.
it.concurrent("the queue consumer with a per-user limit runs every job exactly once", async () => {
  await get("/jobs");
  await expectSoon(() => findNumbers(worker.printed(), /done {"userId":"ann","id":(\d+)}/g), IDS);
});

it.concurrent("the queue consumer postpones jobs over a monthly quota by 12 hours, a delay that Queues accepts", async () => {
  await get("/monthly");
  await expectSoon(() => findNumbers(worker.printed(), /postponed (\d+)/g), Array(BACKLOG - 2).fill(43_200));
});

it.concurrent("the queue consumer that waits for a provider's quota sends every order exactly once", async () => {
  await get("/orders");
  await expectSoon(() => findNumbers(calls.join("\n"), /POST \/orders (\d+)/g), IDS);
});

it.concurrent("the nightly job sends every order exactly once, although most time out while waiting for quota", async () => {
  await get("/cdn-cgi/handler/scheduled");
  await expectSoon(() => findNumbers(calls.join("\n"), /PUT \/orders\/(\d+)/g), IDS);
});

it.concurrent("every Workflow whose step returns a reservation does its work and settles", async () => {
  await get("/workflows");
  await expectSoon(async () => JSON.parse(await get("/statuses")), Array(BACKLOG).fill("complete"));
  await expectSoon(() => findNumbers(worker.printed(), /done audio-(\d+)/g), IDS);
});
