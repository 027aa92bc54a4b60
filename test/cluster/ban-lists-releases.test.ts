/** Bans and overrides beside version 0.12.0, and across a rollback to it. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { countAllowed } from "../count-allowed.ts";
import { PREVIOUS } from "../previous-release.ts";
import {
  BASE_RULE,
  cleanUpAfterAll,
  createStorage,
  type Deployment,
  deploy,
  type Isolate,
} from "./ban-lists-deployment.ts";
import { until } from "./client.ts";

cleanUpAfterAll();

const program = `export { default, KeyOwner, RegionHub } from ${JSON.stringify(join(`${PREVIOUS}`, "worker/index.ts"))};`;

/** An isolate allows 4 requests of a client before it waits for the owner. */
const rules = { api: { ...BASE_RULE, limit: 8, threshold: 5, grace: 0, lease: 0, match: { path: "/api" } } };
const variables = { KEY_DISPLAY: "plain" };
const [BANNED, LOWERED, RAISED, COUNTED, IMPORTED] = [1, 2, 3, 4, 5].map((host) => `203.0.113.${host}`) as [
  ...[string, string, string, string, string],
];

const countAllowedAt = (isolate: Isolate, ip: string, count: number): Promise<number> =>
  countAllowed(count, () => isolate.visit("/api", ip));

const waitForKeys = (deployment: Deployment, list: "blocks" | "overrides", ips: readonly string[]) =>
  until(`the ${list} of ${ips}`, async () => {
    const keys = (await deployment.list(list, "rule=api")).map(({ key }) => key);
    return `${keys.sort()}` === `${ips.map((ip) => `ip=${ip}`)}`;
  });

async function stop(deployment: Deployment): Promise<void> {
  expect(deployment.lines.filter((line) => /unreadable|degraded/.test(line))).toEqual([]);
  await deployment.stop();
}

describe.skipIf(PREVIOUS === undefined)("bans and overrides", () => {
  it("that are permanent work with Workers of 0.12.0, and survive a rollback", async () => {
    const options = { rules, variables, storage: await createStorage(), isolates: 1 };
    const mixed = await deploy({ ...options, workers: program });
    await mixed.client.block("api", BANNED, "forever");
    await mixed.client.override("api", RAISED, 12, "forever");
    await mixed.client.importEntries({ blocks: [{ rule: "api", key: IMPORTED, until: "forever" }] });
    const oldWorker = await mixed.takeConnectedIsolate();
    expect(await countAllowedAt(oldWorker, BANNED, 3)).toBe(0);
    expect(await countAllowedAt(oldWorker, RAISED, 10)).toBe(10);
    expect(await countAllowedAt(oldWorker, COUNTED, 9)).toBe(8);
    expect((await oldWorker.api("block", { rule: "api", key: LOWERED, seconds: 3_600 })).status).toBe(200);
    await waitForKeys(mixed, "blocks", [BANNED, LOWERED, IMPORTED]);
    await stop(mixed);

    const rolledBack = await deploy({ ...options, objects: program });
    const newWorker = await rolledBack.takeConnectedIsolate();
    const inspect = async (key: string) =>
      (await rolledBack.api("inspect", { rule: "api", key })).body.accounts[0];
    expect(await inspect(RAISED)).toMatchObject({ count: 10, limit: 12 });
    expect(await inspect(COUNTED)).toMatchObject({ count: 8 });
    expect(new Date((await inspect(IMPORTED)).blockedUntil).getUTCFullYear()).toBe(9999);
    expect(await countAllowedAt(newWorker, BANNED, 3)).toBe(0);
    expect(await countAllowedAt(newWorker, IMPORTED, 3)).toBe(0);
    await waitForKeys(rolledBack, "overrides", [RAISED]);
    const blocks = [{ rule: "api", key: COUNTED, until: "forever" }];
    expect((await newWorker.api("import", { blocks })).body).toMatchObject({ imported: 1, failed: [] });
    expect((await newWorker.api("blocks?rule=api")).body.blocks).toHaveLength(4);
    expect((await newWorker.api("forget", { rule: "*", key: "203.0.113.99" })).status).toBe(200);
    expect((await rolledBack.api("unblock", { rule: "api", key: BANNED })).status).toBe(200);
    await waitForKeys(rolledBack, "blocks", [LOWERED, COUNTED, IMPORTED]);
    await stop(rolledBack);

    const upgraded = await deploy(options);
    await waitForKeys(upgraded, "blocks", [LOWERED, COUNTED, IMPORTED]);
    const isolate = await upgraded.takeConnectedIsolate();
    expect(await Promise.all([BANNED, RAISED, IMPORTED].map((ip) => countAllowedAt(isolate, ip, 3)))).toEqual(
      [3, 2, 0],
    );
    await stop(upgraded);
  });
});
