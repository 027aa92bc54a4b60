/** The dashboard's event stream over HTTP: a watched client, an attack, and an unreachable hub. */
import { describe, expect, it } from "vitest";
import type { BulkChangeResult, LiveMessage } from "../../../plugins/api/logic/dashboard-stream.ts";
import { GlobalView } from "../../../plugins/dashboard/logic/global-view.ts";
import { buildTableRows } from "../../../plugins/dashboard/page/clients/client-table.ts";
import { listNetworkBanned } from "../../../plugins/dashboard/page/clients/denial-history.ts";
import { buildModel } from "../../../plugins/dashboard/page/model.ts";
import { buildOverview } from "../../../plugins/dashboard/page/snapshot.ts";
import { createState } from "../../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../../plugins/dashboard/page/stream/state-updates.ts";
import { CODE_LIMITS_MAX } from "../../../plugins/metrics/logic/code-limits.ts";
import { BULK_CHANGE_MAX } from "../../../shared/protocol/bulk-change.ts";
import { isFull } from "../../length.ts";
import { type DefaultWorker, SECOND } from "../support/deployment.ts";
import { deployForEachTest, POPS } from "../support/front-ends.ts";

const ip = "203.0.113.7";
const { at, advance, now, getSite, deployEmpty } = deployForEachTest({
  rules: {
    demo: { match: { path: "/demo" }, limit: 10, lease: 0, grace: 0, window: "30d", threshold: 4 },
    search: { match: { path: "/search" }, limit: 1, window: "1h" },
    poll: { match: { path: "/poll" }, limit: 1, window: "1m" },
    api: { match: { path: "/api" }, key: ["header:x-api-key"], limit: 10, window: "1h" },
    fixed: { match: { path: "/fixed" }, limit: 20, window: "1m", algorithm: "fixed-window", align: "clock" },
  },
  env: { KEY_DISPLAY: "plain", DENIED_DETAILS: "true" },
  worker: ({ createLimiter, load, rules }) => {
    const limiter = createLimiter({ rules, plugins: [load("api").api, load("dashboard").dashboard] });
    return { limiter, ...limiter.protect(() => new Response("ok")) };
  },
});
const { api, fetchApi } = at("LHR");

/** While a dashboard is open, a change reaches it within this time. */
const UPDATE_MS = 5 * SECOND;

/** @param client the client to follow: a query string, or a request body */
async function followStream(client: string | object = "") {
  const response = await (typeof client === "string"
    ? fetchApi(`/v1/live${client}`)
    : fetchApi("/v1/live", { method: "POST", body: JSON.stringify(client) }));
  const reader = (response.body as ReadableStream).pipeThrough(new TextDecoderStream()).getReader();
  const messages: LiveMessage[] = [];
  async function read(): Promise<void> {
    let text = "";
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      const events = (text + chunk.value).split("\n\n");
      text = events.pop() ?? "";
      for (const event of events) {
        messages.push(JSON.parse(event.replace(/^data: /, "")));
      }
    }
  }
  void read();
  await advance(UPDATE_MS);
  return {
    response,
    messages,
    getState() {
      const state = createState();
      for (const message of messages) {
        applyMessage(state, message);
      }
      return state;
    },
    listRows() {
      const state = this.getState();
      const { shown, snapshot } = buildModel(
        state,
        { client: undefined, ruleFilter: undefined, past: undefined },
        now(),
      );
      return buildTableRows(state, shown.lines, snapshot);
    },
    getClient: () => messages.findLast((message) => message.kind === "client"),
    stop: () => reader.cancel(),
  };
}

it("streams a watched client's usage per POP, its account and its timeline, including a restart of its owner", async () => {
  await at("LHR").fetch("/demo", { ip });
  const page = await followStream(`?rule=demo&key=${encodeURIComponent(`ip=${ip}`)}`);
  expect(page.response.headers.get("content-type")).toBe("text/event-stream; charset=utf-8");
  expect(page.messages[0]).toMatchObject({
    kind: "hello",
    rules: [{ name: "demo", limit: 10 }, {}, {}, {}, {}],
  });

  for (const pop of ["CDG", "LHR", "CDG", "LHR"]) {
    await at(pop).fetch("/demo", { ip });
  }
  // The requests are counted locally, and shown before any isolate has claimed the client.
  const getUsageAt = (pop: string) =>
    page.messages
      .flatMap((message) => (message.kind === "keys" ? message.keys : []))
      .findLast((key) => key.key === `ip=${ip}` && key.pop === pop);
  await advance(UPDATE_MS);
  expect(["LHR", "CDG"].map(getUsageAt)).toMatchObject([{ used: 3 }, { used: 2 }]);

  // LHR claims the client. Until CDG has reported its two requests, the owner would allow them on top of the limit.
  await at("LHR").fetch("/demo", { ip });
  await advance(SECOND);
  for (const pop of POPS) {
    await at(pop).fetch("/demo", { ip: "192.0.2.1" });
  }
  for (let sent = 0; sent < 6; sent++) {
    await at("LHR").fetch("/demo", { ip });
  }
  const isBlocked = (pop: string) => (getUsageAt(pop)?.blockedUntil ?? 0) > now();
  await advance(UPDATE_MS);
  expect(POPS.filter(isBlocked)).toEqual(POPS);
  const { accounts, story = [] } = page.getClient() ?? {};
  expect(accounts).toMatchObject([{ count: 10, limit: 10, epoch: 1 }]);
  expect(story.filter(({ what }) => what !== "seen").map(({ what }) => what)).toEqual(["claimed", "blocked"]);
  const announcements = page.messages.flatMap((message) => (message.kind === "news" ? message.news : []));
  const hash = announcements.findLast(({ key }) => key === `ip=${ip}`)?.hash ?? "";

  getSite().resetObjects("owner");
  // A restarted owner announces its new epoch with its first change of the account. An inspection changes nothing.
  await api("block", { rule: "demo", key: `ip=${ip}`, seconds: 60 });
  await advance(UPDATE_MS);
  expect(page.getClient()?.story.at(-1)).toMatchObject({ what: "moved" });
  expect(page.getClient()?.accounts).toMatchObject([{ epoch: 2 }]);
  await page.stop();
  // Look up the same client by the hash that the stream shows.
  const byHash = await followStream({ rule: "demo", key: hash, by: "hash" });
  expect(byHash.getClient()?.accounts).toMatchObject([{ count: 10 }]);
  await byHash.stop();
  expect((await api("reset", { rule: "demo", key: hash, by: "hash" })).status).toBe(200);
  expect((await api("inspect", { rule: "demo", key: ip })).body.accounts).toMatchObject([{ count: 0 }]);
});

it("reports an unreachable hub, and resumes its counters when the hub is back", async () => {
  const page = await followStream();
  const takeKinds = () =>
    page.messages
      .splice(0)
      .flatMap((message) => ("region" in message && message.region === "apac" ? [message.kind] : []));
  expect(takeKinds()).toContain("counts");
  getSite().resetObjects("apac");
  await advance(2 * UPDATE_MS);
  expect(takeKinds().join()).toMatch(/silent.*counts/);
  await page.stop();
});

/** More than the 100 clients that a region lists individually. */
const BOTS = 120;

/** Follows the stream and merges its messages into a global view, as the dashboard does. */
async function openDashboard() {
  const stream = await followStream();
  const view = new GlobalView();
  let read = 0;
  const getView = (): GlobalView => {
    for (const message of stream.messages.slice(read)) {
      view.onMessage(message);
    }
    read = stream.messages.length;
    return view;
  };
  return { stop: stream.stop, getView, totals: () => getView().getTotals(now()) };
}

it("shows a limited client whose repeated blocks are not announced", async () => {
  for (let round = 0; round < 4; round++) {
    await advance(130 * SECOND);
    for (const pop of ["LHR", "CDG"]) {
      await at(pop).fetch("/poll", { ip });
    }
  }
  const page = await openDashboard();
  expect(getSite().network.calls({ to: "weur", method: "announce" })).toHaveLength(2);
  expect(page.totals().rules.find(({ rule }) => rule === "poll")).toMatchObject({ clients: 1 });
  await page.stop();
});

/** Each bot is allowed once, and then rejected at two POPs in different regions. */
async function attack(): Promise<void> {
  const headers = { "User-Agent": "botnet/1" };
  const runBot = async (bot: number): Promise<void> => {
    const ip = `198.18.0.${bot}`;
    for (const offset of [0, 0, 1]) {
      await at(POPS[(bot + offset) % 4] ?? "").fetch("/search", { ip, headers });
    }
  };
  for (let from = 0; from < BOTS; from += 40) {
    await Promise.all(Array.from({ length: 40 }, (_, index) => runBot(from + index)));
  }
  await advance(UPDATE_MS);
}

describe.runIf(isFull)("an attack", () => {
  it("is shown as one group, apart from a rejected customer, and a bulk ban stays active until a bulk unblock", async () => {
    const page = await openDashboard();
    const headers = { "x-api-key": "acme-prod" };
    for (let sent = 0; sent < 20; sent += 1) {
      await at("LHR").fetch("/api", { ip: "192.0.2.1", headers });
    }
    await attack();
    expect(page.totals().rules.find(({ rule }) => rule === "search")).toMatchObject({ clients: BOTS });
    const { groups, listed, isEstimate } = page.totals();
    expect(groups).toMatchObject([
      { rule: "search", clients: BOTS, common: { path: "GET /search", agent: "botnet/1" } },
    ]);
    expect(listed.filter(({ rule }) => rule === "api")).toMatchObject([{ reason: "most" }]);
    expect(isEstimate).toBe(false);

    const { rule = "", common = {} } = groups[0] ?? {};
    const applyBulkChange = async (change: object): Promise<number> => {
      const keys = page.totals().groups[0]?.hashes ?? [];
      let all = 0;
      for (let from = 0; from < keys.length; from += BULK_CHANGE_MAX) {
        const part = { ...change, keys: keys.slice(from, from + BULK_CHANGE_MAX) };
        const { status, body } = await api("together", part);
        const { failed, reached } = body as BulkChangeResult;
        expect([status, failed]).toEqual([200, 0]);
        all += reached;
      }
      return all;
    };
    expect(await applyBulkChange({ what: "block", seconds: 7_200, who: "Anna", rule, common })).toBe(BOTS);
    await advance(UPDATE_MS);
    const [blocked] = page.getView().listActiveChanges(now());
    expect(blocked).toMatchObject({ clients: BOTS, what: "block", who: "Anna", rule, common });
    expect(await applyBulkChange({ what: "unblock", rule, common: blocked?.common })).toBe(BOTS);
    await advance(UPDATE_MS);
    expect(page.totals().groups).toEqual([]);
    expect(page.getView().listActiveChanges(now())).toEqual([]);
    expect((await at("LHR").fetch("/search", { ip: "198.18.0.1" })).status).toBe(200);
    await page.stop();
  });
});

it.each([2, 20])("shows none of %i requests once their fixed window has ended", async (count) => {
  const page = await followStream();
  const listUsage = (): number[] =>
    buildOverview(page.getState(), undefined, now(), "fixed").clients.flatMap(({ used }) => used || []);
  await advance(50 * SECOND - (now() % (60 * SECOND)));
  for (let sent = 0; sent < count; sent += 1) {
    await at("LHR").fetch("/fixed", { ip });
  }
  await advance(UPDATE_MS);
  expect(listUsage()).toEqual([count]);
  await advance(2 * UPDATE_MS);
  expect(listUsage()).toEqual([]);
  await at("LHR").fetch("/fixed", { ip });
  await advance(UPDATE_MS);
  expect(listUsage()).toEqual([1]);
  await page.stop();
});

it.each([5, 120])(
  "drops the label of a network's ban that code lifts %i seconds after a rejection",
  async (seconds) => {
    const page = await followStream();
    const { limiter } = getSite().startIsolate<DefaultWorker>();
    await limiter.block("search", "203.0.113.0/24", "1h", { network: true });
    for (let sent = 0; sent < 2; sent += 1) {
      await at("LHR").fetch("/search", { ip });
    }
    await advance(seconds * SECOND);
    expect(listNetworkBanned(page.getState(), now())).toHaveLength(1);
    await limiter.unban("search", "203.0.113.0/24", { network: true });
    await advance(UPDATE_MS);
    expect(listNetworkBanned(page.getState(), now())).toEqual([]);
    await page.stop();
  },
);

describe("a limit that the call passes", () => {
  const deployRule = (exact = false) =>
    deployEmpty({ rules: { api: { limit: 50, window: "1h", ...(exact && { exact }) } } });
  const call = (limit?: number, pop = "LHR", key = "ann") => at(pop).code("limit", "api", key, { limit });

  it.each([
    { exact: true, used: 27, limit: 30, status: "near" },
    { exact: false, used: 27, limit: 30, status: "near" },
    { exact: false, used: 2, limit: 30, status: "allowed" },
    { exact: false, used: 55, limit: 100, status: "allowed" },
  ])("is in the client's row: %j", async ({ exact, ...row }) => {
    await deployRule(exact);
    for (let sent = 0; sent < row.used; sent += 1) {
      await call(row.limit);
    }
    await call(undefined, "CDG", "bob");
    const page = await followStream();
    expect(page.listRows()).toMatchObject([row, { used: 1, limit: 50 }]);
    await page.stop();
  });

  it("follows the latest call, and is omitted while isolates disagree", async () => {
    await deployRule();
    const page = await followStream();
    const shown = [];
    for (const [limit, pop] of [
      [30, "LHR"],
      [undefined, "LHR"],
      [40, "CDG"],
      [40, "LHR"],
    ] as const) {
      await call(limit, pop);
      await advance(UPDATE_MS);
      shown.push(...page.listRows().map((row) => row.limit));
    }
    expect(shown).toEqual([30, 50, undefined, 40]);
    await page.stop();
  });

  it.runIf(isFull)("is omitted once the isolate has forgotten it", async () => {
    await deployRule();
    for (let sent = 0; sent < 2; sent += 1) {
      await call(30);
    }
    for (let client = 0; client <= CODE_LIMITS_MAX; client += 1) {
      await call(30, "LHR", `user-${client}`);
    }
    const page = await followStream();
    expect(buildOverview(page.getState(), undefined, now()).clients[0]).toMatchObject({
      used: 2,
      codeLimit: null,
    });
    expect(page.listRows().map(({ limit }) => limit)).not.toContain(50);
    await page.stop();
  });

  it("is not an override", async () => {
    await deployRule(true);
    await call(30);
    const client = { rule: "api", key: "ann" };
    expect((await api("inspect", client)).body.accounts).toMatchObject([
      { count: 1, limit: 30, override: null },
    ]);
    expect((await api("override", { ...client, limit: null })).body).toMatchObject({
      found: false,
      accounts: [{ limit: 30 }],
    });
  });

  it.each([
    [[2], 2],
    [[1, 2], undefined],
  ])("is in a group's row if its members share it: %j", async (limits, limit) => {
    await deployRule(true);
    const page = await followStream();
    for (let client = 0; client < 40; client += 1) {
      for (let sent = 0; sent < 3; sent += 1) {
        await call(limits[client % limits.length], "LHR", `user-${client}`);
      }
    }
    await advance(UPDATE_MS);
    expect(
      page
        .listRows()
        .filter(({ target }) => "group" in target)
        .map((row) => row.limit),
    ).toEqual([limit]);
    await page.stop();
  });
});

it.each([
  { used: 10, carryOver: false },
  { used: 12, carryOver: true },
])("a client's row includes its top-up: %j", async ({ used, carryOver }) => {
  await deployEmpty({ rules: { api: { limit: 10, window: "month" } } });
  await at("LHR").code("topUp", "api", "ann", 20, { idempotencyKey: "pay-1", carryOver });
  for (let sent = 0; sent < used; sent += 1) {
    await at("LHR").code("limit", "api", "ann");
  }
  const page = await followStream();
  expect(page.listRows()).toMatchObject([{ used, limit: 30, status: "allowed" }]);
  await page.stop();
});

it.each([
  { window: "1m", cost: 1, rounds: 1, seconds: 30, restartsHub: true },
  // An owner announces neither a repeated block, nor the rejection of a cost while some quota remains.
  { window: "1m", cost: 1, rounds: 2, seconds: 8, restartsHub: false },
  { window: "1h", cost: 3, rounds: 1, seconds: 120, restartsHub: false },
] as const)(
  "shows the wait of a client that was rejected before the dashboard opened: %j",
  async ({ rounds, seconds, restartsHub, ...rule }) => {
    await deployEmpty({ rules: { api: { limit: 5, ...rule } } });
    for (let round = 0; round < rounds; round += 1) {
      await advance(65 * SECOND);
      for (let sent = 0; sent < 7; sent += 1) {
        await at("LHR").fetch("/", { ip });
      }
    }
    await advance(seconds * SECOND);
    if (restartsHub) {
      getSite().resetObjects("hub");
    }
    const page = await followStream();
    const [row] = page.listRows();
    const { status, headers } = await at("LHR").fetch("/", { ip });
    expect([status, row?.status]).toEqual([429, "over"]);
    const retryAt = now() + Number(headers.get("Retry-After")) * SECOND;
    expect(Math.abs((row?.until ?? 0) - retryAt)).toBeLessThan(2 * SECOND);
    await at("LHR").code("reset", "api", ip);
    await advance(UPDATE_MS);
    expect(page.listRows().flatMap(({ until }) => until ?? [])).toEqual([]);
    await page.stop();
  },
);

it("the stream names an unlimited override, and has no number for it", async () => {
  const { messages } = await followStream({ rule: "demo", key: ip });
  await api("override", { rule: "demo", key: ip, limit: "unlimited", seconds: 60 });
  await at("CDG").fetch("/demo", { ip });
  await advance(UPDATE_MS);

  const text = JSON.stringify(messages);
  expect(text).toContain('"limit":"unlimited"');
  expect(text).not.toMatch(/\b(49999|50000)\d{10}\b/);
});
