/** Operations that name a client by a bare value, such as an API key, act on the counter that the client uses. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";
import { createIp, createKey, deployKeyedWorker } from "../support/keyed-worker.ts";
import { ADMIN_TOKEN, callApi } from "../support/requests.ts";

const { visit, code, binding, http, cli, advance, getSite, deployEmpty } = deployKeyedWorker();

const getStatus = async (key: string, rule = "api") => (await visit(rule, { "x-api-key": key })).status;

/** Returns a new API key that has made this many requests. */
async function useKey(requests: number, rule = "api"): Promise<string> {
  const key = createKey();
  for (let sent = 0; sent < requests; sent += 1) {
    expect(await getStatus(key, rule)).toBe(200);
  }
  return key;
}

const readCount = async (rule: string, key: string): Promise<number> =>
  (await http("inspect", { rule, key })).accounts[0].count;

const FRONT_ENDS = {
  code: {
    block: (key: string) => code("block", "api", key, 600),
    topUp: (key: string) => code("topUp", "api", key, 1),
    readRemaining: async (key: string) => (await code("peek", "api", key)).remaining,
  },
  "the binding": {
    block: (key: string) => binding("block", "api", key, 600),
    topUp: (key: string) => binding("topUp", { rule: "api", key, amount: 1 }),
    readRemaining: async (key: string) => (await binding("peek", { rule: "api", key })).remaining,
  },
  HTTP: {
    block: (key: string) => http("block", { rule: "api", key, seconds: 600 }),
    topUp: (key: string) => http("top-up", { rule: "api", key, amount: 1 }),
    readRemaining: async (key: string) => (await http("peek", { rule: "api", key })).decision.remaining,
  },
  "the CLI": {
    block: (key: string) => cli("block", "api", key, "--for", "10m"),
    topUp: (key: string) => cli("top-up", "api", key, "1"),
    readRemaining: async (key: string) =>
      JSON.parse((await cli("inspect", "api", key, "--json")).stdout).decision?.remaining,
  },
};

describe.each(Object.entries(FRONT_ENDS))("from %s", (_, { block, topUp, readRemaining }) => {
  it("block bans the client with a bare API key, even before its first request", async () => {
    const [used, unused] = [await useKey(1), createKey()];
    for (const key of [used, unused]) {
      await block(key);
      expect(await getStatus(key)).toBe(429);
    }
  });

  it("a top-up and a read use the counter of its requests", async () => {
    const key = await useKey(5);
    expect(await readRemaining(key)).toBe(0);
    await topUp(key);
    expect(await readRemaining(key)).toBe(1);
    await advance(SECOND);
    expect(await getStatus(key)).toBe(200);
    expect(await getStatus(key)).toBe(429);
  });

  it("a program that counts bare values keeps its counter", async () => {
    const key = createKey();
    await code("limit", "api", key, { cost: 3 });
    await topUp(key);
    expect(await readRemaining(key)).toBe(3);
    expect([await readCount("api", `key=${key}`), await readCount("api", `header:x-api-key=${key}`)]).toEqual(
      [3, 0],
    );
    await block(key);
    await advance(SECOND);
    expect(await code("limit", "api", key)).toMatchObject({ reason: "blocked" });
  });
});

describe("a bare API key", () => {
  it("works in reset, override, setCount, refund and unban", async () => {
    const key = await useKey(3);
    const explicit = `header:x-api-key=${key}`;
    expect(await code("refund", "api", key)).toMatchObject({ remaining: 3 });
    expect(await readCount("api", explicit)).toBe(2);
    expect(await code("override", "api", key, 8, "1h")).toMatchObject({ limit: 8, remaining: 6 });
    expect(await code("setCount", "api", key, 7)).toMatchObject({ remaining: 1 });
    // The unused counter is still at 7.
    expect(await code("refund", "api", key, { cost: 7 })).toMatchObject({ remaining: 8 });
    expect(await code("peek", "api", key)).toMatchObject({ remaining: 8 });
    await code("block", "api", key, "1h");
    expect(await code("unban", "api", key)).toMatchObject({ found: true, success: true });
    await advance(SECOND);
    expect(await getStatus(key)).toBe(200);
    await code("reset", "api", key);
    expect(await readCount("api", explicit)).toBe(0);
  });

  it("finds a client that is below the threshold, also after setCount", async () => {
    const key = await useKey(2, "large");
    await advance(SECOND);
    expect(await readCount("large", key)).toBe(2);
    await code("setCount", "large", key, 10);
    await getStatus(key, "large");
    await advance(SECOND);
    expect(await code("peek", "large", key)).toMatchObject({ remaining: 989 });
    await code("refund", "large", key, { cost: 4 });
    expect(await readCount("large", key)).toBe(7);
  });

  it("has the plan that the rule gives it", async () => {
    await getStatus("acme", "plans");
    expect(await code("peek", "plans", "acme")).toMatchObject({ limit: 9, remaining: 8 });
  });

  it("has the plan that a call over HTTP names", async () => {
    const key = await useKey(1, "tiers");
    expect((await http("peek", { rule: "tiers", key, plan: "pro" })).decision).toMatchObject({
      limit: 9,
      remaining: 8,
    });
  });

  it("is found as a bearer token", async () => {
    const key = createKey();
    await code("block", "bearer", key, 600);
    expect((await visit("bearer", { Authorization: `Bearer ${key}` })).status).toBe(429);
  });

  it("works in an import, in usage reports and in forget", async () => {
    const key = await useKey(2);
    await http("import", { blocks: [{ rule: "api", key, until: "forever" }] });
    await advance(SECOND);
    expect(await code("peek", "api", `header:x-api-key=${key}`)).toMatchObject({ reason: "blocked" });
    await advance(MINUTE);
    expect((await http("usage", { rule: "api", key })).usage).toMatchObject([
      { key: `header:x-api-key=${key}`, allowed: 2, rejected: 0 },
    ]);
    expect(await code("usage", "api", key)).toMatchObject({ allowed: 2 });
    await http("forget", { rule: "*", key });
    await advance(SECOND);
    expect(await getStatus(key)).toBe(200);
  });

  it("is refunded once, even if another counter is in use when the refund is repeated", async () => {
    const key = await useKey(3);
    const refund = () => code("refund", "api", key, { idempotencyKey: "job-1" });
    expect(await refund()).toMatchObject({ duplicate: false, remaining: 3 });
    await code("limit", "api", key, { cost: 4 });
    expect(await refund()).toMatchObject({ duplicate: true });
    expect([await readCount("api", `key=${key}`), await readCount("api", `header:x-api-key=${key}`)]).toEqual(
      [4, 2],
    );
  });

  it("is rejected by peek as by limit, if only the counter of calls is banned", async () => {
    const key = await useKey(1);
    await http("block", { rule: "api", key: `key=${key}`, seconds: 600 });
    for (const method of ["peek", "limit"]) {
      expect(await code(method, "api", key)).toMatchObject({ reason: "blocked" });
    }
  });

  it("has its own counter in limit, separate from that of requests, and code cannot address another client as key=…", async () => {
    const key = createKey();
    await code("limit", "api", key, { cost: 5 });
    expect(await getStatus(key)).toBe(200);
    await code("reset", "api", `key=${key}`);
    expect(await readCount("api", `key=${key}`)).toBe(5);
  });
});

describe("credits for a bare key", () => {
  const buy = (rule: string, key: string, amount: number, idempotencyKey?: string) =>
    code("topUp", rule, key, amount, { carryOver: true, idempotencyKey });
  const readBalances = (key: string) =>
    Promise.all(
      ["key=", "header:authorization=", "header:authorization=Bearer "].map(
        async (prefix) =>
          (await http("inspect", { rule: "bearer", key: prefix + key })).accounts[0].credits ?? 0,
      ),
    );

  it("go to the counter that a new client's requests will use", async () => {
    const key = createKey();
    const account = `header:authorization=Bearer ${key}`;
    expect(await buy("bearer", key, 5, "payment")).toMatchObject({ account, credits: 5 });
    expect(await readBalances(key)).toEqual([0, 0, 5]);
    expect(await code("peek", "bearer", key)).toMatchObject({ credits: 5 });
    let allowed = 0;
    for (let sent = 0; sent < 12; sent += 1) {
      allowed += Number((await visit("bearer", { Authorization: `Bearer ${key}` })).ok);
    }
    expect(allowed).toBe(10);
    const input = { rule: "bearer", key, amount: 1, carryOver: true };
    expect([await http("top-up", input), await binding("topUp", input)]).toMatchObject([
      { account },
      { account },
    ]);
    expect((await cli("top-up", "bearer", key, "1", "--carry-over")).stdout).toContain(account);
  });

  it("go to the counter that is in use", async () => {
    const [called, sent] = [createKey(), createKey()];
    await code("limit", "bearer", called);
    await visit("bearer", { Authorization: sent });
    for (const key of [called, sent]) {
      await buy("bearer", key, 5, "payment");
    }
    expect([await readBalances(called), await readBalances(sent)]).toEqual([
      [5, 0, 0],
      [0, 5, 0],
    ]);
  });

  it("go to the counter of a key function", async () => {
    const ip = createIp();
    expect(await buy("forwarded", ip, 5)).toMatchObject({ account: `key=${ip}` });
  });

  it("are added once, and taken back from the counter that they have moved to", async () => {
    const key = createKey();
    await Promise.all([1, 2].map(() => buy("bearer", key, 5, "payment")));
    await code("limit", "bearer", key);
    expect(await buy("bearer", key, 5, "payment")).toMatchObject({ duplicate: true, credits: 5 });
    expect((await buy("bearer", key, 6, "payment")).message).toContain("already used");
    await buy("bearer", key, -2, "refund");
    expect(await readBalances(key)).toEqual([3, 0, 0]);
  });
});

describe("an IP address", () => {
  it("is banned if a middleware's key function returns it", async () => {
    for (const block of [
      (key: string) => code("block", "forwarded", key, 600),
      (key: string) => http("block", { rule: "forwarded", key, seconds: 600 }),
    ]) {
      const ip = createIp();
      expect((await visit("forwarded", { "x-real-ip": ip })).status).toBe(200);
      expect(await code("peek", "forwarded", ip)).toMatchObject({ remaining: 4 });
      await block(ip);
      expect((await visit("forwarded", { "x-real-ip": ip })).status).toBe(429);
      expect((await visit("forwarded", { "CF-Connecting-IP": ip })).status).toBe(429);
    }
  });

  it("gets a warning if the rule has a key function, and nothing has counted the address", async () => {
    const ban = (rule: string, key: string) => http("block", { rule, key, seconds: 600 });
    expect((await ban("forwarded", createIp())).warning).toMatch(/key function.*user id/);
    const counted = createIp();
    await visit("forwarded", { "x-real-ip": counted });
    expect(await ban("forwarded", counted)).not.toHaveProperty("warning");
    expect(await ban("forwarded", `ip=${createIp()}`)).toHaveProperty("warning");
    expect(await ban("forwarded", createKey())).toHaveProperty("warning");
    expect(await ban("api", createIp())).toHaveProperty(
      "warning",
      expect.stringContaining("with another key"),
    );
  });

  it("is banned if its requests lack the rule's header", async () => {
    const ip = createIp();
    await http("block", { rule: "api", key: ip, seconds: 600 });
    expect((await visit("api", { "CF-Connecting-IP": ip })).status).toBe(429);
  });

  it("is not banned if code bans an API key that a client has set to that address", async () => {
    const ip = createIp();
    await code("block", "api", ip, 600);
    expect(await getStatus(ip)).toBe(429);
    expect((await visit("api", { "CF-Connecting-IP": ip })).status).toBe(200);
  });
});

it("an unambiguous key makes one list entry", async () => {
  await deployEmpty();
  const [ip, key] = [createIp(), createKey()];
  await code("block", "ip", ip, 600);
  await code("block", "ip", key, 600);
  await http("block", { rule: "large", key: `key=${key}`, seconds: 600 });
  await code("block", "large", `header:x-api-key=${key}`, 600);
  const listKeys = async (rule: string) =>
    (await code("listBlocks", { rule })).blocks.map((entry: { key: string }) => entry.key).sort();
  await advance(SECOND);
  expect(await listKeys("ip")).toEqual([`ip=${ip}`, `key=${key}`]);
  expect(await listKeys("large")).toEqual([`header:x-api-key=${key}`, `key=${key}`]);
});

describe("a key that no client can have", () => {
  it.each([
    ["ip", "203.0.113.999"],
    ["api", "header:other=k1"],
    ["pair", "header:x-api-key=k1"],
  ])("fails for an operator under the rule %s: %s", async (rule, key) => {
    const expected = `the rule "${rule}" expects`;
    expect((await http("block", { rule, key, seconds: 60 })).detail).toContain(expected);
    expect((await http("top-up", { rule, key, amount: 1 })).detail).toContain(expected);
    expect((await binding("setCount", { rule, key, count: 1 })).message).toContain(expected);
    expect(await cli("refund", rule, key, "1")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(expected),
    });
  });

  it("is adjusted if limit has counted it", async () => {
    await code("limit", "ip", "1.2.3");
    expect(await binding("topUp", { rule: "ip", key: "1.2.3", amount: 1 })).toMatchObject({ remaining: 5 });
  });

  it("gets a warning if only calls could count it", async () => {
    const { code: exitCode, stdout } = await cli("block", "pair", createKey(), "--for", "1m");
    expect([exitCode, stdout]).toEqual([0, expect.stringMatching(/Warning: .*header:x-api-key=…&path=…/)]);
    expect(await http("block", { rule: "pair", key: `key=${createKey()}`, seconds: 60 })).not.toHaveProperty(
      "warning",
    );
  });

  it("is logged, without the key, if code passes it", async () => {
    expect(await code("block", "bearer", "header:other=secret", 60)).toMatchObject({ reason: "blocked" });
    expect(getSite().logs("ineffective-call")).toContainEqual(expect.objectContaining({ rule: "bearer" }));
    expect(JSON.stringify(getSite().logs("ineffective-call"))).not.toContain("secret");
  });
});

describe("a list with an IP address, if a login counts by the request,", () => {
  async function lockOut(ip: string) {
    const site = await deploy({
      rules: { login: { match: false, limit: 2, window: "1h" } },
      env: { ADMIN_TOKEN },
    });
    const [isolate, support] = site.startIsolates(2);
    const logIn = async (name: string) =>
      (await isolate.limiter.limit("login", [isolate.createRequest("/", { ip }), name])).success;
    for (const name of ["ann", "bob"]) {
      expect([await logIn(name), await logIn(name), await logIn(name)]).toEqual([true, true, false]);
    }
    return { site, support, logIn };
  }

  it.each([
    ["code", "203.0.113.5"],
    ["code", "2001:db8::5"],
    ["the binding", "203.0.113.5"],
    ["HTTP", "203.0.113.5"],
  ] as const)("resets that client in %s for %s, and no other", async (way, ip) => {
    const { site, support, logIn } = await lockOut(ip);
    await {
      code: () => support.limiter.reset("login", [ip, "ann"]),
      "the binding": () => support.service.reset("login", [ip, "ann"]),
      HTTP: () => callApi(support, "/v1/reset", { rule: "login", key: JSON.stringify([ip, "ann"]) }),
    }[way]();
    await site.advance(SECOND);
    expect([await logIn("ann"), await logIn("bob")]).toEqual([true, false]);
  });

  it("is another counter in a counting call, which also gets its own first charge", async () => {
    const { support } = await lockOut("203.0.113.5");
    expect((await support.limiter.limit("login", ["203.0.113.5", "ann"])).success).toBe(true);

    await support.limiter.charge("login", ["203.0.113.6", "eve"], 2);
    expect((await support.limiter.limit("login", ["203.0.113.6", "eve"])).success).toBe(false);
  });
});
