/** In workerd, a Worker of `onecount/core` derives a private secret, and keeps its clients' data when the secret or a rule changes. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { importFromSource, PREVIOUS } from "../previous-release.ts";
import { runWorkers, type WorkerSpec, type Workers } from "./workers.ts";

const [FIRST, SECOND] = ["the first secret of this test", "the second secret of this test"];
const RULES = {
  pages: { match: { path: "/" }, limit: 100, window: "1m", deadline: "10s" },
  api: { match: false, limit: 100, window: "year", deadline: "10s" },
};

const PROGRAM = `import { createLimiter } from "onecount/core";
  export { KeyOwner } from "onecount/core";
  const limiter = createLimiter();
  export default limiter.protect({
    async fetch(request) {
      if (request.method === "GET") return new Response("ok");
      const [method, ...args] = await request.json();
      return Response.json(await limiter[method](...args));
    },
  });`;

const createWorker = (variables: object = {}, source = ROOT): WorkerSpec => ({
  code: importFromSource(source, PROGRAM),
  variables: { RULES, ...variables },
  classes: ["KeyOwner"],
  isBound: false,
});

const bundles = new Map<string, Buffer>();

// biome-ignore lint/suspicious/noExplicitAny: the tests compare these values with expected ones
const call = async (url: string | undefined, ...body: unknown[]): Promise<any> =>
  (await fetch(`${url}/call`, { method: "POST", body: JSON.stringify(body) })).json();

it("two Workers without KEY_SECRET compute different hashes", async () => {
  const { urls, stop } = await runWorkers({ bakery: createWorker(), garage: createWorker() }, { bundles });
  onTestFinished(stop);
  const getHash = async (url: string): Promise<string> => {
    await call(url, "block", "pages", "203.0.113.9", "1d");
    return (await call(url, "listBlocks")).blocks[0].hash;
  };
  expect(new Set(await Promise.all(Object.values(urls).map(getHash))).size).toBe(2);
});

it("bans, credits and a long quota outlast the upgrade, a first KEY_SECRET and its rotation", async () => {
  const storageFolder = await mkdtemp(join(tmpdir(), "onecount-storage-"));
  let workers: Workers | undefined;
  onTestFinished(async () => {
    await workers?.stop();
    await rm(storageFolder, { recursive: true, force: true });
  });
  const versions = [
    createWorker({}, PREVIOUS),
    createWorker(),
    createWorker({ KEY_SECRET: FIRST }),
    createWorker({ KEY_SECRET: SECOND, KEY_SECRET_PREVIOUS: FIRST }),
  ];

  for (const [step, site] of versions.entries()) {
    await workers?.stop();
    workers = await runWorkers({ site }, { storageFolder, bundles });
    const url = workers.urls.site;
    const getStatus = async (ip: string): Promise<number> =>
      (await fetch(`${url}/`, { headers: { "CF-Connecting-IP": ip } })).status;

    // The clients of the step before return.
    if (step > 0) {
      const last = step - 1;
      expect([await getStatus(`203.0.113.${last}`), await getStatus(`198.51.100.${last}`)]).toEqual([
        429, 429,
      ]);
      await call(url, "topUp", "api", `buyer ${last}`, 500, { carryOver: true, idempotencyKey: "payment" });
      expect(await call(url, "peek", "api", `buyer ${last}`)).toMatchObject({ credits: 500 });
      expect(await call(url, "limit", "api", `user ${last}`)).toMatchObject({ remaining: 29 });
    }
    expect(await getStatus("192.0.2.1")).toBe(200);

    await call(url, "limit", "api", `user ${step}`, { cost: 70 });
    await call(url, "block", "pages", `203.0.113.${step}`, "7d");
    await call(url, "block", "*", `198.51.100.${step}`, "7d");
    await call(url, "topUp", "api", `buyer ${step}`, 500, { carryOver: true, idempotencyKey: "payment" });
  }
}, 120_000);

it("a ban, an override and credits outlast an edit of their rules", async () => {
  const storageFolder = await mkdtemp(join(tmpdir(), "onecount-storage-"));
  let workers = await runWorkers({ site: createWorker() }, { storageFolder, bundles });
  onTestFinished(async () => {
    await workers.stop();
    await rm(storageFolder, { recursive: true, force: true });
  });
  const purchase = ["topUp", "api", "ann", 500, { carryOver: true, idempotencyKey: "payment" }];
  await call(workers.urls.site, "block", "pages", "203.0.113.66", "forever");
  await call(workers.urls.site, "override", "pages", "203.0.113.67", 600, "forever");
  await call(workers.urls.site, ...purchase);
  await workers.stop();

  const edited = {
    pages: { ...RULES.pages, window: "1h" },
    api: { ...RULES.api, time_zone: "Europe/Berlin" },
  };
  workers = await runWorkers({ site: createWorker({ RULES: edited }) }, { storageFolder, bundles });
  const url = workers.urls.site;
  expect((await call(url, "listBlocks")).blocks).toHaveLength(1);
  expect((await fetch(`${url}/`, { headers: { "CF-Connecting-IP": "203.0.113.66" } })).status).toBe(429);
  expect(await call(url, "peek", "pages", "203.0.113.67")).toMatchObject({ limit: 36_000 });
  expect(await call(url, ...purchase)).toMatchObject({ duplicate: true, credits: 500 });
}, 120_000);
