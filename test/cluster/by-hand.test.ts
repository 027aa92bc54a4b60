/** What is changed by hand over the HTTP API holds at every POP, whoever it is about and whatever he did before. */
import { describe, expect, it } from "vitest";
import { isFull } from "../length.ts";
import { callApi, heardEverywhere, keyPath } from "./api-client.ts";
import { newAddress, send, until } from "./client.ts";
import { POPS, sharedCluster } from "./clusters.ts";

const cluster = await sharedCluster();

const everywhere = (path: string, ip: string): Promise<readonly string[]> =>
  Promise.all(
    POPS.map(async (pop) => {
      const { status, decision } = await send(cluster, pop, path, ip);
      return status === 200 ? "in" : `${status} ${decision}`;
    }),
  );
const [IN, OUT] = ["in", "429 blocked"].map((answer) => POPS.map(() => answer));

async function useUp(path: string, ip: string): Promise<void> {
  while ((await send(cluster, "LHR", path, ip)).status !== 429);
  await heardEverywhere(cluster, ip, "block");
}

/** An order about a client, named in the body; a DELETE names him in its path. */
async function order(call: string, rule: string, key: string, more: object = {}) {
  const [method = "", what = ""] = call.split(" ");
  const isDelete = method === "DELETE";
  const path = isDelete ? keyPath(what as "keys", rule, key) : `/v1/${what}`;
  const body = isDelete ? undefined : { rule, key, ...more };
  const answer = await callApi(cluster, method, path, body, { pop: "CHI" });
  expect([call, answer.status]).toEqual([call, 200]);
  return answer.body as { found?: boolean; accounts: { everywhereBy: number }[] };
}

const CALLS = ["POST unblock", "POST reset", "DELETE blocks", "DELETE keys"];
const RULES = ["fixed", "sliding", "bucket", "penalty"];

describe.concurrent("whoever is let in by hand", () => {
  // Each call and each kind of rule once; all of them with each other take a while.
  const pairs = CALLS.flatMap((call, at) =>
    RULES.filter((_, rule) => isFull || rule === at).map((rule) => [call, rule] as const),
  );
  it.each(pairs)(
    "by %s is let in under %s, though he had used it up and was barred besides",
    async (call, rule) => {
      const ip = newAddress();
      await useUp(`/${rule}`, ip);
      await order("POST block", rule, ip, { seconds: 600 });
      expect(await everywhere(`/${rule}`, ip)).toEqual(OUT);
      const found: unknown[] = [];
      // While this machine stands still no hub can say that it has heard it. Then it is said once more.
      await until("it to hold everywhere", async () => {
        const answer = await order(call, rule, ip);
        found.push(answer.found);
        return answer.accounts.every(({ everywhereBy }) => everywhereBy <= Date.now());
      });
      expect(found[0]).toBe(true);
      // An owner allows a fixed time for the way from hubs to isolates, which a busy machine exceeds.
      await heardEverywhere(cluster, ip, "release");
      expect(await everywhere(`/${rule}`, ip)).toEqual(IN);
    },
  );

  it("has his whole limit again, and no more", async () => {
    const ip = newAddress();
    await useUp("/shared", ip);
    await order("DELETE keys", "shared", ip);
    await heardEverywhere(cluster, ip, "release");
    expect(await everywhere("/shared", ip)).toEqual(IN);
    const { status } = await send(cluster, "LHR", "/shared", ip);
    expect([status, (await send(cluster, "LHR", "/shared", ip)).status]).toEqual([200, 429]);
  });
});

it("a block bars a client that nobody has seen, at every POP, without asking its owner", async () => {
  const ip = newAddress();
  await order("POST block", "shared", ip, { seconds: 600 });
  await heardEverywhere(cluster, ip, "block");
  const calls = async () => (await cluster.traffic()).pops.map((pop) => pop.calls);
  const before = await calls();
  expect(await everywhere("/shared", ip)).toEqual(OUT);
  expect(await calls()).toEqual(before);
  const { body } = await callApi(cluster, "GET", "/v1/claims?rule=shared");
  const claim = {
    rule: "shared",
    key: `ip=${ip}`,
    claimedUntil: null,
    blockedUntil: expect.any(Number),
    bannedUntil: expect.any(Number),
  };
  expect((body as { claims: object[] }).claims).toContainEqual(claim);
});

it("a rule with plans is changed under each of them at once", async () => {
  const ip = newAddress();
  const { accounts } = await order("POST block", "plans", ip, { seconds: 60 });
  expect(accounts).toMatchObject([{ limit: 2 }, { plan: "pro", limit: 4 }]);
  const headers = { "x-plan": "pro" };
  const seen = [
    await send(cluster, "LHR", "/plans", ip),
    await send(cluster, "LHR", "/plans", ip, { headers }),
  ];
  expect(seen.map(({ status }) => status)).toEqual([429, 429]);
});

it("DELETE says whether there was something", async () => {
  const ip = newAddress();
  const seen = async (what: string) => (await order(`DELETE ${what}`, "quiet", ip)).found;
  expect([await seen("keys"), await seen("blocks"), await seen("overrides")]).toEqual([false, false, false]);
  await order("POST block", "quiet", ip, { seconds: 600 });
  expect([await seen("blocks"), await seen("blocks")]).toEqual([true, false]);
  await order("POST override", "quiet", ip, { limit: 9, seconds: 600 });
  expect([await seen("overrides"), await seen("overrides")]).toEqual([true, false]);
  // Also of a client that no owner has heard of, as it was counted silently.
  await send(cluster, "LHR", "/quiet", ip);
  expect(await seen("keys")).toBe(true);
});

/** What a request of so much is told of its quota. */
async function told(pop: string, rule: string, ip: string, cost = 1) {
  const { status, headers } = await send(cluster, pop, `/${rule}`, ip, { headers: { "x-cost": `${cost}` } });
  const said = `${headers.get("RateLimit-Policy")} ${headers.get("RateLimit")}`;
  return { status, limit: Number(/;q=(\d+)/.exec(said)?.[1]), left: Number(/;r=(\d+)/.exec(said)?.[1]) };
}

it.each(["exact", "quiet", "bucket"])(
  "whoever has another limit under %s is told that one from the first answer on, also when he is denied",
  async (rule) => {
    const ip = newAddress();
    await order("POST override", rule, ip, { limit: 3, seconds: 600 });
    const left = [];
    for (const pop of ["LHR", "CDG", "TYO"]) left.push(await told(pop, rule, ip));
    expect(left).toEqual([2, 1, 0].map((left) => ({ status: 200, limit: 3, left })));
    expect(await told("CHI", rule, ip)).toEqual({ status: 429, limit: 3, left: 0 });
    await heardEverywhere(cluster, ip, "block");
    for (const pop of POPS) expect(await told(pop, rule, ip)).toEqual({ status: 429, limit: 3, left: 0 });
    await order("POST override", rule, ip, { limit: 60, seconds: 600 });
    await heardEverywhere(cluster, ip, "release");
    expect(await told("TYO", rule, ip)).toMatchObject({ status: 200, limit: 60 });
  },
);

it("a request larger than what is left is told that at every POP, and fits once somebody lets its client in", async () => {
  const ip = newAddress();
  expect(await told("LHR", "priced", ip, 5)).toEqual({ status: 200, limit: 8, left: 3 });
  for (const pop of POPS)
    expect(await told(pop, "priced", ip, 6)).toEqual({ status: 429, limit: 8, left: 3 });
  expect(await told("TYO", "priced", ip, 2)).toEqual({ status: 200, limit: 8, left: 1 });
  await order("POST unblock", "priced", ip);
  expect(await told("TYO", "priced", ip, 6)).toMatchObject({ status: 200 });
});

const VALUE = "a&b%c\tü";
it.each<[rule: string, key: string, path: string, headers?: Record<string, string>]>([
  ["header", `header:x-api-key=${VALUE}`, "/header", { "x-api-key": Buffer.from(VALUE).toString("latin1") }],
  ["cookie", `cookie:sid=${VALUE}`, "/cookie", { cookie: `sid=${encodeURIComponent(VALUE)}` }],
  ["query", `query:user=${VALUE}`, `/query?user=${encodeURIComponent(VALUE)}`],
  ["path", `path=/path/${encodeURIComponent(VALUE)}`, `/path/${encodeURIComponent(VALUE)}`],
])(
  "who is counted by a %s that people would have to escape is named by that as it is",
  async (rule, key, path, headers) => {
    const status = async () =>
      (await send(cluster, "LHR", path, newAddress(), { headers: headers ?? {} })).status;
    expect(await status()).toBe(200);
    await order("POST block", rule, key, { seconds: 60 });
    expect(await status()).toBe(429);
    await order("POST reset", rule, key);
    expect(await status()).toBe(200);
  },
);
