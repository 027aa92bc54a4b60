/** Bans and overrides across an upgrade and a rollback, with the real code of earlier releases. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { NO_HISTORY, RELEASE, RELEASE_0_1, releasedSource } from "../../loadtest/tools/released.ts";
import { countAllowed } from "../count-allowed.ts";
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

const hasHistory = releasedSource(RELEASE_0_1) !== undefined;
if (!hasHistory) {
  console.warn(NO_HISTORY);
}

const getProgram = (release: string): string =>
  `export { default, KeyOwner, RegionHub } from ${JSON.stringify(join(releasedSource(release) ?? "", "worker/index.ts"))};`;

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

describe.skipIf(!hasHistory)("bans and overrides", () => {
  it.each([RELEASE, RELEASE_0_1])(
    "from release %s are listed, and apply at new isolates after `inspect`",
    async (release) => {
      const options = { rules, variables, storage: await createStorage() };
      const old = await deploy({ ...options, objects: getProgram(release) });
      await old.api("block", { rule: "api", key: BANNED, seconds: 3_600 });
      await old.api("block", { rule: "api", key: COUNTED, seconds: 3_600 });
      await old.api("override", { rule: "api", key: LOWERED, limit: 1, seconds: 3_600 });
      await stop(old);

      const upgraded = await deploy({ ...options, isolates: 1 });
      // The hubs of 0.1.0 have stored its bans.
      await waitForKeys(upgraded, "blocks", release === RELEASE ? [] : [BANNED, COUNTED]);
      for (const ip of [BANNED, LOWERED]) {
        expect((await upgraded.runCli(["inspect", "api", ip])).code).toBe(0);
      }
      // A client that reaches its owner needs no `inspect`.
      expect(await countAllowedAt(await upgraded.takeConnectedIsolate(), COUNTED, 6)).toBe(
        release === RELEASE ? 4 : 0,
      );
      await waitForKeys(upgraded, "blocks", [BANNED, COUNTED]);
      await waitForKeys(upgraded, "overrides", [LOWERED]);
      expect(await upgraded.list("overrides", "rule=api")).toMatchObject([
        { limit: 1, by: null, who: null, at: null },
      ]);
      await stop(upgraded);

      const restarted = await deploy({ ...options, isolates: 1 });
      const isolate = await restarted.takeConnectedIsolate();
      expect(
        await Promise.all([BANNED, COUNTED, LOWERED].map((ip) => countAllowedAt(isolate, ip, 4))),
      ).toEqual([0, 0, 1]);
      await stop(restarted);
    },
  );

  it(`that are permanent work with Workers of ${RELEASE_0_1}, and survive a rollback`, async () => {
    const program = getProgram(RELEASE_0_1);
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
    for (const ip of [BANNED, IMPORTED]) {
      await countAllowedAt(rolledBack, ip, 5);
      expect(await countAllowedAt(rolledBack, ip, 3)).toBe(0);
    }
    // Today's Worker tells the operator to wait for the objects' upgrade.
    expect((await newWorker.api("block", { rule: "api", key: COUNTED, seconds: "forever" })).status).toBe(
      503,
    );
    expect((await newWorker.api("blocks")).status).toBe(503);
    const blocks = [{ rule: "api", key: COUNTED, until: "forever" }];
    expect((await newWorker.api("import", { blocks })).body.failed).toMatchObject([{ code: "unavailable" }]);
    expect((await newWorker.api("forget", { key: "203.0.113.99" })).status).toBe(200);
    expect((await rolledBack.api("unblock", { rule: "api", key: BANNED })).status).toBe(200);
    await stop(rolledBack);

    const upgraded = await deploy(options);
    await upgraded.api("inspect", { rule: "api", key: BANNED });
    await waitForKeys(upgraded, "blocks", [LOWERED, IMPORTED]);
    const isolate = await upgraded.takeConnectedIsolate();
    expect(await Promise.all([BANNED, RAISED, IMPORTED].map((ip) => countAllowedAt(isolate, ip, 3)))).toEqual(
      [3, 2, 0],
    );
    await stop(upgraded);
  });
});
