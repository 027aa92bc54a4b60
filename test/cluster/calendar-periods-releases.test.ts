/** New calendar windows, anchors and large numbers, together with the Workers and Durable Objects of version 0.1.0. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { NO_HISTORY, RELEASE_0_1, releasedSource } from "../../loadtest/tools/released.ts";
import { ROOT } from "../../scripts/entries.ts";
import { useTestClock } from "./test-clock.ts";
import { runWorkers, type Workers } from "./workers.ts";

const released = releasedSource(RELEASE_0_1);
if (released === undefined) {
  console.warn(NO_HISTORY);
}

const ADMIN_TOKEN = "the admin token of this test, which is long";
const MAX = 10 ** 13;
const CLOCK_OFFSET_MS = Date.parse("2096-02-07T12:00:00Z") - Date.now();
const base = { match: false, threshold: 1, lease: 0, deadline: "10s", on_failure: "closed" };
const MONTHLY = { ...base, name: "monthly", limit: 10, window: "month" };
const RULES = {
  old: [MONTHLY],
  new: [
    MONTHLY,
    { ...base, name: "weekly", limit: 10, window: "week" },
    { ...base, name: "large", limit: MAX, window: "366d" },
    { ...base, name: "bytes", limit: MAX, window: "month" },
  ],
};
type Release = keyof typeof RULES;

const buildCode = (release: Release): string => {
  const entry = JSON.stringify(join(release === "old" ? String(released) : ROOT, "worker/index.ts"));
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
    variables: { ADMIN_TOKEN, KEY_SECRET: "the secret of a test", RULES: RULES[own] },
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

describe.skipIf(released === undefined)("alongside version 0.1.0", () => {
  it("an old owner refuses anchors and new calendar windows, and counts nothing for them", async () => {
    await deployObjects("old");
    for (const request of [{ rule: "monthly", anchor }, { rule: "weekly" }]) {
      expect(await limit("new", request.rule, "ann", request)).toMatchObject({ reason: "unavailable" });
      expect(await callApi("new", "acquire", { ...request, key: "ann" })).toMatchObject({
        status: 503,
        detail: expect.stringContaining("runs another release"),
      });
    }
    expect(await inspect("old", "monthly", "ann")).toMatchObject({ count: 0 });
  });

  it.each(["large", "bytes"])("an old owner counts 10^13 exactly under the rule %s", async (rule) => {
    expect(await limit("new", rule, "ann", { cost: MAX - 2 })).toMatchObject({
      admitted: true,
      remaining: 2,
    });
    expect(await limit("new", rule, "ann", { cost: 3 })).toMatchObject({ reason: "limit" });
    expect(await limit("new", rule, "ann")).toMatchObject({ admitted: true, remaining: 1 });
  });

  it("an old owner refuses an override that it cannot count", async () => {
    const override = { rule: "large", key: "bob", limit: MAX, seconds: 60 };
    expect(await callApi("new", "override", override)).toMatchObject({ status: 400 });
    expect(await limit("old", "monthly", "bob", { cost: 4 })).toMatchObject({ remaining: 6 });
  });

  it("after the upgrade, a running month ends as it would have, and old Workers count in a client's anchored period", async () => {
    await deployObjects("new");
    expect(await inspect("new", "large", "ann")).toMatchObject({ count: MAX - 1 });
    expect(await limit("new", "monthly", "bob", { anchor })).toMatchObject({
      remaining: 5,
      resetAt: monthEnd,
    });
    expect(await limit("new", "monthly", "cat", { anchor, cost: 3 })).toMatchObject({ resetAt: anchoredEnd });
    expect(await limit("old", "monthly", "cat", { cost: 3 })).toMatchObject({ admitted: true });
    expect(await inspect("old", "monthly", "cat")).toMatchObject({ count: 6, resetAt: anchoredEnd });
    expect(await limit("new", "weekly", "cat", { cost: 7 })).toMatchObject({ remaining: 3 });
  });

  it("a rollback keeps the counters, and so does the next upgrade", async () => {
    await deployObjects("old");
    expect(await limit("old", "monthly", "bob")).toMatchObject({ remaining: 4 });
    expect(await limit("old", "monthly", "cat")).toMatchObject({ remaining: 3 });
    await deployObjects("new");
    expect(await limit("new", "monthly", "cat", { anchor })).toMatchObject({ remaining: 2 });
    expect(await limit("new", "weekly", "cat")).toMatchObject({ remaining: 2 });
    expect(log.filter((line) => line.includes("unreadable-row"))).toEqual([]);
  });
});
