/** The dashboard, `inspect` and `list` say what a client's next request gets, after changes that no owner announces. */
import { describe, expect, it } from "vitest";
import { SECOND } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";
import { StatusPage } from "../support/status-page.ts";

const IP = "198.51.100.7";
const OFFICE = "192.0.2.9";
const { at, advance, getSite } = deployForEachTest({
  rules: {
    api: { match: false, limit: 3, limits: { pro: 12 }, window: "month" },
    web: { match: { path: "/web" }, limit: 30, window: "1h", allow: [OFFICE] },
    login: { match: { path: "/login" }, limit: 5, window: "20s", block_for: "30s" },
    strict: { match: { path: "/strict" }, limit: 5, window: "1h", block_for: "1h" },
  },
  worker({ createLimiter, load, rules }) {
    const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard] });
    return { limiter, ...limiter.protect(() => new Response("ok")) };
  },
});
const { api, cli, code, http } = at("LHR");

/** Sends requests, and returns whether the last one was allowed. The rule `api` counts them under the plan `pro`. */
async function send(rule: string, count = 1, key = IP): Promise<boolean> {
  let isAllowed = false;
  for (let sent = 0; sent < count; sent += 1) {
    isAllowed =
      rule === "api"
        ? (await at("ORD").code("limit", rule, key, { plan: "pro" })).success
        : (await at("ORD").fetch(`/${rule}`, { ip: key })).ok;
  }
  return isAllowed;
}

/** Opens the table in one page, and the client's panel in another. Both know only the client's hash. */
async function watch(rule: string, key = IP) {
  const [{ hash }] = (await http("find", { rule, key })).found;
  const client = { rule, key: hash, hash };
  const [table, panel] = [new StatusPage(getSite()), new StatusPage(getSite(), client)];
  await Promise.all([table.connect(), panel.connect()]);
  await table.watch(5);

  return {
    hash,
    table,
    panel,
    async read(seconds = 6) {
      // A page loads statuses when it renders. The panel does so once the stream has used up its reads.
      for (let second = 0; second < seconds; second += 1) {
        panel.render();
        await table.watch(1);
      }
      return {
        row: table.findRow(hash)?.status,
        limited: table.model.current.clients,
        panel: panel.describe(client),
        inspect: (await cli("inspect", rule, key)).stdout,
        list: (await cli("list")).stdout,
      };
    },
  };
}

const changePlan = (...args: string[]) => cli("change", "api", "--plan=pro", "--force", ...args);

describe("a temporary change of a plan", () => {
  it("lets a customer in who was at the limit, and its end limits the customer again", async () => {
    await send("api", 13);
    const { read } = await watch("api");

    await changePlan("--limit=20", "--for=1h");
    expect(await read()).toEqual({
      row: "allowed",
      limited: 0,
      panel: "allowed, 12 of 20 this month",
      inspect: expect.stringMatching(/12 +20 .*not blocked/),
      list: expect.not.stringContaining("over its limit"),
    });
    expect(await send("api")).toBe(true);

    await changePlan("--end");
    expect(await read()).toMatchObject({
      row: "at-limit",
      panel: expect.stringMatching(/^limited by api, 13 of 12/),
      inspect: expect.stringContaining("over its limit"),
    });
    expect(await send("api")).toBe(false);
  });

  it("limits a customer who has used more, and its end lets the customer in again", async () => {
    await send("api", 9);
    const { read } = await watch("api");

    await changePlan("--limit=6", "--for=1h");
    expect(await read()).toMatchObject({
      row: "at-limit",
      panel: expect.stringMatching(/^limited by api, 9 of 6/),
      inspect: expect.stringMatching(/9 +6 .*over its limit/),
    });
    expect(await send("api")).toBe(false);

    await changePlan("--end");
    expect(await read()).toMatchObject({ row: "allowed", limited: 0, panel: "allowed, 9 of 12 this month" });
    expect(await send("api")).toBe(true);
  });
});

describe.each([
  ["its address on the whole site", "*", IP, IP],
  ["its hash on the whole site", "*", undefined, IP],
  ["its network on the whole site", "*", "198.51.100.0/24", IP],
  ["its /16 under the rule", "web", "198.51.0.0/16", IP],
  ["its IPv6 /48", "web", "2001:db8:1::/48", "2001:db8:1:ab02::7"],
])("a ban of %s", (_, rule, banned, ip) => {
  it("shows before the client's next request, and ends with its lift", async () => {
    await send("web", 3, ip);
    await send("web", 3, "203.0.113.5");
    const { read, hash, table } = await watch("web", ip);
    const key = banned ?? `web:${hash}`;

    await http("block", { rule, key, seconds: 600, reason: "scraper", confirm: true });
    expect(await read()).toMatchObject({
      row: "banned",
      panel: expect.stringMatching(
        rule === "*" ? /^banned on the whole site/ : /^banned under web with its network/,
      ),
      inspect: expect.stringMatching(/banned until.*Reason: scraper/s),
    });
    expect(table.rows.map(({ status }) => status)).toEqual(["banned", "allowed"]);
    expect(await send("web", 1, ip)).toBe(false);
    await table.watch(2);

    await http("unban", { rule, key });
    expect(await read()).toMatchObject({ row: "allowed", limited: 0, panel: "allowed, 3 of 30 this hour" });
    expect(await send("web", 1, ip)).toBe(true);
  });
});

describe("a client that is known only by its hash, before its next request", () => {
  const importBan = (rule: string, key: string) => () =>
    http("import", { blocks: [{ rule, key, until: "forever" }] });
  const ban = (rule: string, key: string) => () => at("NRT").http("block", { rule, key, seconds: 600 });

  async function readEverywhere(act: () => Promise<unknown>) {
    const { read, hash, table } = await watch("web");
    await send("web", 24);
    await table.watch(2);
    expect((await cli("list")).stdout).toContain(hash);
    await act();

    const { row, panel, list } = await read();
    const { stdout: inspect } = await at("NRT").cli("inspect", "web", hash, "--hash");
    return {
      row: row === "banned",
      panel: panel.startsWith("banned"),
      list: new RegExp(`banned (until|forever).*${hash}`).test(list),
      inspect: /banned (until|forever)/.test(inspect),
      request: !(await send("web")),
    };
  }

  it.each([
    ["an operator's site-wide ban of its address", ban("*", IP)],
    ["an operator's ban of its /16", ban("web", "198.51.0.0/16")],
    ["an imported ban of its network", importBan("web", "198.51.100.0/24")],
    ["an imported site-wide ban of its network", importBan("*", "198.51.100.0/22")],
    [
      "a ban of its network from code",
      () => code("block", "web", "198.51.100.0/24", "1h", { network: true }),
    ],
  ])("is shown as banned after %s", async (_, act) => {
    const banned = { row: true, panel: true, list: true, inspect: true, request: true };
    expect(await readEverywhere(act)).toEqual(banned);
  });

  it.each([
    ["the ban of another address", ban("*", "198.51.100.8")],
    ["the ban of another network", importBan("*", "198.51.101.0/24")],
    ["the ban of its network under another rule", importBan("strict", "198.51.100.0/24")],
    ["a lifted ban", () => ban("*", IP)().then(() => code("unban", "*", IP))],
  ])("is shown as allowed after %s", async (_, act) => {
    const allowed = { row: false, panel: false, list: false, inspect: false, request: false };
    expect(await readEverywhere(act)).toEqual(allowed);
  });
});

it("shows an owner's restart in the timeline once the panel shows the new epoch", async () => {
  await send("strict", 3);
  const { read, panel } = await watch("strict");
  await read();
  expect(panel.state.client).toMatchObject({ accounts: [{ epoch: 1, claimed: true }] });

  getSite().resetObjects("owner");
  await send("strict");
  await read();
  expect(panel.state.client).toMatchObject({ accounts: [{ epoch: 2 }] });
  expect(panel.state.client?.story.filter(({ what }) => what === "moved")).toMatchObject([{ epoch: 2 }]);
});

it.each([
  [
    "the removal of an override",
    async () => {
      await http("override", { rule: "api", key: IP, limit: 20, seconds: 600 });
      await send("api", 2);
      await http("override", { rule: "api", key: IP, limit: null });
    },
  ],
  ["an override that is too low", () => http("override", { rule: "api", key: IP, limit: 5, seconds: 600 })],
  [
    "a reset whose quota is used up",
    async () => {
      await http("reset", { rule: "api", key: IP });
      await send("api", 12);
    },
  ],
])("shows that a client is rejected after %s", async (_, change) => {
  await send("api", 13);
  const { read } = await watch("api");
  await change();
  expect(await read()).toMatchObject({
    row: expect.stringMatching(/^(over|at-limit)$/),
    panel: expect.stringMatching(/^(limited|rejected) by api/),
  });
  expect(await send("api")).toBe(false);
});

it("shows that a higher limit has ended an automatic ban", async () => {
  await send("strict", 7);
  const { read } = await watch("strict");
  expect(await read(0)).toMatchObject({ row: "banned", list: expect.stringContaining("banned until") });

  await cli("change", "strict", "--limit=50", "--for=1h");
  expect(await read()).toEqual({
    row: "allowed",
    limited: 0,
    panel: "allowed, 5 of 50 this hour",
    inspect: expect.stringContaining("not blocked"),
    list: expect.not.stringMatching(/banned until|over its limit until/),
  });
  expect(await send("strict")).toBe(true);
});

it("shows that an automatic ban has run out", async () => {
  await send("login", 6);
  const { read, table } = await watch("login");
  await table.watch(10);
  expect(await send("login")).toBe(false);
  await table.watch(20);

  expect(await send("login")).toBe(true);
  expect(await read()).toMatchObject({
    row: "allowed",
    limited: 0,
    panel: "allowed, 1 of 5 in the last 20s",
  });
});

it("keeps listing a client whose large cost was rejected, although a small one fits", async () => {
  await at("ORD").code("limit", "api", IP, { plan: "pro", cost: 8 });
  await at("ORD").code("limit", "api", IP, { plan: "pro", cost: 8 });
  const { read } = await watch("api");
  expect(await read(90)).toMatchObject({
    row: "over",
    limited: 1,
    panel: expect.stringMatching(/^rejected by api once/),
  });
});

it.each([
  ["an address that only its network's ban covers", "unban", { rule: "web", key: IP }],
  ["an address without a site-wide ban", "unban", { rule: "*", key: IP }],
  ["an override that does not exist", "override", { rule: "web", key: IP, limit: null }],
])("records no lift for %s", async (_, route, body) => {
  await http("block", { rule: "web", key: "198.51.100.0/24", seconds: 600 });
  const { table } = await watch("web");
  expect(await http(route, body)).toMatchObject({ found: false });
  await table.watch(3);
  expect(table.state.everywhere.listChanges().map(({ what }) => what)).toEqual(["block"]);
});

it("shows a ban that has no effect because of an allow list or shadow mode", async () => {
  await http("block", { rule: "web", key: OFFICE, seconds: 600 });
  expect(await (await watch("web", OFFICE)).read()).toMatchObject({
    panel: "not limited, because it is on an allow list",
    inspect: expect.stringContaining("not blocked"),
  });

  await send("strict", 7);
  const { read } = await watch("strict");
  await cli("change", "strict", "--mode=shadow", "--for=1h");
  expect(await read()).toMatchObject({
    limited: 0,
    panel: expect.stringMatching(/^not rejected, because strict is not enforced/),
    inspect: expect.stringContaining("the rule is not enforced"),
  });
  expect(await send("strict")).toBe(true);
});

it("names the author and the reason of a client's own ban, but not in the result of a change", async () => {
  await code("block", "api", "other", "1h", { reason: "another client" });
  const changed = await http("block", {
    rule: "api",
    key: IP,
    seconds: 600,
    who: "Dana",
    reason: "chargeback",
  });
  await advance(SECOND);
  expect(JSON.stringify(changed)).not.toContain("chargeback");
  expect((await cli("inspect", "api", IP)).stdout).toContain("Banned under api by Dana. Reason: chargeback");

  await send("strict", 7);
  expect((await cli("inspect", "strict", IP)).stdout).not.toMatch(/Banned under|Reason/);
});

it.each([
  ["web", "198.51.100.0/24", "Banned under web by Dana. Reason: scraper"],
  ["*", "198.51.100.0/24", "Banned on the whole site by Dana. Reason: scraper"],
  ["*", IP, "Banned on the whole site by Dana. Reason: scraper"],
])("names the reason of the ban under %s of %s itself", async (rule, key, line) => {
  await http("block", { rule, key, seconds: 600, who: "Dana", reason: "scraper" });
  expect((await cli("inspect", rule, key)).stdout).toContain(line);
});

it("shows the usage of an unlimited customer", async () => {
  await send("api", 13);
  const { read } = await watch("api");
  await http("override", { rule: "api", key: IP, limit: "unlimited", seconds: 600 });
  expect(await read()).toMatchObject({
    row: "allowed",
    panel: "allowed, 12 used this month, with no limit",
    inspect: expect.stringMatching(/12 +unlimited .*not blocked/),
  });
});

it("tops up a client by its hash, even if it has no usage", async () => {
  const [{ hash }] = (await http("find", { rule: "api", key: IP })).found;
  await http("top-up", { rule: "api", key: hash, by: "hash", amount: 5 });
  expect(await send("api", 17)).toBe(true);
  expect(await send("api")).toBe(false);
});

it("reads no status again while nothing changes", async () => {
  await send("api", 13);
  await send("api", 4, "ann");
  const { table } = await watch("api");
  const { queries } = table;
  await table.watch(120);
  expect([queries > 0, table.queries]).toEqual([true, queries]);
});

it("reads statuses rarely while code keeps changing clients", async () => {
  const keys = Array.from({ length: 40 }, (_, index) => `user-${index}`);
  const table = new StatusPage(getSite());
  await table.connect();
  await table.watch(2);
  for (const key of keys) {
    await send("api", 3, key);
  }
  const churn = async (rounds: number): Promise<void> => {
    for (let round = 0; round < rounds; round += 1) {
      await code("block", "web", `10.${rounds}.${round}.0/24`, "1h", { network: true });
      await send("api", 1, keys[round]);
      await table.watch(2);
    }
  };

  await churn(30);
  const { queries } = table;
  await churn(29);
  expect(table.queries - queries).toBeLessThanOrEqual(1);

  await changePlan("--limit=1", "--for=1h");
  await table.watch(4);
  expect(new Set(table.rows.map(({ status }) => status))).toEqual(new Set(["at-limit"]));
});

describe("POST /v1/status", () => {
  it.each([
    [{ clients: [] }, "clients: expected a list of 1 to 50 clients"],
    [{ clients: [{ rule: "api" }] }, "clients[0].key: expected"],
    [{ clients: [{ rule: "nope", key: IP }] }, 'unknown rule "nope"'],
    [{ clients: [{ rule: "*", key: IP }] }, 'unknown rule "*"'],
    [{ clients: [{ rule: "api", key: "x", by: "hash" }] }, "hash"],
    [{ clients: [{ rule: "api", key: IP, bans: [1] }] }, "clients[0].bans: expected a list"],
    [{ clients: [{ rule: "api", key: IP }], networks: "x" }, "networks: expected a list"],
  ])("refuses %j", async (body, message) => {
    expect(await api("status", body)).toMatchObject({
      status: message.startsWith("unknown rule") ? 404 : 400,
      body: { detail: expect.stringContaining(message) },
    });
  });

  it("ignores hints that name no ban, and returns null for an unreachable owner", async () => {
    const hints = { bans: [{ network: "x" }, { network: "198.51.100.0/24", isSiteWide: true }] };
    const body = {
      clients: [{ rule: "web", key: "0".repeat(32), by: "hash", ...hints }],
      networks: ["x", "::/0"],
    };
    expect(await http("status", body)).toMatchObject({ statuses: [{ state: "allowed", bans: [] }] });

    getSite().network.fail({ to: "owner" });
    expect(await http("status", body)).toEqual({ statuses: [null] });
  });
});
