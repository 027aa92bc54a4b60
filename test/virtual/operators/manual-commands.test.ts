/**
 * Manual bans, overrides and resets over the HTTP API apply at every POP, for any client and whatever its earlier
 * usage.
 */
import { beforeEach, describe, expect, it } from "vitest";
import { isFull } from "../../length.ts";
import { SECOND } from "../support/deployment.ts";
import { deployForAllTests, getDecision, POPS } from "../support/front-ends.ts";

// Each test has its own client.
let tests = 0;
let ip: string;
beforeEach(() => {
  tests += 1;
  ip = `10.1.0.${tests}`;
});

const base = { window: "30d", algorithm: "fixed-window" } as const;
const exact = { ...base, limit: 5, threshold: 1, lease: 0, grace: 0 } as const;
const { at, advance, now, getSite } = deployForAllTests({
  rules: {
    exact: { ...exact, match: { path: "/exact" } },
    quiet: { ...exact, limit: 50, threshold: 10, match: { path: "/quiet" } },
    shared: { ...exact, owners: 2, match: { path: "/shared" } },
    header: { ...exact, key: ["header:x-api-key"], match: { path: "/header" } },
    cookie: { ...exact, key: ["cookie:sid"], match: { path: "/cookie" } },
    query: { ...exact, key: ["query:user"], match: { path: "/query" } },
    path: { ...exact, key: ["path"], match: { path: "/path/*" } },
    plans: { ...exact, limit: 2, limits: { by: "method", POST: 4 }, match: { path: "/plans" } },
    priced: { ...exact, limit: 8, cost: { by: "header:x-cost", max: 8 }, match: { path: "/priced" } },
    fixed: { ...base, limit: 8, match: { path: "/fixed" } },
    sliding: { limit: 8, window: "1h", match: { path: "/sliding" } },
    bucket: { limit: 8, window: "1h", algorithm: "token-bucket", match: { path: "/bucket" } },
    penalty: { limit: 8, window: "1h", block_for: "1h", match: { path: "/penalty" } },
  },
  env: { KEY_DISPLAY: "plain", DEBUG_HEADERS: "true", HEADERS: "draft-10" },
});

/** Starts new isolates. Each connects to its hub with its first request, for longer than a test lasts. */
async function connectAllPops(): Promise<void> {
  getSite().evictIsolates();
  for (const pop of POPS) {
    await at(pop).fetch("/quiet", { ip: `192.0.2.${tests}` });
  }
  await advance(SECOND);
}

const sendToAllPops = (path: string, ip: string): Promise<readonly string[]> =>
  Promise.all(
    POPS.map(async (pop) => {
      const response = await at(pop).fetch(path, { ip });
      return response.ok ? "allowed" : `${response.status} ${getDecision(response)}`;
    }),
  );
const [ALLOWED, BLOCKED] = ["allowed", "429 blocked"].map((response) => POPS.map(() => response));

async function exhaustQuota(path: string, ip: string): Promise<void> {
  await connectAllPops();
  while ((await at("LHR").fetch(path, { ip })).status !== 429) {}
  await advance(SECOND);
}

async function sendCommand(call: string, rule: string, key: string, fields: object = {}) {
  const response = await at("ORD").api(call, { rule, key, ...fields });
  expect([call, response.status]).toEqual([call, 200]);
  return response.body as { found?: boolean; accounts: { everywhereBy: number }[] };
}

const CALLS = ["unblock", "reset"];
const RULES = ["fixed", "sliding", "bucket", "penalty"];

describe("a manual release", () => {
  // The quick run covers each kind of rule once. The full run covers all combinations.
  const pairs = CALLS.flatMap((call, index) =>
    RULES.filter((_, rule) => isFull || rule % CALLS.length === index).map((rule) => [call, rule] as const),
  );
  it.each(pairs)(
    "by %s under the rule %s allows a client that was over its limit, and banned if the call lifts bans",
    async (call, rule) => {
      await exhaustQuota(`/${rule}`, ip);
      if (call.includes("block")) {
        await sendCommand("block", rule, ip, { seconds: 600 });
      }
      expect(await sendToAllPops(`/${rule}`, ip)).toEqual(BLOCKED);
      const { found, accounts } = await sendCommand(call, rule, ip);
      expect(found).toBe(true);
      expect(accounts[0]?.everywhereBy).toBeLessThanOrEqual(now());
      expect(await sendToAllPops(`/${rule}`, ip)).toEqual(ALLOWED);
    },
  );

  it("restores exactly the full limit", async () => {
    await exhaustQuota("/shared", ip);
    await sendCommand("reset", "shared", ip);
    expect(await sendToAllPops("/shared", ip)).toEqual(ALLOWED);
    const { status } = await at("LHR").fetch("/shared", { ip });
    expect([status, (await at("LHR").fetch("/shared", { ip })).status]).toEqual([200, 429]);
  });
});

it("every POP rejects a banned client that it has never seen, without calling the owner", async () => {
  await connectAllPops();
  await sendCommand("block", "shared", ip, { seconds: 600 });
  await advance(SECOND);
  const countCalls = () => getSite().network.calls({ to: "owner" }).length;
  const before = countCalls();
  expect(await sendToAllPops("/shared", ip)).toEqual(BLOCKED);
  expect(countCalls()).toEqual(before);
  const { body } = await at("LHR").api("claims?rule=shared");
  const claim = {
    rule: "shared",
    key: `ip=${ip}`,
    claimedUntil: null,
    blockedUntil: expect.any(Number),
    bannedUntil: expect.any(Number),
    state: "banned",
  };
  expect((body as { claims: object[] }).claims).toContainEqual(claim);
});

it("a ban applies to every plan of a rule", async () => {
  const { accounts } = await sendCommand("block", "plans", ip, { seconds: 60 });
  expect(accounts).toMatchObject([{ limit: 2 }, { plan: "POST", limit: 4 }]);
  const seen = [
    await at("LHR").fetch("/plans", { ip }),
    await at("LHR").fetch("/plans", { ip, method: "POST" }),
  ];
  expect(seen.map(({ status }) => status)).toEqual([429, 429]);
});

it("a removal reports whether the counter, ban or override existed", async () => {
  const remove = async (call: string) =>
    (await sendCommand(call, "quiet", ip, call === "override" ? { limit: null } : {})).found;
  expect([await remove("reset"), await remove("unblock"), await remove("override")]).toEqual([
    false,
    false,
    false,
  ]);
  await sendCommand("block", "quiet", ip, { seconds: 600 });
  expect([await remove("unblock"), await remove("unblock")]).toEqual([true, false]);
  await sendCommand("override", "quiet", ip, { limit: 9, seconds: 600 });
  expect([await remove("override"), await remove("override")]).toEqual([true, false]);
  // It also finds a client that has no owner, because its requests were counted locally.
  await at("LHR").fetch("/quiet", { ip });
  expect(await remove("reset")).toBe(true);
});

/** Sends a request with this cost. Returns its status and the quota in its headers. */
async function getQuota(pop: string, rule: string, ip: string, cost = 1) {
  const { status, headers } = await at(pop).fetch(`/${rule}`, { ip, headers: { "x-cost": `${cost}` } });
  const text = `${headers.get("RateLimit-Policy")} ${headers.get("RateLimit")}`;
  return { status, limit: Number(/;q=(\d+)/.exec(text)?.[1]), remaining: Number(/;r=(\d+)/.exec(text)?.[1]) };
}

it.each(["exact", "quiet", "bucket"])(
  "an override under the rule %s is in the headers from the first response on, and in rejections",
  async (rule) => {
    await connectAllPops();
    await sendCommand("override", rule, ip, { limit: 3, seconds: 600 });
    const quotas = [];
    for (const pop of ["LHR", "CDG", "NRT"]) {
      quotas.push(await getQuota(pop, rule, ip));
    }
    expect(quotas).toEqual([2, 1, 0].map((remaining) => ({ status: 200, limit: 3, remaining })));
    expect(await getQuota("ORD", rule, ip)).toEqual({ status: 429, limit: 3, remaining: 0 });
    await advance(SECOND);
    for (const pop of POPS) {
      expect(await getQuota(pop, rule, ip)).toEqual({ status: 429, limit: 3, remaining: 0 });
    }
    await sendCommand("override", rule, ip, { limit: 60, seconds: 600 });
    expect(await getQuota("NRT", rule, ip)).toMatchObject({ status: 200, limit: 60 });
  },
);

it("a cost above the remaining quota is rejected with that quota at every POP, and is allowed after an unblock", async () => {
  expect(await getQuota("LHR", "priced", ip, 5)).toEqual({ status: 200, limit: 8, remaining: 3 });
  for (const pop of POPS) {
    expect(await getQuota(pop, "priced", ip, 6)).toEqual({ status: 429, limit: 8, remaining: 3 });
  }
  expect(await getQuota("NRT", "priced", ip, 2)).toEqual({ status: 200, limit: 8, remaining: 1 });
  await sendCommand("unblock", "priced", ip);
  expect(await getQuota("NRT", "priced", ip, 6)).toMatchObject({ status: 200 });
});

const VALUE = "a&b%c\tü";
it.each<[rule: string, key: string, path: string, headers?: Record<string, string>]>([
  ["header", `header:x-api-key=${VALUE}`, "/header", { "x-api-key": VALUE }],
  ["cookie", `cookie:sid=${VALUE}`, "/cookie", { cookie: `sid=${encodeURIComponent(VALUE)}` }],
  ["query", `query:user=${VALUE}`, `/query?user=${encodeURIComponent(VALUE)}`],
  ["path", `path=/path/${encodeURIComponent(VALUE)}`, `/path/${encodeURIComponent(VALUE)}`],
])(
  "a client whose %s has special characters is banned and unblocked by the unescaped value",
  async (rule, key, path, headers) => {
    let host = 0;
    const status = async () =>
      (await at("LHR").fetch(path, { ip: `10.0.0.${++host}`, headers: headers ?? {} })).status;
    expect(await status()).toBe(200);
    await sendCommand("block", rule, key, { seconds: 60 });
    expect(await status()).toBe(429);
    await sendCommand("unblock", rule, key);
    expect(await status()).toBe(200);
  },
);
