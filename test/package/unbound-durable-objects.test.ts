/** Durable Objects without bindings: one class is enough, and a Worker that removes its bindings keeps its counters. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, it, vi } from "vitest";
import { REGIONS } from "../../shared/places/region.ts";
import { isFull } from "../length.ts";
import { bin, buildConfig, createProject, type DevServer, getStatuses, startDevServer } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const TOKEN = "0123456789abcdef0123456789abcdef";
const RULE = { match: { path: "/**" }, limit: 5, window: "30d", threshold: 1, lease: 0, usage: true };
const WORKER = {
  "src/index.ts": 'export * from "onecount/worker";\nexport { default } from "onecount/worker";\n',
};

const buildObjectsConfig = (objects: object): string =>
  buildConfig("objects", {
    vars: { RULES: { site: RULE }, ADMIN_TOKEN: TOKEN, KEY_DISPLAY: "plain" },
    ...objects,
  });
const declareClasses = (...classes: string[]): object => ({
  exports: Object.fromEntries(classes.map((name) => [name, { type: "durable-object", storage: "sqlite" }])),
});

let worker: DevServer | undefined;
afterEach(() => worker?.stop());
/** A full run uses Wrangler, so that Wrangler itself resolves the Durable Objects in the configuration. */
async function start(folder: string): Promise<void> {
  worker = await (isFull ? startDevServer(folder, bin("wrangler"), "dev") : startInWorkerd(folder));
}

const sendRequests = (times: number, ip = "203.0.113.1"): Promise<readonly number[]> =>
  getStatuses(times, `${worker?.url}/`, { headers: { "CF-Connecting-IP": ip } });
const call = (path: string, body?: object): Promise<Response> =>
  fetch(`${worker?.url}/_onecount/${path}`, {
    headers: { Authorization: `Bearer ${TOKEN}` },
    ...(body !== undefined && { method: "POST", body: JSON.stringify(body) }),
  });
const block = { rule: "site", key: "203.0.113.2", seconds: 600, who: "Anna" };
/** Reads the dashboard stream until it has the stored state of every hub, and a client that is currently limited. */
async function readDashboard(): Promise<string> {
  let events = "";
  for await (const text of (await call("v1/live")).body?.pipeThrough(new TextDecoderStream()) ?? []) {
    events += text;
    if (events.split('"kind":"limited"').length > REGIONS.length && events.includes('"standing":true')) {
      break;
    }
  }
  return events;
}

it("KeyOwner alone provides counters, manual bans, metrics, usage and the dashboard's data", async () => {
  await start(
    createProject("one-class", {
      ...WORKER,
      "wrangler.jsonc": buildObjectsConfig(declareClasses("KeyOwner")),
    }),
  );
  expect(await sendRequests(6)).toEqual([200, 200, 200, 200, 200, 429]);
  expect((await call("v1/block", block)).status).toBe(200);
  expect(await sendRequests(1, "203.0.113.2")).toEqual([429]);
  const events = await readDashboard();
  for (const part of ['"who":"Anna"', '"key":"ip=203.0.113.1"']) {
    expect(events).toContain(part);
  }
  // Metrics, history and usage arrive with the isolate's next reports.
  await vi.waitFor(
    async () => {
      const admitted = /decision="owner",admitted="true",region="enam"} 5\n/;
      expect(await (await call("metrics")).text()).toMatch(admitted);
      expect(await (await call("v1/history?from=0")).text()).toMatch(/"enam":{"minutes":\[\[\d+,\d,\d\]/);
      const { usage } = (await (await call("v1/usage?rule=site")).json()) as { usage: object[] };
      const used = { key: "ip=203.0.113.1", allowed: 5, rejected: 1 };
      expect(usage).toContainEqual(expect.objectContaining(used));
    },
    { timeout: 60_000, interval: 500 },
  );
});

it("a Worker keeps its counters and bans after replacing bindings and migrations with exports", async () => {
  const classes = ["KeyOwner", "RegionHub"];
  const bindings = [
    { name: "KEY_OWNER", class_name: "KeyOwner" },
    { name: "REGION_HUB", class_name: "RegionHub" },
  ];
  const migrations = [{ tag: "v1", new_sqlite_classes: classes }];
  const before = buildObjectsConfig({ exports: undefined, durable_objects: { bindings }, migrations });
  const folder = createProject("moved", { ...WORKER, "wrangler.jsonc": before });
  await start(folder);
  expect(await sendRequests(3)).toEqual([200, 200, 200]);
  expect((await call("v1/block", block)).status).toBe(200);
  // The Worker reports the ban's author to its hub after the response.
  await vi.waitUntil(async () => (await readDashboard()).includes('"who":"Anna"'), { timeout: 60_000 });
  await worker?.stop();
  writeFileSync(join(folder, "wrangler.jsonc"), buildObjectsConfig(declareClasses(...classes)));
  await start(folder);
  expect(await sendRequests(3)).toEqual([200, 200, 429]);
  expect(await sendRequests(1, "203.0.113.2")).toEqual([429]);
  // The author of a ban is stored in a hub, so this shows that the hubs have kept their state too.
  expect(await readDashboard()).toContain('"who":"Anna"');
});
