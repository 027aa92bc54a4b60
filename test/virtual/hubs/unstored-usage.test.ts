/** While a rule sheds load, an owner writes no row for requests that the local allowance would have covered. */
import { expect, it } from "vitest";
import { type Deployment, type Isolate, MINUTE, SECOND } from "../support/deployment.ts";
import { flood, SMALL_HUBS } from "../support/flood.ts";
import { CLIENT_IP, deployRule, getStatuses } from "../support/single-rule.ts";

/** Longer than an idle owner stays in memory. */
const PAUSE = 11 * SECOND;

/** An isolate learns from its hub that the rule sheds load. */
async function connect(isolate: Isolate): Promise<Isolate> {
  await isolate.fetch("/", { ip: "192.0.2.1" });
  return isolate;
}

async function deployFlooded(fields: object = {}) {
  const deployed = await deployRule({ limit: 20, window: "1m", ...fields }, { constants: SMALL_HUBS });
  await flood(deployed.site, 60);
  await connect(deployed.isolate);
  return deployed;
}

const countRows = (site: Deployment): number =>
  site.objects("owner").reduce((sum, { storage }) => sum + storage.rows.size, 0);

const countAllowed = (statuses: readonly number[]): number =>
  statuses.filter((status) => status === 200).length;

it.each([
  [{}, 3, 0],
  [{}, 4, 1],
  [{ window: "1h" }, 1, 1],
  [{ exact: true }, 1, 1],
  [{ on_failure: "closed" }, 1, 1],
])("under %j, %i requests write %i rows", async (fields, requests, rows) => {
  const { site, isolate } = await deployFlooded(fields);
  const before = countRows(site);
  await getStatuses(isolate, requests);
  await site.advance(SECOND);
  expect(countRows(site) - before).toBe(rows);
});

it("a client in one isolate gets exactly its limit, although its owner has forgotten it", async () => {
  const { site, isolate } = await deployFlooded();
  const statuses: number[] = [];
  for (const requests of [1, 1, 1, 25]) {
    statuses.push(...(await getStatuses(isolate, requests)));
    await site.advance(PAUSE);
  }
  expect(countAllowed(statuses)).toBe(20);
});

it("a fast client gets exactly its limit from new isolates", async () => {
  const { site } = await deployFlooded();
  const statuses: number[] = [];
  for (const isolate of site.startIsolates(25)) {
    statuses.push(...(await getStatuses(await connect(isolate), 1)));
  }
  expect(countAllowed(statuses)).toBe(20);
});

it("a client that pauses and changes isolates gains no more than the local allowance in each", async () => {
  const { site } = await deployFlooded();
  const statuses: number[] = [];
  for (const requests of [3, 3, 3, 3, 3, 25]) {
    statuses.push(...(await getStatuses(await connect(site.startIsolate()), requests)));
    await site.advance(PAUSE);
  }
  expect(countAllowed(statuses)).toBeGreaterThanOrEqual(20);
  expect(countAllowed(statuses)).toBeLessThanOrEqual(20 + 5 * 3);
});

it("a banned client gets nothing", async () => {
  const { site, isolate } = await deployFlooded();
  await getStatuses(isolate, 1);
  await isolate.limiter.block("api", CLIENT_IP, "1h");
  await site.advance(PAUSE);
  for (const other of [isolate, ...site.startIsolates(4)]) {
    expect(await getStatuses(other, 1)).toEqual([429]);
  }
});

it("a reset clears the unstored requests", async () => {
  const { site, isolate } = await deployFlooded();
  await getStatuses(isolate, 3);
  await site.advance(PAUSE);
  await site.startIsolate("CDG").limiter.reset("api", CLIENT_IP);
  await site.advance(SECOND);
  expect(countAllowed(await getStatuses(isolate, 25))).toBe(20);
});

it("peek and refund count the unstored requests", async () => {
  const { site, isolate } = await deployFlooded();
  await getStatuses(isolate, 3);
  await site.advance(PAUSE);
  expect(await isolate.limiter.peek("api", CLIENT_IP)).toMatchObject({ remaining: 17 });
  await site.advance(PAUSE);
  await isolate.limiter.refund("api", CLIENT_IP, { cost: 2 });
  expect(countAllowed(await getStatuses(isolate, 25))).toBe(19);
});

it("a refund from another isolate counts the unstored requests", async () => {
  const { site, isolate } = await deployFlooded();
  await getStatuses(isolate, 3);
  await site.advance(PAUSE);
  await site.startIsolate("CDG").limiter.refund("api", CLIENT_IP, { cost: 2 });
  await site.advance(SECOND);
  expect(countAllowed(await getStatuses(isolate, 25))).toBe(19);
});

it("usage records have every request", async () => {
  const { site, isolate } = await deployFlooded({ usage: true });
  for (const requests of [1, 2]) {
    await getStatuses(isolate, requests);
    await site.advance(PAUSE);
  }
  await site.advance(10 * MINUTE);
  expect(await isolate.limiter.usage("api", CLIENT_IP)).toMatchObject({ allowed: 3 });
});

it("without shedding, an owner stores what it grants to an isolate whose hub is slow", async () => {
  const { site, isolate } = await deployRule({ limit: 20, window: "1m" });
  site.network.slow({ to: "hub" }, 2 * SECOND);
  await getStatuses(isolate, 1);
  expect(countRows(site)).toBe(1);
});
