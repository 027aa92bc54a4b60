/** Bans from code beside those of operators, with a maximum of 5 for each. */
import { expect, it } from "vitest";
import { runCommand, writeInput } from "../support/command.ts";
import { type Deployment, HOUR, type Isolate, SECOND } from "../support/deployment.ts";
import { callApi, getApiTarget } from "../support/requests.ts";
import { deployTrap, getAddress, importBans, range, visit } from "../support/trap.ts";

async function start() {
  const site = await deployTrap({ constants: { NETWORK_BANS_MAX: 5, ENDED_FROM_CODE_MAX: 5 } });
  return { site, pop: site.startIsolate() };
}

const ban = async (pop: Isolate, key: string, rule = "*"): Promise<number> =>
  (await callApi(pop, "/v1/block", { rule, key, seconds: 3_600 })).status;

/** Returns the clients that a new isolate in another region rejects, after all objects have restarted. */
async function listBanned(site: Deployment, clients: readonly number[]): Promise<number[]> {
  await site.advance(SECOND);
  site.resetObjects();
  const statuses = await visit(site.startIsolate("NRT"), "/api/items", ...clients);
  return clients.filter((_, index) => statuses[index] === 429);
}

it("keeps the trap and the operator's commands working beyond the maximum", async () => {
  const { site, pop } = await start();
  expect(await visit(pop, "/trap", ...range(0, 13))).toEqual(Array(13).fill(403));
  await ban(pop, getAddress(99));
  await ban(pop, `${getAddress(256)}/24`);
  await ban(pop, `${getAddress(512)}/24`, "api");
  expect(await listBanned(site, [...range(0, 13), 99, 257, 513])).toEqual([...range(8, 5), 99, 257, 513]);
  expect(site.logs("bans-evicted")).toEqual(Array(8).fill({ event: "bans-evicted", count: 1, max: 5 }));
});

it("reports an import that fills the list, accepts further bans, and restores their export", async () => {
  const { site, pop } = await start();
  expect(await importBans(pop, range(0, 4))).not.toHaveProperty("notes");
  expect(await importBans(pop, [4])).toMatchObject({ notes: [expect.stringContaining("is now full")] });
  expect(await importBans(pop, [5])).toMatchObject({ message: expect.stringContaining("at most 5") });
  expect(await ban(pop, getAddress(6))).toBe(200);
  expect(await visit(pop, "/trap", 7)).toEqual([403]);
  const { stdout } = await runCommand(["export"], getApiTarget(pop));
  const copy = await start();
  await runCommand(["import", writeInput(stdout)], getApiTarget(copy.pop));
  for (const one of [site, copy.site]) {
    expect(await listBanned(one, range(0, 8))).toEqual([0, 1, 2, 3, 4, 6, 7]);
  }
});

it("evicts the ban that ends first, and never a permanent one", async () => {
  const { site, pop } = await start();
  for (const [client, length] of (["forever", "3h", "1h", "2h", "4h", "1m"] as const).entries()) {
    await pop.limiter.block("*", getAddress(client), length);
  }
  expect(await listBanned(site, range(0, 6))).toEqual([0, 1, 3, 4, 5]);
  for (const client of range(6, 4)) {
    await pop.limiter.block("*", getAddress(client), "forever");
  }
  await expect(pop.limiter.block("*", getAddress(10), "1h")).rejects.toThrow("at most 5");
  expect(await listBanned(site, range(0, 11))).toEqual([0, 6, 7, 8, 9]);
});

it("keeps an operator's ban until its end if code has banned the same address for longer", async () => {
  const { site, pop } = await start();
  await ban(pop, getAddress(0));
  for (const client of [0, 1]) {
    await pop.limiter.block("*", getAddress(client), "2h");
  }
  await importBans(pop, [1], () => site.now + HOUR);
  await visit(pop, "/trap", ...range(2, 7));
  expect(await listBanned(site, range(0, 4))).toEqual([0, 1]);
  await site.advance(HOUR);
  await visit(pop, "/trap", 9);
  expect(await listBanned(site, range(0, 10))).toEqual(range(5, 5));
});

it("keeps an operator's ban that the evicting hub has not received yet", async () => {
  const { site, pop } = await start();
  await visit(pop, "/trap", ...range(0, 5));
  site.network.fail({ from: "hub", to: "weur" });
  await ban(site.startIsolate("NRT"), getAddress(0));
  await visit(pop, "/trap", 5);
  expect(await listBanned(site, range(0, 6))).toEqual(range(0, 6));
});

it("bounds the stored bans while hubs cannot reach each other, and afterwards", async () => {
  const { site, pop } = await start();
  const heal = site.network.fail({ from: "hub", to: "hub" });
  for (const [index, one] of [pop, site.startIsolate("NRT"), site.startIsolate("ORD")].entries()) {
    await visit(one, "/trap", ...range(20 * index, 20));
  }
  expect(site.objects("weur")[0]?.storage.kv.get("network-bans")).toHaveProperty("bans.length", 10);
  heal();
  await site.advance(HOUR);
  expect(await listBanned(site, range(0, 60))).toEqual([...range(35, 5), ...range(55, 5)]);
});

it("catches up with the changes after a broken connection", async () => {
  const { site, pop } = await start();
  const other = site.startIsolate("CDG");
  await visit(other, "/trap", 0);
  const heal = site.network.fail({ from: other, method: "frame-out" });
  await visit(pop, "/trap", 1);
  heal();
  await visit(pop, "/trap", 2);
  await site.advance(SECOND);
  expect(await visit(other, "/", 0, 1, 2, 3)).toEqual([429, 429, 429, 200]);
});

it.each([3_600, 7 * 86_400])(
  "keeps an operator's ban of %i s if the client falls into the trap elsewhere",
  async (seconds) => {
    const { site, pop } = await start();
    const heal = site.network.fail({ from: "hub", to: "weur" });
    await callApi(site.startIsolate("NRT"), "/v1/block", { rule: "*", key: getAddress(0), seconds });
    expect(await visit(pop, "/trap", ...range(0, 7))).toEqual(Array(7).fill(403));
    heal();
    await site.advance((seconds - 60) * SECOND);
    expect(await listBanned(site, [0, 1])).toEqual([0]);
    expect(await visit(site.startIsolate(), "/api/items", 0, 1)).toEqual([429, 200]);
  },
);
