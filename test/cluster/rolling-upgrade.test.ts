/**
 * A rolling upgrade from version 0.12.0. Its Workers and Durable Objects first count and ban by themselves. The
 * objects are then upgraded and rolled back, while half of the Workers run each release. Clients keep sending
 * requests throughout.
 */

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import { getListTag } from "../../shared/protocol/manual-state.ts";
import { SCHEMA } from "../../shared/protocol/schema.ts";
import { getWindowBound } from "../../shared/rules/bounds/bound.ts";
import { countAllowed } from "../count-allowed.ts";
import { isFull } from "../length.ts";
import { PREVIOUS } from "../previous-release.ts";
import { callApi, fetchMetrics, waitForAllPops } from "./api-client.ts";
import { getOwnerState, newAddress, send, until } from "./client.ts";
import { POPS } from "./clusters.ts";

/** The POPs that run version 0.12.0. */
const OLDER = ["LHR", "CHI"];
const HOUR_S = 3_600;
const LIMIT = 20;
// A long deadline: these runs must not depend on how fast this machine is.
const base = { limit: LIMIT, lease: 0, grace: 0, window: "30d", algorithm: "fixed-window", deadline: "10s" };
const RULES = {
  quiet: { ...base, match: { path: "/quiet" }, threshold: 4 },
  exact: { ...base, match: { path: "/exact" }, threshold: 1 },
  shared: { ...base, match: { path: "/shared" }, threshold: 1, owners: 2 },
  banning: { ...base, match: { path: "/banning" }, threshold: 1, block_for: "1h" },
  leased: { ...base, match: { path: "/leased" }, threshold: 4, lease: "auto", grace: "auto" },
  // Each locally allowed request is reported, and three reports claim the client.
  reported: {
    ...base,
    match: { path: "/reported" },
    limit: 12,
    threshold: 4,
    spread: "auto",
    usage: true,
  },
};

let cluster: Cluster;

/** Sends `count` sequential requests to the POPs in turn. Returns how many were allowed. */
const countAllowedOn = (path: string, ip: string, count: number): Promise<number> =>
  countAllowed(count, (index) => send(cluster, POPS[index % 4] ?? "", path, ip));

/** These tests run in parallel, because each has its own client and mostly waits. */
const CONCURRENT = { concurrent: true };

/** Defines the tests that must pass with any mix of releases. */
function testCounting(): void {
  it.each(["/exact", "/shared"])("%s: parallel requests get exactly the limit", CONCURRENT, async (path) => {
    const ip = newAddress();
    const sent = Array.from({ length: 2 * LIMIT }, (_, index) =>
      send(cluster, POPS[index % 4] ?? "", path, ip),
    );
    expect((await Promise.all(sent)).filter(({ status }) => status === 200)).toHaveLength(LIMIT);
    expect((await getOwnerState(cluster, ip))?.count).toBe(LIMIT);
  });

  it.each([
    ["/quiet", 0],
    ["/leased", 2],
  ])("%s: local decisions stay within the maximum overshoot", CONCURRENT, async (path, grace) => {
    const allowed = await countAllowedOn(path, newAddress(), 2 * LIMIT);
    expect(allowed).toBeLessThanOrEqual(getWindowBound({ limit: LIMIT, threshold: 4, grace, sources: 4 }));
    expect(allowed).toBeGreaterThanOrEqual(LIMIT - grace);
  });

  it("an owner that crashes keeps its grants, and its block reaches every POP", CONCURRENT, async () => {
    const ip = newAddress();
    expect(await countAllowedOn("/exact", ip, 12)).toBe(12);
    await cluster.fault({ kill: "owner", rule: "exact", key: `ip=${ip}` });
    expect(await countAllowedOn("/exact", ip, 12)).toBe(LIMIT - 12);
    await waitForAllPops(cluster, ip, "block");
  });
}

/** A client, a description of its state, and how many more of its requests must be allowed. */
interface KnownClient {
  readonly what: string;
  readonly path: string;
  readonly ip: string;
  readonly remaining: number;
}

/** Creates a client in each state that an owner can store. */
async function createClients(): Promise<KnownClient[]> {
  const [full, halfway, banned, raised, penalized] = Array.from({ length: 5 }, newAddress) as [
    ...[string, string, string, string, string],
  ];
  const block = await callApi(cluster, "POST", "/v1/block", { rule: "exact", key: banned, seconds: HOUR_S });
  const limit = { rule: "exact", key: raised, limit: LIMIT + 5, seconds: HOUR_S };
  const override = await callApi(cluster, "POST", "/v1/override", limit);
  expect([block.status, override.status]).toEqual([200, 200]);
  const allowed = [
    countAllowedOn("/exact", full, LIMIT + 1),
    countAllowedOn("/exact", halfway, 12),
    countAllowedOn("/exact", raised, LIMIT),
    countAllowedOn("/banning", penalized, LIMIT + 1),
  ];
  expect(await Promise.all(allowed)).toEqual([LIMIT, 12, LIMIT, LIMIT]);
  return [
    { what: "over the limit", path: "/exact", ip: full, remaining: 0 },
    { what: "halfway", path: "/exact", ip: halfway, remaining: LIMIT - 12 },
    { what: "banned manually", path: "/exact", ip: banned, remaining: 0 },
    { what: "with a higher limit", path: "/exact", ip: raised, remaining: 5 },
    { what: "banned by the rule", path: "/banning", ip: penalized, remaining: 0 },
  ];
}

/** A restarted hub sends each POP the tag of a client with a stored ban. */
async function waitForStoredBan(ip: string): Promise<void> {
  const { body } = await callApi(cluster, "GET", "/v1/blocks?rule=exact", undefined, { pop: "CDG" });
  const { blocks } = body as { blocks: readonly { label: string | null; hash: string }[] };
  const tag = getListTag(blocks.find(({ label }) => label === `ip=${ip}`)?.hash ?? "");
  await until(`the ban of ${ip} at every POP`, async () =>
    (await cluster.state()).pops.every(({ listed }) => listed.includes(tag)),
  );
}

/** Sends each kind of command to an owner, through the API of a POP. */
async function runCommands(pop: string): Promise<void> {
  const [ip, reset] = [newAddress(), newAddress()];
  const call = (route: string, key: string, fields?: object) =>
    callApi(cluster, "POST", `/v1/${route}`, { rule: "exact", key, ...fields }, { pop });
  const done = (account: object) => ({ status: 200, body: { accounts: [account] } });
  // A request that was granted within REVOKE_TIMEOUT still counts after `unblock`, so these come first.
  expect([await countAllowedOn("/exact", ip, 4), await countAllowedOn("/exact", reset, 4)]).toEqual([4, 4]);
  const decision = { success: true, remaining: LIMIT - 4 };
  const peek = await call("peek", ip);
  expect(peek).toMatchObject({ status: 200, body: { decision } });
  expect(await call("block", ip, { seconds: HOUR_S })).toMatchObject(done({ count: 4 }));
  expect(await countAllowedOn("/exact", ip, 4)).toBe(0);
  expect(await call("unblock", ip)).toMatchObject(done({ blockedUntil: null, count: 0 }));
  await until("the client to be allowed again", async () => (await countAllowedOn("/exact", ip, 4)) === 4);
  // By now, the isolates have reported all requests of this client.
  expect(await call("reset", reset)).toMatchObject(done({ count: 0 }));
  expect(await countAllowedOn("/exact", reset, LIMIT + 2)).toBe(LIMIT);
}

describe.skipIf(PREVIOUS === undefined)("alongside version 0.12.0", { shuffle: false }, () => {
  let storage: string;
  let isRunning = true;
  const lines: string[] = [];
  /** The statuses that the background clients have received, by POP. */
  const statusesByPop = new Map<string, number[]>();
  let known: KnownClient[] = [];
  /** Clients that were banned manually. */
  const storedBans: string[] = [];
  /** The number of requests under the rule "reported" since the first deploy. */
  let reportedTotal = 0;

  beforeAll(async () => {
    storage = await mkdtemp(join(tmpdir(), "onecount-storage-"));
  });
  afterAll(async () => {
    isRunning = false;
    await cluster?.stop();
    await rm(storage, { recursive: true, force: true });
  });

  async function deploy(objects: string | undefined, older: readonly string[]): Promise<void> {
    await cluster?.stop();
    const pops = Object.fromEntries(older.map((pop) => [pop, PREVIOUS as string]));
    const onOutput = (line: string) => lines.push(line);
    // Half the latency gives the same results in less time.
    cluster = await startCluster({
      rules: RULES,
      storage,
      distance: 0.5,
      onOutput,
      sources: { objects, pops },
    });
  }

  /** A background client. It keeps sending requests, and reconnects after a deploy. */
  async function keepSending(pop: string): Promise<void> {
    const [ip, statuses] = [newAddress(), [] as number[]];
    statusesByPop.set(pop, statuses);
    while (isRunning) {
      const response = await send(cluster, pop, "/exact", ip).catch(() => undefined);
      if (response !== undefined) {
        statuses.push(response.status);
      }
      await new Promise((resolve) => setTimeout(resolve, statuses.at(-1) === 429 ? 250 : 25));
    }
  }

  it("version 0.12.0 counts and blocks by itself", async () => {
    await deploy(PREVIOUS, POPS);
    known = await createClients();
    for (const pop of POPS) {
      void keepSending(pop);
    }
    await until("all background clients to reach their limit", async () =>
      [...statusesByPop.values()].every((statuses) => statuses.includes(429)),
    );
  });

  describe.each(
    [
      { what: "after the Durable Objects are upgraded", objects: undefined },
      { what: "after the Durable Objects are rolled back", objects: PREVIOUS },
      { what: "after the Durable Objects are upgraded again", objects: undefined },
    ].slice(0, isFull ? 3 : 1),
  )("$what, with Workers of both releases", ({ objects }) => {
    beforeAll(() => deploy(objects, OLDER));

    it("every counter, ban and override is kept", async () => {
      for (const ip of storedBans) {
        await waitForStoredBan(ip);
      }
      const actual = known.map(async (item) => ({
        ...item,
        remaining: await countAllowedOn(item.path, item.ip, item.remaining + 2),
      }));
      expect(await Promise.all(actual)).toEqual(known);
      const created = await createClients();
      known = [...known.map((item) => ({ ...item, remaining: 0 })), ...created];
      storedBans.push(...created.flatMap(({ what, ip }) => (/manually/.test(what) ? [ip] : [])));
    });

    testCounting();

    it("reports for metrics, usage and spread detection are counted exactly once", CONCURRENT, async () => {
      const ip = newAddress();
      // Hubs keep their metrics through every deploy.
      reportedTotal += 4;
      expect(await countAllowedOn("/reported", ip, 4)).toBe(4);
      // No single POP has reached the threshold, so only the reports can create an owner.
      await until("its owner", async () => (await getOwnerState(cluster, ip))?.count === 4);
      const sum = (all: readonly number[]) => all.reduce((item, other) => item + other, 0);
      const getDecisions = async () => {
        const metrics = await fetchMetrics(cluster);
        const samples = metrics.matchAll(/^onecount_decisions_total{[^}]*rule="reported"[^}]*} (\d+)$/gm);
        return sum(Array.from(samples, ([, count]) => Number(count)));
      };
      const getUsage = async () => {
        const { body } = await callApi(cluster, "GET", `/v1/usage?rule=reported&key=${ip}`);
        const { usage = [] } = body as { usage?: readonly { readonly allowed: number }[] };
        return sum(usage.map((item) => item.allowed));
      };
      await until("all reports of metrics", async () => (await getDecisions()) >= reportedTotal, 60);
      await until("all reports of usage", async () => (await getUsage()) >= 4, 60);
      // By now, the isolates have sent some reports again.
      expect([await getDecisions(), await getUsage()]).toEqual([reportedTotal, 4]);
    });

    it("manual commands through a Worker of either release take effect at every POP", async () => {
      await Promise.all(["LHR", "CDG"].map(runCommands));
    });

    it("the background clients get exactly their limit, and no errors", async () => {
      expect([...statusesByPop.keys()]).toEqual(POPS);
      for (const [pop, statuses] of statusesByPop) {
        expect([pop, new Set(statuses)]).toEqual([pop, new Set([200, 429])]);
        expect([pop, statuses.filter((status) => status === 200).length]).toEqual([pop, LIMIT]);
      }
      expect(lines.filter((line) => /unreadable|degraded/.test(line))).toEqual([]);
    });
  });
});

// test/workerd/schema-versions.test.ts and test/workerd/key-owner.stored-rows.test.ts check the same for each message and each row.
describe.runIf(isFull).each([{ objects: SCHEMA + 1 }, { workers: SCHEMA + 1 }])(
  "alongside a future schema: %j",
  (schemas) => {
    beforeAll(async () => {
      cluster = await startCluster({ rules: RULES, schemas, distance: 0.5 });
      return cluster.stop;
    });
    testCounting();
  },
);
