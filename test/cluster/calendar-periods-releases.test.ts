/** Calendar windows, anchors and large numbers, together with the Workers and Durable Objects of version 0.12.0. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { PREVIOUS } from "../previous-release.ts";
import { useTestClock } from "./test-clock.ts";
import { runWorkers, type Workers } from "./workers.ts";

const ADMIN_TOKEN = "the admin token of this test, which is long";
const MAX = 10 ** 13;
const CLOCK_OFFSET_MS = Date.parse("2096-02-07T12:00:00Z") - Date.now();
const base = { threshold: 1, lease: 0, deadline: "10s", on_failure: "closed" };
const RULES = {
  monthly: { ...base, limit: 10, window: "month" },
  weekly: { ...base, limit: 10, window: "week" },
  daily: { ...base, limit: 10, window: "day", time_zone: "Asia/Tokyo" },
  large: { ...base, limit: MAX, window: "366d" },
  bytes: { ...base, limit: MAX, window: "month" },
};
type Release = "old" | "new";

const buildCode = (release: Release): string => {
  const entry = JSON.stringify(join(release === "old" ? String(PREVIOUS) : ROOT, "worker/index.ts"));
  return `
import worker from ${entry};
export { KeyOwner, RegionHub } from ${entry};
setTestClock(${CLOCK_OFFSET_MS});
export default worker;`;
};

const storage = await mkdtemp(join(tmpdir(), "onecount-storage-"));
const log: string[] = [];
const bundles = new Map<string, Buffer>();
let workers: Workers | undefined;
afterAll(async () => {
  await workers?.stop();
  await rm(storage, { recursive: true, force: true });
});

/** Restarts a Worker of each release, and the Durable Objects of the given one. Only their storage is kept. */
async function deployObjects(release: Release): Promise<void> {
  await workers?.stop();
  const code = { old: buildCode("old"), new: buildCode("new") };
  const createWorker = (own: Release) => ({
    code: code[own],
    variables: { ADMIN_TOKEN, KEY_SECRET: "the secret of a test", RULES },
    objects: { KeyOwner: "objects", RegionHub: "objects" },
  });
  workers = await runWorkers(
    { objects: createWorker(release), old: createWorker("old"), new: createWorker("new") },
    {
      storageFolder: storage,
      bundles,
      plugins: [useTestClock({ firesTimers: false })],
      onOutput: (line) => log.push(line),
    },
  );
}

async function callApi(worker: Release, path: string, body: object) {
  const response = await fetch(`${workers?.urls[worker]}/_onecount/v1/${path}`, {
    method: "POST",
    headers: { authorization: `Bearer ${ADMIN_TOKEN}`, "content-type": "application/json" },
    body: JSON.stringify(body),
  });
  return {
    status: response.status,
    ...((await response.json()) as { decision?: object; accounts?: object[] }),
  };
}

const limit = async (worker: Release, rule: string, key: string, options: object = {}) =>
  (await callApi(worker, "limit", { rule, key, ...options })).decision;
const inspect = async (worker: Release, rule: string, key: string) =>
  (await callApi(worker, "inspect", { rule, key })).accounts?.[0];

const anchor = "2096-01-05";
const anchoredEnd = Date.parse("2096-03-05");
const monthEnd = Date.parse("2096-03-01");
const dayEnd = Date.parse("2096-02-07T15:00:00Z");
const weekEnd = Date.parse("2096-02-13");

describe.skipIf(PREVIOUS === undefined)("alongside version 0.12.0", { shuffle: false }, () => {
  it.each([
    ["old", 0],
    ["new", 2],
    ["old", 4],
  ] as const)(
    "with %s objects, both Workers continue each period after %i requests",
    async (objects, earlier) => {
      await deployObjects(objects);
      for (const [index, worker] of (["new", "old"] as const).entries()) {
        const remaining = 9 - earlier - index;
        expect(await limit(worker, "monthly", "ann")).toMatchObject({ remaining, reset: monthEnd });
        expect(await limit(worker, "monthly", "bob", { anchor })).toMatchObject({
          remaining,
          reset: anchoredEnd,
        });
        expect(await limit(worker, "weekly", "ann")).toMatchObject({ remaining, reset: weekEnd });
        expect(await limit(worker, "daily", "ann")).toMatchObject({ remaining, reset: dayEnd });
      }
      expect(await inspect("old", "monthly", "bob")).toMatchObject({
        count: earlier + 2,
        resetAt: anchoredEnd,
      });
    },
  );

  it.each(["large", "bytes"])("an old owner counts 10^13 exactly under the rule %s", async (rule) => {
    expect(await limit("new", rule, "ann", { cost: MAX - 2 })).toMatchObject({ success: true, remaining: 2 });
    expect(await limit("new", rule, "ann", { cost: 3 })).toMatchObject({ reason: "limit" });
    expect(await limit("new", rule, "ann")).toMatchObject({ success: true, remaining: 1 });
  });

  it("after the upgrade, a running month ends as it would have, although the client gets an anchor", async () => {
    await deployObjects("new");
    expect(await inspect("new", "large", "ann")).toMatchObject({ count: MAX - 1 });
    expect(await limit("new", "monthly", "ann", { anchor })).toMatchObject({ remaining: 3, reset: monthEnd });
    expect(log.filter((line) => line.includes("unreadable"))).toEqual([]);
  });
});
