/** Bans, overrides, credits and top-ups follow their client when its rule is edited, or the secret changes. */

import { describe, expect, it } from "vitest";
import { FOREVER } from "../../../shared/forever.ts";
import { hashShape } from "../../../shared/rules/ids/rule-ids.ts";
import { isPlainRun } from "../../length.ts";
import { DAY, deploy, HOUR, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const [FIRST, SECOND_SECRET] = ["first-0123456789abcdef0123456789", "second-0123456789abcdef0123456789"];
const ROTATED = { KEY_SECRET: SECOND_SECRET, KEY_SECRET_PREVIOUS: FIRST };
const minute = { match: false, limit: 10, window: "1m" } as const;
const month = { match: false, limit: 100, window: "month" } as const;
const fixed = { ...minute, window: "1h", algorithm: "fixed-window" } as const;
const slots = { match: false, algorithm: "concurrent", limit: 2, hold_max: "2m" } as const;

async function start(api: Rules[string], env: object = {}) {
  const site = await deploy({ rules: { api }, env: { ADMIN_TOKEN, KEY_SECRET: FIRST, ...env } });
  /** Each call runs in a new isolate of the latest version. */
  const fresh = createFrontEnds(() => site.startIsolate());
  /** Returns one isolate, which keeps its version. */
  const keep = (pop?: string) => {
    const isolate = site.startIsolate(pop);
    return createFrontEnds(() => isolate);
  };
  const edit = async (changed: Rules[string], changedEnv: object = {}) => {
    await site.advance(SECOND);
    await site.redeploy({ rules: { api: changed }, env: changedEnv });
  };
  const isAllowed = async (key: string) => (await fresh.code("limit", "api", key)).success;
  const listBans = async () => (await fresh.code("listBlocks")).blocks;
  return { site, ...fresh, keep, edit, isAllowed, listBans };
}

const CHANGES = [
  ["window", fixed, { ...fixed, window: "2h" }, {}],
  ["time_zone", month, { ...month, time_zone: "Europe/Berlin" }, {}],
  ["algorithm", fixed, { ...fixed, algorithm: "token-bucket" }, {}],
  ["align", fixed, { ...fixed, align: "clock" }, {}],
  ["owners", month, { ...month, owners: 4 }, {}],
  ["owners, back", { ...month, owners: 4 }, month, {}],
  ["hold_max", slots, { ...slots, hold_max: "5m" }, {}],
  ["the secret", month, month, ROTATED],
  ["the secret and the window", fixed, { ...fixed, window: "2h" }, ROTATED],
] as const;

describe.each(CHANGES)("after a change of %s", (_, before, after, env) => {
  it.each([0, 70])("a ban applies %i days later, and is listed once with its reason", async (days) => {
    const { site, code, edit, listBans, http } = await start(before);
    await code("block", "api", "ann", "forever", { reason: "fraud" });
    await edit(after, env);
    await site.advance(days * DAY);

    expect(await listBans()).toMatchObject([{ rule: "api", reason: "fraud", until: "forever" }]);
    expect(await code("reserve", "api", "ann")).toMatchObject({ success: false, reason: "blocked" });
    expect(await code("reserve", "api", "bob")).toMatchObject({ success: true });
    await site.advance(5 * SECOND);
    expect(await listBans()).toMatchObject([{ rule: "api", reason: "fraud", until: "forever" }]);
    expect((await http("blocks?inactive=true")).blocks).toEqual([]);
  });
});

describe.each(CHANGES.filter(([name]) => !["algorithm", "hold_max"].includes(name)))(
  "after a change of %s",
  (_, before, after, env) => {
    it.each([0, 70])("credits are there %i days later, once", async (days) => {
      const { site, code, edit } = await start(before);
      const purchase = ["topUp", "api", "ann", 500, { carryOver: true, idempotencyKey: "payment-1" }];
      await code(...purchase);
      await edit(after, env);
      await site.advance(days * DAY);

      expect(await code("limit", "api", "ann", { cost: before.limit + 7 })).toMatchObject({ success: true });
      if (days === 0) {
        expect(await code(...purchase)).toMatchObject({ duplicate: true });
      }
      expect(await code("peek", "api", "ann")).toMatchObject({ credits: 493 });
      expect((await code("peek", "api", "bob")).credits).toBeUndefined();
    });

    it("the period's top-ups and their keys are there", async () => {
      const { code, edit } = await start(before);
      const purchase = ["topUp", "api", "ann", 5, { idempotencyKey: "payment-1" }];
      await code(...purchase);
      await edit(after, env);

      expect(await code("peek", "api", "ann")).toMatchObject({ remaining: before.limit + 5 });
      expect(await code(...purchase)).toMatchObject({ duplicate: true, remaining: before.limit + 5 });
    });
  },
);

describe("an override", () => {
  it.each([
    [600, "1m", "1h", 36_000],
    [100, "1h", "1m", 2],
    [600, "1m", "hour", 36_000],
    [1_000, "day", "month", 30_000],
    [0, "1m", "1h", 0],
    [9_999_999_999_999, "1m", "1h", 10_000_000_000_000],
    [10_000_000_000_000, "1h", "1m", 10_000_000_000_000],
    ["unlimited", "1h", "1m", Number.POSITIVE_INFINITY],
  ] as const)("of %s per %s keeps its rate under %s", async (limit, from, to, expected) => {
    const { code, edit } = await start({ ...minute, window: from });
    await code("override", "api", "ann", limit, "forever");
    await edit({ ...minute, window: to });
    expect((await code("peek", "api", "ann")).limit).toBe(expected);
  });

  it("is scaled from the limit with which it was set", async () => {
    const { site, code, edit } = await start({ ...minute, window: "1h" });
    await code("override", "api", "ann", 100, "forever");
    const limits = [];
    for (const window of ["1m", "2h", "1h"] as const) {
      await edit({ ...minute, window });
      await code("peek", "api", "ann");
      await site.advance(2 * DAY);
      limits.push((await code("peek", "api", "ann")).limit);
    }
    expect(limits).toEqual([2, 200, 100]);
  });

  it("does not become a number of slots, and stays visible", async () => {
    const { site, code, edit, http } = await start(minute);
    await code("override", "api", "ann", 600, "forever");
    await edit(slots);
    await code("peek", "api", "ann");
    await site.advance(2 * DAY);

    expect((await code("peek", "api", "ann")).limit).toBe(2);
    expect((await http("overrides")).overrides).toEqual([]);
    expect((await http("overrides?inactive=true")).overrides).toMatchObject([{ limit: 600 }]);
  });

  it("that replaces an earlier one reaches the version that is still in use", async () => {
    const { site, code, keep } = await start(minute);
    const old = keep();
    await old.code("override", "api", "ann", 600, "forever");
    await site.redeployWorkers({ rules: { api: { ...minute, window: "1h" } } });
    await code("override", "api", "ann", 1_200, "1h");

    expect((await old.code("peek", "api", "ann")).limit).toBe(20);
    await site.advance(2 * HOUR);
    expect([(await old.code("peek", "api", "ann")).limit, (await code("peek", "api", "ann")).limit]).toEqual([
      10, 10,
    ]);
  });
});

describe("a count", () => {
  it.each([
    ["month", month],
    ["a sliding day", { ...month, window: "1d" }],
    ["a fixed day", { ...month, window: "1d", algorithm: "fixed-window" }],
    [
      "a day from the first request",
      { ...month, window: "1d", algorithm: "fixed-window", align: "first-request" },
    ],
  ] as const)("under %s follows a new secret, and ends when it would have", async (_, rule) => {
    for (const key of ["ann", "bob", "eve", "joe"]) {
      const { site, code, edit } = await start(rule);
      await code("limit", "api", key, { cost: 70 });
      const { reset } = await code("peek", "api", key);
      await edit(rule, ROTATED);

      expect(await code("limit", "api", key, { cost: 31 })).toMatchObject({ success: false, remaining: 30 });
      await site.advanceTo(reset - MINUTE);
      expect((await code("peek", "api", key)).remaining).toBe(30);
      await site.advance(30 * MINUTE);
      expect((await code("peek", "api", key)).remaining).toBe(100);
    }
  });

  it("keeps its top-up until both end, if the new window ends sooner or later", async () => {
    const rule = { ...month, window: "30d", algorithm: "fixed-window" } as const;
    for (const key of ["ann", "bob", "eve", "joe"]) {
      const { site, code, edit } = await start(rule);
      await code("topUp", "api", key, 1_000);
      const { reset } = await code("limit", "api", key, { cost: 600 });
      await edit(rule, ROTATED);

      expect((await code("peek", "api", key)).remaining).toBe(500);
      await site.advanceTo(reset - MINUTE);
      expect((await code("peek", "api", key)).remaining).toBe(500);
    }
  });

  it("does not return after a reset", async () => {
    const { code, edit } = await start(month);
    await code("limit", "api", "ann", { cost: 70 });
    await edit(month, ROTATED);
    await code("reset", "api", "ann");
    expect((await code("limit", "api", "ann")).remaining).toBe(99);
  });

  it("is not counted twice when the secrets are swapped back and forth", async () => {
    const { code, edit } = await start(month);
    const remaining = [];
    for (const env of [ROTATED, { KEY_SECRET: FIRST, KEY_SECRET_PREVIOUS: SECOND_SECRET }, ROTATED]) {
      await code("limit", "api", "ann", { cost: 10 });
      await code("topUp", "api", "ann", 1);
      await edit(month, env);
      remaining.push((await code("peek", "api", "ann")).remaining);
    }
    expect(remaining).toEqual([91, 82, 73]);
  });

  it("spends no credits a second time", async () => {
    const { code, edit } = await start(month);
    await code("topUp", "api", "ann", 50, { carryOver: true });
    await code("limit", "api", "ann", { cost: 130 });
    await edit(month, ROTATED);
    expect(await code("peek", "api", "ann")).toMatchObject({ credits: 20, remaining: 20 });
  });

  it("keeps a repeated charge from counting twice", async () => {
    const { code, edit } = await start(month);
    await code("charge", "api", "ann", 30, { idempotencyKey: "job-1" });
    await edit(month, ROTATED);
    await code("charge", "api", "ann", 30, { idempotencyKey: "job-1" });
    await code("charge", "api", "ann", 5, { idempotencyKey: "job-2" });
    expect((await code("peek", "api", "ann")).remaining).toBe(65);
  });
});

it.each([
  ["nothing", ["peek", "api", "ann"]],
  ["an override", ["override", "api", "ann", 5, "forever"]],
  ["a top-up", ["topUp", "api", "ann", 2]],
  ["credits", ["topUp", "api", "ann", 2, { carryOver: true }]],
])("an automatic ban follows a new secret, together with %s", async (_, call) => {
  const rule = { ...fixed, limit: 3, block_for: "1d" } as const;
  const { site, code, edit, isAllowed } = await start(rule);
  await code(...call);
  await code("limit", "api", "ann", { cost: 3 });
  await code("limit", "api", "ann", { cost: 3 });
  await edit(rule, ROTATED);

  expect([await isAllowed("ann"), await isAllowed("bob")]).toEqual([false, true]);
  await site.advance(2 * HOUR);
  expect(await isAllowed("ann")).toBe(false);
});

it("a ban by the hash that a list shows reaches the client", async () => {
  const { code, edit, isAllowed } = await start(minute);
  await code("override", "api", "ann", 20, "forever");
  await edit({ ...minute, window: "1h" });
  const [{ hash }] = (await code("listOverrides")).overrides;
  await code("block", "api", hash, "1d", { by: "hash" });
  expect([await isAllowed("ann"), await isAllowed("bob")]).toEqual([false, true]);
});

it("a top-up reaches the counters of plans once", async () => {
  const rule = { ...month, limits: { by: "method", POST: 50 } } as const;
  const { code, edit } = await start(rule);
  await code("override", "api", "bob", 1, "forever");
  await code("topUp", "api", "ann", 5);
  const getLimits = async () => [
    (await code("peek", "api", "ann")).limit,
    (await code("peek", "api", "ann", { plan: "POST" })).limit,
  ];

  await edit({ ...rule, owners: 2 });
  expect(await getLimits()).toEqual([105, 55]);
  await edit({ ...rule, owners: 2 }, ROTATED);
  expect(await getLimits()).toEqual([105, 55]);
});

describe("beside a version that is still in use", () => {
  const edited = { api: { ...fixed, window: "2h" } } as const;

  it("the source keeps a ban until its group has been unused for a day", async () => {
    const { site, keep, isAllowed } = await start(fixed);
    const old = keep("NRT");
    await old.code("block", "api", "ann", "forever");
    await site.redeployWorkers({ rules: edited });
    const countRows = () =>
      site
        .objects("hub")
        .map(({ storage }) => [...storage.rows.keys()].filter((row) => row.startsWith("list:")).length);

    for (let hours = 0; hours < 72; hours += 4) {
      expect([await isAllowed("ann"), (await old.code("limit", "api", "bob")).success]).toEqual([
        false,
        true,
      ]);
      await site.advance(4 * HOUR);
      expect(Math.max(...countRows())).toBe(2);
    }
    await site.advance(2 * DAY);
    expect(await isAllowed("ann")).toBe(false);
    await site.advance(MINUTE);
    expect(Math.max(...countRows())).toBe(1);
    expect([await isAllowed("ann"), (await old.code("limit", "api", "ann")).success]).toEqual([false, false]);
  });

  it.each(["key", "the earlier hash", "the new hash"])("a lift by %s reaches both", async (by) => {
    const { site, code, keep, isAllowed, listBans } = await start(fixed);
    const old = keep();
    await old.code("block", "api", "ann", "forever");
    await site.redeployWorkers({ rules: edited });
    if (by === "the new hash") {
      await isAllowed("ann");
      await site.advance(5 * SECOND);
    }

    const [{ hash }] = await listBans();
    await (by === "key" ? code("unban", "api", "ann") : code("unban", "api", hash, { by: "hash" }));
    for (const ms of [SECOND, 40 * DAY]) {
      await site.advance(ms);
      expect([await isAllowed("ann"), (await old.code("limit", "api", "ann")).success]).toEqual([true, true]);
      expect(await listBans()).toEqual([]);
    }
  });

  it.each([10 * SECOND, 40 * DAY])(
    "a lift by a version that cannot compute the new key holds %i ms later",
    async (ms) => {
      const { site, keep, isAllowed } = await start(minute);
      const old = keep();
      await old.code("block", "api", "ann", "forever");
      await site.redeployWorkers({ env: ROTATED });
      expect(await isAllowed("ann")).toBe(false);

      await old.code("unban", "api", "ann");
      await site.advance(ms);
      expect(await isAllowed("ann")).toBe(true);
    },
  );

  it("a paying customer is never rejected, and spends each credit once", async () => {
    const prepaid = { ...fixed, limit: 0 };
    const { site, keep } = await start(prepaid);
    const old = keep();
    await old.code("topUp", "api", "ann", 12, { carryOver: true });
    await site.redeployWorkers({ rules: { api: { ...prepaid, window: "2h" } } });
    const versions = [keep("CDG"), old];

    const results = [];
    for (let sent = 0; sent < 14; sent++) {
      results.push((await versions[sent % 2]?.code("limit", "api", "ann"))?.success);
      await site.advance(sent % 3 === 0 ? MINUTE : 0);
    }
    expect(results).toEqual([...Array(12).fill(true), false, false]);
  });
});

describe("no rule takes another's entries", () => {
  it("not from a rule of the same name in another limiter", async () => {
    const site = await deploy({
      worker: ({ createLimiter }) => ({
        limiter: createLimiter({ rules: { api: fixed } }),
        other: createLimiter({ rules: { api: { ...fixed, window: "2h" } } }),
      }),
    });
    await site.startIsolate().limiter.topUp("api", "ann", 500, { carryOver: true });
    const isolate = site.startIsolate();
    expect((await isolate.run(() => isolate.worker.other.peek("api", "ann"))).credits).toBeUndefined();
    expect((await isolate.limiter.peek("api", "ann")).credits).toBe(500);
  });

  it("not from the rule that has pinned its old id", async () => {
    const { site, code, http } = await start(fixed);
    await code("block", "api", "ann", "forever");
    const [{ rules }] = (await http("rules?details")).details.limiters;
    const RULE_IDS = { renamed: `${rules[0].version}.${hashShape(rules[0].shape)}` };

    for (const renamed of [fixed, { ...fixed, window: "3h" }] as const) {
      await site.redeploy({ rules: { api: minute, renamed }, env: { RULE_IDS } });
      expect(await code("limit", "api", "ann")).toMatchObject({ success: true });
      expect(await code("limit", "renamed", "ann")).toMatchObject({ success: false });
    }
  });

  it("not for a wider network with the same key", async () => {
    const pages = { match: { path: "/**" }, limit: 10, window: "1m" } as const;
    const { code, edit, fetch, http } = await start(pages);
    await code("block", "api", "2001:db8:1::1", "forever");
    await edit({ ...pages, ipv6_prefix: 48 });

    expect((await fetch("/", { ip: "2001:db8:1:2::1" })).status).toBe(200);
    expect((await http("blocks?inactive=true")).blocks).toHaveLength(1);
  });
});

it("after an edit of ipv6_prefix, hashed credits and imported bans are listed unless their client has IPv6", async () => {
  const { code, edit, http, listBans } = await start(month);
  for (const key of ["203.0.113.9", "ann", "2001:db8:1::1"]) {
    await code("topUp", "api", key, 5, { carryOver: true });
    await http("import", { blocks: [{ rule: "api", key, until: FOREVER }] });
  }
  await edit({ ...month, ipv6_prefix: 48 });

  expect(await listBans()).toHaveLength(2);
  expect((await http("credits")).credits).toHaveLength(2);
  expect((await http("credits?inactive=true")).credits).toHaveLength(1);
});

it("after an edit of ipv6_prefix, prune keeps a ban whose kind of key is unknown", async () => {
  const { code, edit, http } = await start(month);
  await code("override", "api", "ann", 20, "forever");
  const [{ hash }] = (await code("listOverrides")).overrides;
  await code("block", "api", hash, "forever", { by: "hash" });
  await edit({ ...month, ipv6_prefix: 48 });

  expect(await http("prune", { rule: "api" })).toEqual({ removed: 0, complete: true });
  expect(await code("limit", "api", "ann")).toMatchObject({ reason: "blocked" });
});

it.each(["hash", "masked"])(
  "after an edit of ipv6_prefix under KEY_DISPLAY = %s, only the bans of IPv6 clients are inactive",
  async (KEY_DISPLAY) => {
    const pages = { match: { path: "/**" }, limit: 10, window: "1m" } as const;
    const { site, code, edit, fetch, http, listBans } = await start(pages);
    await site.redeploy({ env: { KEY_DISPLAY } });
    await code("block", "api", "203.0.113.9", "forever");
    await code("block", "api", "2001:db8:1::1", "forever");
    await edit({ ...pages, ipv6_prefix: 48 });

    expect(await listBans()).toHaveLength(1);
    expect(await http("prune", { rule: "api" })).toEqual({ removed: 1, complete: true });
    expect((await fetch("/", { ip: "203.0.113.9" })).status).not.toBe(200);
  },
);

describe("bans of networks", () => {
  const pages = { match: { path: "/**" }, limit: 10, window: "1m" } as const;

  it.each([
    ["api", "198.51.100.0/24"],
    ["*", "198.51.100.7"],
  ])("under %s, the ban of %s stays, and can be lifted", async (rule, key) => {
    const { site, code, edit, fetch, listBans } = await start(pages);
    const network = key.includes("/") ? { network: true } : {};
    await code("block", rule, key, "7d", network);
    await edit({ ...pages, window: "10s" }, ROTATED);
    const getStatus = async (ip: string) => (await fetch("/", { ip })).status;

    expect([await getStatus("198.51.100.7"), await getStatus("192.0.2.1")]).toEqual([429, 200]);
    expect(await listBans()).toMatchObject([{ rule }]);
    await code("unban", rule, key, network);
    await site.advance(SECOND);
    expect([await getStatus("198.51.100.7"), await listBans()]).toEqual([200, []]);
  });
});

it("a ban reaches the counters of plans and of other windows", async () => {
  const limits = { by: "method", POST: 5 } as const;
  const pages = { match: { path: "/**" }, limit: 10, window: "1m" } as const;
  const { code, edit, fetch } = await start(pages);
  await code("block", "api", "203.0.113.9", "forever");
  await edit({ ...pages, window: "10s", limits });

  expect(await code("limit", "api", "203.0.113.9", { window: "1h" })).toMatchObject({ success: false });
  expect((await fetch("/", { ip: "203.0.113.9", method: "POST" })).status).toBe(429);
  expect((await fetch("/", { ip: "203.0.113.8", method: "POST" })).status).toBe(200);
});

describe("a banned IPv4 address", () => {
  const ip = "203.0.113.9";
  const pages = {
    match: { path: "/**" },
    limit: 100,
    window: "1m",
    limits: { by: "method", POST: 10 },
  } as const;

  it.each([
    ["a new plan", { limits: { ...pages.limits, DELETE: 5 } }, "DELETE"],
    ["an edit of ipv6_prefix", { ipv6_prefix: 56 }, "GET"],
  ])("stays banned after %s, until it is unbanned", async (_, changes, method) => {
    const { site, code, edit, fetch } = await start(pages);
    await code("block", "api", ip, "forever");
    await edit({ ...pages, ...changes });
    const getStatus = async (from: string) => (await fetch("/", { ip: from, method })).status;

    expect([await getStatus(ip), await getStatus("203.0.113.8")]).toEqual([429, 200]);
    await code("unban", "api", ip);
    await site.advance(5 * SECOND);
    expect(await getStatus(ip)).toBe(200);
  });

  it("can be unbanned after an edit of a rule with 16 plans", async () => {
    const hosts = Array.from({ length: 16 }, (_, index) => [`host-${index}.example`, 20 + index]);
    const rule = { ...pages, limits: { by: "host", ...Object.fromEntries(hosts) } };
    const { site, code, edit, fetch, listBans } = await start(rule);
    await code("block", "api", ip, "forever");
    await edit({ ...rule, window: "2m" });

    expect(await code("unban", "api", ip)).toMatchObject({ found: true });
    await site.advance(5 * SECOND);
    expect([(await fetch("/", { ip })).status, await listBans()]).toEqual([200, []]);
  });
});

it("a ban under a call's window applies once the rule has that window", async () => {
  const { code, edit, isAllowed } = await start(minute);
  await code("block", "api", "ann", "forever", { window: "1h" });
  await edit({ ...minute, window: "1h" });
  expect([await isAllowed("ann"), await isAllowed("bob")]).toEqual([false, true]);
});

it("a monthly count outlasts the loss of its pinned id, as check predicts", async () => {
  const { site, code, http } = await start(month);
  const [{ rules }] = (await http("rules?details")).details.limiters;
  await site.redeploy({ env: { RULE_IDS: { api: `88b7d4007a7faf0b.${hashShape(rules[0].shape)}` } } });
  await code("limit", "api", "ann", { cost: 7 });
  await site.advance(DAY);

  await site.redeploy({ env: { RULE_IDS: undefined } });
  expect((await http("rules?details")).details.limiters[0].rules[0].version).toBe(rules[0].version);
  expect(await code("peek", "api", "ann")).toMatchObject({ used: 7 });
});

it("a ban and credits outlast a rename after an edit", async () => {
  const { site, code, edit, http } = await start(month);
  await code("block", "api", "eve", "forever");
  await code("topUp", "api", "ann", 500, { carryOver: true });
  const edited = { ...month, time_zone: "Europe/Berlin" } as const;
  await edit(edited);
  await code("limit", "api", "bob");

  const [{ rules }] = (await http("rules?details")).details.limiters;
  const RULE_IDS = { quota: `${rules[0].version}.${hashShape(rules[0].shape)}` };
  await site.redeploy({ rules: { quota: edited }, env: { RULE_IDS } });
  for (let month = 0; month < 6; month++) {
    await site.advance(30 * DAY);
    await code("limit", "quota", "bob");
  }
  expect(await code("limit", "quota", "eve")).toMatchObject({ success: false });
  expect(await code("peek", "quota", "ann")).toMatchObject({ credits: 500 });
});

it.each([{ key: ["header:x-user"] }, { ipv6_prefix: 48 }])(
  "an erasure reaches an account from before the edit %j",
  async (changes) => {
    const rule = { ...month, key_display: "plain" } as const;
    const { site, code, edit, http, listBans } = await start(rule);
    await code("block", "api", "ann@example.com", "forever", { reason: "chargeback" });
    await edit({ ...rule, ...changes } as Rules[string]);

    expect(await code("forget", "api", "ann@example.com")).toMatchObject({ complete: true });
    await site.advance(MINUTE);
    expect([await listBans(), (await http("blocks?inactive=true")).blocks]).toEqual([[], []]);
  },
);

it("a flood after a new secret stays within the budget for new owners, and renews no quota", async () => {
  const pages = { match: { path: "/**" }, limit: 1_000, window: "1d" } as const;
  const { site, code, edit } = await start(pages);
  await code("setCount", "api", "203.0.113.9", 1_000);
  await edit(pages, ROTATED);
  const isolate = site.startIsolate();
  await isolate.fetch("/", { ip: "192.0.2.1" });

  const before = site.objects("owner").length;
  const bots = Array.from({ length: 500 }, (_, bot) =>
    isolate.fetch("/", { ip: `10.0.${bot >> 8}.${bot & 255}` }),
  );
  expect(new Set((await Promise.all(bots)).map(({ status }) => status))).toEqual(new Set([200]));
  expect(site.objects("owner").length - before).toBeLessThanOrEqual(200);

  await site.advance(SECOND);
  expect((await isolate.fetch("/", { ip: "203.0.113.9" })).status).toBe(429);
});

it.skipIf(isPlainRun)("a client that the hub's full list leaves out is still found", async () => {
  const site = await deploy({ rules: { api: minute }, constants: { LIST_TAGS_MAX: 2 } });
  const keys = ["ann", "bob", "cy", "dan"];
  for (const key of keys) {
    await site.startIsolate().limiter.block("api", key, "forever");
  }
  await site.advance(SECOND);
  await site.redeploy({ rules: { api: { ...minute, window: "1h" } } });

  const { limiter } = site.startIsolate();
  const results = await Promise.all([...keys, "eve"].map((key) => limiter.limit("api", key)));
  expect(results.map(({ success }) => success)).toEqual([false, false, false, false, true]);
});

it("deleting an inactive copy leaves the ban in force", async () => {
  const { site, code, edit, http, isAllowed } = await start(minute);
  await code("block", "api", "ann", "forever");
  await edit(minute, ROTATED);
  await isAllowed("ann");
  await edit(minute, { KEY_SECRET_PREVIOUS: undefined });

  expect(await http("prune", { rule: "api" })).toMatchObject({ removed: 1 });
  await site.advance(MINUTE);
  expect(await isAllowed("ann")).toBe(false);
});

it("an erasure reaches a version that is still in use", async () => {
  const { site, code, keep, isAllowed } = await start(fixed);
  const old = keep();
  await old.code("block", "api", "ann", "forever");
  await old.code("topUp", "api", "ann", 5);
  await site.redeployWorkers({ rules: { api: { ...fixed, window: "2h" } } });
  await isAllowed("ann");
  await code("forget", "api", "ann");

  for (const version of [old, { code }]) {
    expect(await version.code("peek", "api", "ann")).toMatchObject({ success: true, remaining: 10 });
  }
});

describe("in an outage", () => {
  it.each(["closed", "local"] as const)(
    'a new isolate without its hub finds a ban under "%s"',
    async (on_failure) => {
      const { site, code, edit, keep } = await start({ ...minute, on_failure });
      await code("block", "api", "ann", "forever");
      await edit({ ...minute, on_failure, window: "1h" });
      site.network.cut({ to: "weur" });

      const { countAllowed } = keep();
      // Only under "closed" does its first request wait for another hub.
      if (on_failure === "local") {
        await countAllowed("api", "eve", 1);
        await site.advance(SECOND);
      }
      expect([await countAllowed("api", "ann", 1), await countAllowed("api", "bob", 1)]).toEqual([0, 1]);
    },
  );

  it.each([
    ["closed", false],
    ["local", true],
  ] as const)(
    'on_failure = "%s" decides if the earlier owner is unreachable',
    async (on_failure, success) => {
      const { site, code, edit, isAllowed } = await start({ ...minute, on_failure });
      await code("override", "api", "ann", 20, "forever");
      const [name = ""] = site.objects("owner").map((owner) => owner.name);
      await edit({ ...minute, on_failure, window: "1h" });
      const heal = site.network.cut({ to: name });

      expect([await isAllowed("ann"), await isAllowed("bob")]).toEqual([success, true]);
      expect(await code("unban", "api", "ann")).toMatchObject({ code: "unavailable" });
      heal();
      expect((await code("peek", "api", "ann")).limit).toBe(1_200);
    },
  );
});

it("lists a ban from before an edit even if the hub's first frame is late", async () => {
  const env = { KEY_SECRET: FIRST };
  const site = await deploy({ rules: { api: fixed }, env, objectStartMs: [1_500, 1_500] });
  const { code } = createFrontEnds(() => site.startIsolate());
  await code("block", "api", "ann", "forever");
  await site.advance(MINUTE);
  await site.redeploy({ rules: { api: { ...fixed, window: "2h" } } });
  await site.advance(HOUR);

  expect((await code("listBlocks")).blocks).toMatchObject([{ rule: "api", until: "forever" }]);
});
