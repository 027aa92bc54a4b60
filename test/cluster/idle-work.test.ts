/**
 * What Onecount leaves running in the real runtime. Only real time shows that an object hibernates, or that the runtime ends a
 * request without timers.
 */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, it } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { startWorkers } from "./workers.ts";

const ADMIN_TOKEN = "a-token-that-is-long-enough-for-tests";
/** workerd lets an object hibernate after 10 idle seconds. */
const HIBERNATED_AFTER_MS = 20_000;

const watched = `
  import { createLimiter, RegionHub as Hub } from "onecount";
  import { api } from "onecount/api";
  export { KeyOwner } from "onecount";

  export class RegionHub extends Hub {
    #instance = crypto.randomUUID();
    getInstance() {
      return this.#instance;
    }
  }

  const rules = { api: { match: { path: "/api/*" }, limit: 100, window: "1m" } };
  const site = createLimiter({ rules, plugins: [api] }).protect(() => new Response("ok"));
  const listInstances = (env) =>
    Promise.all(${JSON.stringify(REGIONS)}.map((region) => env.REGION_HUB.getByName(region).getInstance()));
  export default {
    fetch: async (request, env, ctx) =>
      request.url.endsWith("/instances") ? Response.json(await listInstances(env)) : site.fetch(request, env, ctx),
  };`;

const exporting = `
  import { createLimiter } from "onecount";
  export { KeyOwner, RegionHub } from "onecount";

  const slots = { match: { path: "/**" }, algorithm: "concurrent", limit: 3, hold_max: "5s", deadline: "10s" };
  export default createLimiter({ rules: { slots } }).protect(() => {
    const { readable, writable } = new TransformStream();
    // The writer fails after its first row, and never closes the stream.
    writable.getWriter().write(new TextEncoder().encode("first row"));
    // The emulation of Cloudflare's limits would cancel any other response after 30 s.
    return new Response(readable, { headers: { "Content-Type": "text/event-stream" } });
  });`;

const variables = { KEY_SECRET: "of a test", ADMIN_TOKEN };
const alias = { onecount: join(ROOT, ENTRIES.index), "onecount/api": join(ROOT, ENTRIES.api) };
const urls = await startWorkers(
  { watched: { code: watched, variables }, exporting: { code: exporting, variables } },
  { alias },
);

it.concurrent("all hubs hibernate under an open dashboard, which still receives later traffic", async () => {
  const stream = await fetch(`${urls.watched}/_onecount/v1/live`, {
    headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
  });
  const reader = (stream.body as ReadableStream).pipeThrough(new TextDecoderStream()).getReader();
  let received = "";
  const readUntil = async (isDone: () => boolean) => {
    while (!isDone()) {
      const { value, done } = await reader.read();
      if (done) {
        throw new Error("The stream has ended");
      }
      received += value;
    }
  };
  const listInstances = async () => (await (await fetch(`${urls.watched}/instances`)).json()) as string[];

  await readUntil(() => REGIONS.every((region) => received.includes(`"region":"${region}"`)));
  const before = await listInstances();
  await sleep(HIBERNATED_AFTER_MS);
  expect((await listInstances()).filter((id) => before.includes(id))).toEqual([]);

  await fetch(`${urls.watched}/api/items`, { headers: { "CF-Connecting-IP": "203.0.113.1" } });
  await readUntil(() => /"minutes":\[\[\d+,"api",1,0\]\]/.test(received));
  await reader.cancel();
});

it.concurrent("the runtime ends a stream whose writer has failed, once hold_max and the hub connection have ended", async () => {
  const response = await fetch(urls.exporting as string, { headers: { "CF-Connecting-IP": "203.0.113.2" } });
  expect(response.status).toBe(200);
  // With a timer left, the response would stay open, and the test would time out.
  await response.text().catch(() => undefined);
});
