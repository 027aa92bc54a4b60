/**
 * An isolate that an overloaded hub has refused assumes a cutoff of 80 s, and owners then withhold its clients' claims and
 * short automatic bans. The other isolates have to reject a banned client anyway, once the hub has recovered.
 */
import { expect, it } from "vitest";
import { createOverloadError, type Deployment, type Isolate, MINUTE, SECOND } from "../support/deployment.ts";
import { waits } from "../support/flood.ts";
import { deployRule, getStatuses } from "../support/single-rule.ts";

const LIMIT = 100;
const CONNECTIONS = { to: "hub", method: "connect" };

/** Eight clients use up their limit, while the hub refuses connections for two seconds. */
async function deployRefused(): Promise<{ site: Deployment; isolate: Isolate; heal(): void }> {
  const { site, isolate } = await deployRule({ limit: LIMIT, window: "1m", block_for: "2m" });
  const heal = site.network.fail(CONNECTIONS, createOverloadError());
  const bots = Array.from({ length: 8 }, (_, bot) => `10.0.0.${bot}`);
  await Promise.all([
    isolate.fetch("/", { ip: "192.0.2.1" }),
    ...bots.map((ip) => isolate.limiter.limit("api", ip, { cost: LIMIT })),
    site.advance(2 * SECOND),
  ]);
  return { site, isolate, heal };
}

async function exceedLimit(isolate: Isolate): Promise<void> {
  expect((await getStatuses(isolate, LIMIT + 1)).at(-1)).toBe(429);
}

/** Sends one request of the banned client to each of twelve new isolates, in three regions. */
async function countAllowed(site: Deployment): Promise<number> {
  const statuses: number[] = [];
  for (const other of site.startIsolates(12)) {
    statuses.push(...(await getStatuses(other, 1)));
  }
  return statuses.filter((status) => status === 200).length;
}

it("new isolates reject a client that is banned after the hub has recovered", async () => {
  const { site, isolate, heal } = await deployRefused();
  heal();
  await site.advance(10 * SECOND);

  await exceedLimit(isolate);
  await site.advance(15 * SECOND);
  expect(await countAllowed(site)).toBe(0);
});

it("new isolates reject that client although the refused isolate has yet to reconnect", async () => {
  const { site, isolate, heal } = await deployRefused();
  heal();
  site.network.fail({ ...CONNECTIONS, from: isolate });
  await site.advance(10 * SECOND);

  await exceedLimit(isolate);
  await site.advance(15 * SECOND);
  expect(await countAllowed(site)).toBe(0);
});

it.each([60, 100])("an isolate that reconnects after %i s uncovers a withheld ban", async (seconds) => {
  const { site, isolate, heal } = await deployRefused();
  await site.advance(5 * SECOND);
  await exceedLimit(isolate);

  // The refusals outlast the isolate's attempts, and its next request comes much later.
  await site.advance(30 * SECOND);
  heal();
  await site.advance((seconds - 30) * SECOND);
  await isolate.fetch("/", { ip: "192.0.2.1" });
  await site.advance(SECOND);
  expect(await countAllowed(site)).toBe(0);
});

it("the rule sheds load in other regions for under four minutes, however often the isolate reconnects", async () => {
  const { site, isolate, heal } = await deployRefused();
  heal();
  await site.advance(10 * SECOND);
  expect(await waits(site, "/", "NRT")).toBe(true);

  for (const end = site.now + 3.75 * MINUTE; site.now < end;) {
    await Promise.all([isolate.fetch("/", { ip: "192.0.2.1" }), site.advance(15 * SECOND)]);
  }
  expect(await waits(site, "/", "NRT")).toBe(false);
  expect(site.logs("shedding-start")).toMatchObject([{ rule: "api" }]);
});
