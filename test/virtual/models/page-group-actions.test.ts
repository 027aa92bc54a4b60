/**
 * Runs random actions on the groups that the dashboard shows, with the page's own code. An action reaches exactly the members of
 * its group that have no ban of their own, under a plan with its own window and under a rule that never resets.
 *
 *    SEED=100 SEEDS=50 npm test -- page-group-actions
 */
import { expect, it, onTestFinished, vi } from "vitest";
import { fetchRoute } from "../../../plugins/dashboard/page/admin.ts";
import { type ActionStore, changeGroup } from "../../../plugins/dashboard/page/bans/actions.ts";
import {
  buildBanRows,
  createListSource,
  loadGroupMembers,
} from "../../../plugins/dashboard/page/bans/ban-list.ts";
import type { GroupLine } from "../../../plugins/dashboard/page/clients/limited-overview.ts";
import { formatQuota } from "../../../plugins/dashboard/page/phrases.ts";
import { seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { deploy } from "../support/deployment.ts";
import { ADMIN_TOKEN, API_URL, createFrontEnds } from "../support/front-ends.ts";
import { StatusPage } from "../support/status-page.ts";
import { listSeeds } from "./plain-object/draw.ts";

const STEPS = 12;

const listIps = (length: number, getIp: (index: number) => string): readonly string[] =>
  Array.from({ length }, (_, index) => getIp(index + 1));

/** The members of each group, by their common network. The last group has no common attribute. */
const GROUPS = new Map<string | undefined, readonly string[]>([
  ["ip=203.0.113.*", listIps(13, (index) => `203.0.113.${index}`)],
  ["ip=192.0.2.*", listIps(11, (index) => `192.0.2.${index}`)],
  [undefined, listIps(8, (index) => `198.51.${index}.1`)],
]);
const CLIENTS = [...GROUPS.values()].flat();

const limits = { by: "header:x-plan", free: { limit: 1, window: "day" } } as const;
const RULES = [
  ["1 per day", { match: { path: "/" }, limit: 40, window: "month", limits, exact: true }],
  ["1 in total", { match: { path: "/" }, limit: 1, window: "forever", exact: true }],
] as const;

interface ClientState {
  readonly count: number;
  /** The reason of the client's ban. */
  readonly ban: string | undefined;
}

it.each(listSeeds(cases(8)))("an action on a group reaches only its members, with seed %i", async (seed) => {
  const random = seededRandom(seed);
  const pick = <Item>(...items: readonly Item[]): Item => items[Math.floor(random() * items.length)] as Item;
  const [quota, rule] = RULES[seed % RULES.length] as (typeof RULES)[number];

  const site = await deploy({
    seed,
    rules: { site: rule } as never,
    env: { ADMIN_TOKEN, KEY_DISPLAY: "masked" },
    worker({ createLimiter, load, rules }) {
      const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard] });
      return { limiter, ...limiter.protect(() => new Response("ok")) };
    },
  });
  const isolate = site.startIsolate("LHR");
  const { code, http, fetch } = createFrontEnds(() => isolate);
  vi.stubGlobal("fetch", fetch);
  onTestFinished(() => void vi.unstubAllGlobals());

  const page = new StatusPage(site);
  const access = { base: `${API_URL}/`, token: ADMIN_TOKEN };
  const get = (route: string) => fetchRoute(access, route);
  const openStore = (): ActionStore => ({
    state: page.state,
    now: site.now,
    operator: "",
    searchedKeys: new Map(),
    requireAccess: () => access,
    update: () => undefined,
  });

  const expected = new Map<string, ClientState>(CLIENTS.map((ip) => [ip, { count: 0, ban: undefined }]));
  const getState = (ip: string): ClientState => expected.get(ip) as ClientState;
  const update = (ips: readonly string[], change: Partial<ClientState>): void => {
    for (const ip of ips) {
      expected.set(ip, { ...getState(ip), ...change });
    }
  };

  async function readState(ip: string): Promise<ClientState> {
    const { accounts, statuses } = await http("inspect", { rule: "site", key: ip });
    return { count: accounts[0].count, ban: statuses[0].bans[0]?.reason };
  }

  /** Lets each client be rejected, so that all of them are in a group. */
  async function sendRequests(): Promise<void> {
    for (const _ of [1, 2]) {
      await Promise.all(CLIENTS.map((ip) => fetch("/", { ip, headers: { "x-plan": "free" } })));
    }
    update(
      CLIENTS.filter((ip) => getState(ip).ban === undefined),
      { count: 1 },
    );
    await page.watch(3);
  }

  async function banOneClient(): Promise<void> {
    const key = pick(...CLIENTS.filter((ip) => getState(ip).ban === undefined));
    if (key === undefined) {
      return;
    }

    const seconds = pick<number | "forever">(86_400, "forever");
    await (random() < 0.5
      ? code("block", "site", key, seconds === "forever" ? seconds : "1d", { reason: "own" })
      : http("block", { rule: "site", key, seconds, reason: "own" }));
    update([key], { ban: "own" });
  }

  async function clickButton({ rule, common }: GroupLine): Promise<void> {
    const members = (GROUPS.get(common.network) ?? []).filter((ip) => getState(ip).ban !== "own");
    const hashes = await loadGroupMembers(page.state, get, { rule, common }, site.now);
    expect(hashes).toHaveLength(members.length);

    const what = pick("block", "block", "unban", "reset" as const);
    const ban = what === "block" && { seconds: pick<number | "forever">(86_400, "forever"), reason: "group" };
    await changeGroup(openStore(), { what, rule, common, ...ban }, hashes, () => undefined);
    update(members, what === "reset" ? { count: 0 } : { ban: what === "block" ? "group" : undefined });
  }

  async function removeBanRow(): Promise<void> {
    const { rows } = await createListSource(page.state, get, "blocks", undefined).load();
    const shown = buildBanRows(page.state, rows, page.model.activeChanges, site.now);
    const target = pick(...shown.flatMap((row) => ("hashes" in row.target ? row.target : [])));
    if (target === undefined) {
      return;
    }

    const { common, hashes } = target;
    await changeGroup(openStore(), { what: "unban", rule: "site", common }, hashes, () => undefined);
    update(GROUPS.get(common.network)?.filter((ip) => getState(ip).ban === "group") ?? [], {
      ban: undefined,
    });
  }

  await page.connect();
  for (let step = 0; step < STEPS; step += 1) {
    await sendRequests();
    const groups = page.rows.flatMap(({ target }) => ("group" in target ? target.group : []));
    expect(groups.map(({ common }) => common.network)).toEqual([...GROUPS.keys()]);
    if (step === 0) {
      expect(groups.map((group) => group.quota && formatQuota(group.quota))).toEqual([quota, quota, quota]);
    }

    await pick(banOneClient, clickButton, clickButton, clickButton, removeBanRow)(pick(...groups));
    await page.watch(3);
    expect(await Promise.all(CLIENTS.map(readState)), `step ${step}`).toEqual(CLIENTS.map(getState));
  }
});
