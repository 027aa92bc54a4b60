/** What an open dashboard costs, and what it shows if its stream is cut again and again. */
import { describe, expect, it } from "vitest";
import { buildModel } from "../../../plugins/dashboard/page/model.ts";
import { buildBars, RANGES, sumTraffic } from "../../../plugins/dashboard/page/traffic/traffic.ts";
import { type OpenView, VirtualDashboard } from "../../../simulation/bill/dashboard.ts";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, AS_ADMIN, callApi, fetchApi } from "../support/single-rule.ts";

async function start(options: object = {}) {
  const site = await deploy({
    rules: {
      api: { match: { path: "/api/*" }, limit: 1_000, window: "1m" },
      login: { match: { path: "/login" }, limit: 1_000, window: "1m" },
    },
    env: { ADMIN_TOKEN },
    ...options,
  });
  const [london, operator, chicago] = site.startIsolates(3);
  const page = new VirtualDashboard(
    (route) => operator.fetch(`/_onecount/v1/${route}`, AS_ADMIN),
    () => site.now,
  );

  /** Sends two requests to `api` and one to `login` every five seconds. */
  async function browse(ms: number): Promise<void> {
    for (const until = site.now + ms; site.now < until;) {
      await Promise.all([
        london.fetch("/api/items"),
        chicago.fetch("/api/items"),
        london.fetch("/login"),
        site.advance(5 * SECOND),
      ]);
    }
  }

  /** The requests of the last hour that the overview shows: in total, and under each rule. */
  const readTotals = () =>
    [page.state.memory.values(), page.ruleTraffic.get("api"), page.ruleTraffic.get("login")].map(
      (regions) => sumTraffic(buildBars(regions ?? [], RANGES["1h"], site.now)).requests,
    );
  return { site, operator, page, browse, readTotals };
}

it("without traffic, an open dashboard neither calls a hub nor keeps one awake", async () => {
  const { site, page } = await start();
  void page.readStream();
  await site.advance(MINUTE);
  site.platform.takeMeter();
  await site.advance(8 * MINUTE);
  expect(site.platform.takeMeter().hub).toMatchObject({ awakeMs: 0, calls: 0, connections: 0 });
});

describe("a view with data of its own", () => {
  async function open(view: OpenView) {
    const site = await deploy({
      rules: {
        main: { match: { path: "/" }, limit: 1_000, window: "1m" },
        customers: { match: false, limit: 1_000, window: "month", usage: true },
      },
      env: { ADMIN_TOKEN },
    });
    const isolate = site.startIsolate();
    const get = (route: string, body?: object) => fetchApi(isolate, route, body);
    const page = new VirtualDashboard(get, () => site.now, view);
    const watch = async (ms: number): Promise<void> => {
      for (const until = site.now + ms; site.now < until;) {
        page.render();
        await site.advance(SECOND);
      }
    };

    void page.readStream();
    await watch(3 * MINUTE);
    return { site, isolate, watch, loader: page.loaders[0] };
  }

  it.each(["past", "bans", "usage"] as const)("calls no object while nothing changes: %s", async (view) => {
    const { site, watch } = await open(view);
    const calls = site.network.calls().length;
    await watch(6 * MINUTE);
    expect(
      site.network
        .calls()
        .slice(calls)
        .map(({ method }) => method),
    ).toEqual([]);
  });

  it.each([
    ["block", { rule: "main", key: "203.0.113.9", seconds: 3_600 }],
    ["import", { blocks: [{ rule: "main", key: "203.0.113.9", until: "forever" }] }],
    ["import", { blocks: [{ rule: "main", key: "203.0.113.0/24", until: "forever" }] }],
  ])("shows another operator's %s of %j within seconds", async (route, body) => {
    const { isolate, watch, loader } = await open("bans");
    await callApi(isolate, route, body);
    await watch(5 * SECOND);
    expect(loader?.data).toHaveProperty("rows.length", 1);
  });

  it("loads the bans once more after a change, because its entries can arrive late", async () => {
    const { site, isolate, watch, loader } = await open("bans");
    await callApi(isolate, "block", { rule: "main", key: "203.0.113.9", seconds: 3_600 });
    await watch(5 * SECOND);
    const shownAt = site.now;
    await watch(15 * SECOND);
    expect(loader?.loadedAt).toBeGreaterThan(shownAt);
  });

  it("shows a customer's first usage after about a minute", async () => {
    const { isolate, watch, loader } = await open("usage");
    await isolate.limiter.limit("customers", "acme");
    await watch(70 * SECOND);
    expect(loader?.data).toMatchObject({ usage: [{ allowed: 1 }] });
  });
});

it("an isolate that connects long after the dashboard opened is shown within seconds", async () => {
  const { site, page, readTotals } = await start();
  void page.readStream();
  await site.advance(5 * MINUTE);
  const isolate = site.startIsolate("NRT");
  for (const expected of [1, 2]) {
    await Promise.all([isolate.fetch("/api/items"), site.advance(2.5 * SECOND)]);
    expect(readTotals()).toEqual([expected, expected, 0]);
    await site.advance(5 * SECOND);
  }
});

it("the stream keeps the charts up to date without further queries", async () => {
  const { site, page, browse, readTotals } = await start();
  void page.readStream();
  await site.advance(MINUTE);
  const { queries } = page;
  await browse(5 * MINUTE);
  expect(readTotals()).toEqual([180, 120, 60]);
  expect(page.queries).toBe(queries);
});

it.each([
  ["45 s", 45 * SECOND, false],
  ["90 s", 90 * SECOND, false],
  ["seven minutes", 7 * MINUTE, true],
])("the figures stay true if each stream is cut, with pauses of %s", async (_, pauseMs, needsQueries) => {
  // The run crosses the end of an hour, which the hubs store in another row.
  const { site, operator, page, browse, readTotals } = await start({ start: "2027-01-05T00:55:00Z" });
  const watch = async (ms: number) => {
    const stream = page.readStream();
    await site.advance(ms);
    operator.cancelInvocations();
    await stream;
  };
  await watch(10 * SECOND);
  const { queries } = page;

  const browsing = browse(15 * MINUTE);
  for (const until = site.now + 16 * MINUTE; site.now < until;) {
    await site.advance(pauseMs);
    await watch(10 * SECOND);
  }
  await browsing;
  await site.advance(MINUTE);
  await watch(10 * SECOND);

  expect(readTotals()).toEqual([540, 360, 180]);
  expect(page.queries > queries).toBe(needsQueries);
});

it("a hub keeps the last report of an isolate that never returns", async () => {
  const { site, page, readTotals } = await start();
  // These reports exceed the hub's burst of rows.
  const isolates = Array.from({ length: 8 }, () => site.startIsolate("CDG"));
  await Promise.all(isolates.map((isolate) => isolate.fetch("/api/items")));
  await site.advance(2 * MINUTE);
  void page.readStream();
  await site.advance(10 * SECOND);
  expect(readTotals()).toEqual([8, 8, 0]);
});

it("a hub keeps the reports of a short visit, and the dashboard counts each request once", async () => {
  const { site, page, readTotals } = await start({ start: "2027-01-05T00:00:40Z" });
  void page.readStream();
  await site.advance(5 * SECOND);
  // The reports exceed the hub's burst of rows, and the next request arrives in another minute.
  const isolate = site.startIsolate("CDG");
  for (let sent = 0; sent < 8; sent += 1) {
    await Promise.all([isolate.fetch("/api/items"), site.advance(SECOND)]);
  }
  await site.advance(MINUTE);
  await isolate.fetch("/login");
  await site.advance(5 * SECOND);
  expect(readTotals()).toEqual([9, 8, 1]);
});

// The length of the burst decides whether the hub is over its budget of rows when the last report arrives.
it.each([35, 39, 43, 57, 61, 67])(
  "a hub keeps a client that was limited at the end of a burst of %i s",
  async (seconds) => {
    const rules = {
      api: { match: { path: "/api/*" }, limit: 10_000, window: "1m" },
      login: { match: { path: "/login" }, limit: 2, window: "1h" },
    };
    const { site, page } = await start({ rules, start: "2027-01-05T00:00:40Z" });
    const isolate = site.startIsolate("CDG");
    const send = (count: number, path: string, ip: string) =>
      Array.from({ length: count }, () => isolate.fetch(path, { ip }));

    for (let left = seconds; left > 0; left -= 1) {
      const logins = send(left === 5 ? 4 : 0, "/login", "198.51.100.7");
      await Promise.all([...send(8, "/api/items", "192.0.2.1"), ...logins, site.advance(SECOND)]);
    }
    await site.advance(2 * SECOND);
    await isolate.fetch("/api/items");
    await site.advance(2 * MINUTE);

    void page.readStream();
    await site.advance(10 * SECOND);
    const selection = { client: undefined, ruleFilter: undefined, past: undefined };
    expect(buildModel(page.state, selection, site.now).current.clients).toBe(1);
  },
);
