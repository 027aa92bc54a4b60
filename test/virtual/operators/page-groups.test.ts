/** The dashboard's actions on a group, with the page's own code. */
import { expect, it, onTestFinished, vi } from "vitest";
import { fetchRoute, findClient } from "../../../plugins/dashboard/page/admin.ts";
import {
  type ActionStore,
  changeGroup,
  type GroupAction,
} from "../../../plugins/dashboard/page/bans/actions.ts";
import {
  buildBanRows,
  createListSource,
  loadGroupMembers,
} from "../../../plugins/dashboard/page/bans/ban-list.ts";
import { buildTimeline } from "../../../plugins/dashboard/page/clients/timeline.ts";
import { deploy, MINUTE, type Rules } from "../support/deployment.ts";
import { ADMIN_TOKEN, API_URL, createFrontEnds } from "../support/front-ends.ts";
import { StatusPage } from "../support/status-page.ts";

const access = { base: `${API_URL}/`, token: ADMIN_TOKEN };
const get = (route: string) => fetchRoute(access, route);

async function start(rules: Rules, env: object = {}) {
  const site = await deploy({
    rules,
    env: { ADMIN_TOKEN, ...env },
    worker({ createLimiter, load, rules }) {
      const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard] });
      return { limiter, ...limiter.protect(() => new Response("ok")) };
    },
  });
  let isolate = site.startIsolate("LHR");
  const frontEnds = createFrontEnds(() => (isolate = isolate.hasEnded ? site.startIsolate("LHR") : isolate));
  vi.stubGlobal("fetch", frontEnds.fetch);
  onTestFinished(() => void vi.unstubAllGlobals());
  const page = new StatusPage(site);
  await page.connect();

  /** Returns the number of clients that the action has changed. */
  async function act(action: Omit<GroupAction, "rule" | "common">, common = {}): Promise<number> {
    await page.watch(3);
    const store: ActionStore = {
      state: page.state,
      now: site.now,
      operator: "",
      searchedKeys: new Map(),
      requireAccess: () => access,
      update: () => {},
    };
    const hashes = await loadGroupMembers(page.state, get, { rule: "site", common }, site.now);
    await changeGroup(store, { rule: "site", common, ...action }, hashes, () => {});
    await page.watch(3);
    return hashes.length;
  }

  /** Returns the number of clients in each row of the Bans view. */
  async function countBanRows(): Promise<number[]> {
    const { rows } = await createListSource(page.state, get, "blocks", undefined).load();
    return buildBanRows(page.state, rows, page.model.activeChanges, site.now).map(({ target }) =>
      "hashes" in target ? target.hashes.length : 1,
    );
  }
  return { site, page, act, countBanRows, ...frontEnds };
}

it.each([3_600, "forever"] as const)(
  "a group's ban of %s is set and lifted, and its members keep their own bans",
  async (seconds) => {
    const { site, act, countBanRows, fetch, code, http, list } = await start({
      site: { match: { path: "/" }, limit: 1, window: "1d" },
    });
    for (let sent = 0; sent < 3 * 40; sent += 1) {
      await fetch("/", { ip: `203.0.113.${sent % 40}` });
    }
    await http("block", { rule: "site", key: "203.0.113.1", seconds: "forever", reason: "operator" });
    await code("block", "site", "203.0.113.2", "forever", { reason: "code" });
    await http("import", {
      blocks: [{ rule: "site", key: "203.0.113.3", until: "forever", reason: "import" }],
    });
    await code("block", "site", "203.0.113.4", "30m", { reason: "short" });
    await site.advance(2 * MINUTE);

    expect(await act({ what: "block", seconds })).toBe(36);
    expect(await countBanRows()).toEqual([36, 1, 1, 1, 1]);

    expect(await act({ what: "unban" })).toBe(36);
    expect((await list("blocks", "rule=site")).map(({ reason }) => reason).sort()).toEqual([
      "code",
      "import",
      "operator",
      "short",
    ]);
  },
);

it("a group without common attributes leaves the members of another group alone", async () => {
  const { site, page, act, countBanRows, fetch } = await start(
    { site: { match: { path: "/*" }, limit: 1, window: "1d" } },
    { KEY_DISPLAY: "masked" },
  );
  for (let sent = 0; sent < 3 * 40; sent += 1) {
    const client = sent % 40;
    await fetch("/", { ip: client < 30 ? `203.0.113.${client}` : `198.51.${client}.1` });
  }
  await site.advance(MINUTE);

  expect(await act({ what: "block", seconds: "forever" })).toBe(10);
  expect(page.rows.map(({ status }) => status)).toEqual(["over", "banned"]);

  expect(await act({ what: "unban" })).toBe(10);
  expect(await act({ what: "block", seconds: "forever" }, { network: "ip=203.0.113.*" })).toBe(30);
  expect(await act({ what: "block", seconds: "forever" })).toBe(10);
  expect(await countBanRows()).toEqual([10, 30]);

  expect(await act({ what: "unban" })).toBe(10);
  expect(await countBanRows()).toEqual([30]);
});

it("a change of one plan counts only that plan's customers as affected", async () => {
  const limits = { pro: 1_000, max: "unlimited" } as const;
  const { page, fetch, api } = await start({
    api: { match: { path: "/" }, limit: 20, window: "month", limits: { by: "header:x-plan", ...limits } },
  } as Rules);
  for (let sent = 0; sent < 3 * 12; sent += 1) {
    await fetch("/", { ip: `203.0.113.${sent % 12}`, headers: { "x-plan": "max" } });
  }
  await page.watch(5);

  const lower = (plan: string) => api("rules/api", { plan, limit: 2, seconds: 60 });
  expect(await lower("max")).toMatchObject({ status: 409, body: { clients: 12 } });
  expect(await lower("pro")).toMatchObject({ status: 200 });
});

it("after an edit of the window, a key still finds its ban and its earlier changes", async () => {
  const buildRules = (window: string) => ({ api: { match: false, limit: 20, window } }) as Rules;
  const { site, http, list } = await start(buildRules("month"));
  await http("block", { rule: "api", key: "ann", seconds: "forever" });
  await site.advance(MINUTE);
  await site.redeployWorkers({ rules: buildRules("week") });
  site.evictIsolates();

  const [listed] = await list("blocks", "rule=api");
  const [found] = await findClient(access, "ann");
  expect(found?.earlierHashes).toContain(listed.hash);

  const client = { rule: "api", key: "ann", hash: found?.hash ?? null };
  const page = new StatusPage(site, client);
  await page.connect();
  await page.watch(3);
  expect(buildTimeline(page.state, client, site.now)).toMatchObject([{ kind: "banned" }]);
});
