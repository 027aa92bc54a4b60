/**
 * Runs random actions of the dashboard, with the page's own code and hashed keys. After each, only the kind of entry that the
 * action names has changed, and every listed limit is the one that the next request gets, also after an edit of the window.
 * `page-group-actions.test.ts` does the same for whole groups.
 *
 *    SEED=100 SEEDS=50 npm test -- page-actions
 */
import { expect, it, onTestFinished, vi } from "vitest";
import { changeRule, fetchRoute, findClient } from "../../../plugins/dashboard/page/admin.ts";
import {
  type ActionStore,
  changeClient,
  changeGroup,
  topUpClient,
} from "../../../plugins/dashboard/page/bans/actions.ts";
import { type BanRow, createListSource } from "../../../plugins/dashboard/page/bans/ban-list.ts";
import {
  ACTION_BUTTONS,
  buildActions,
  listOtherRules,
} from "../../../plugins/dashboard/page/bans/client-actions.ts";
import type { SelectedClient } from "../../../plugins/dashboard/page/clients/selected-client.ts";
import { UNLIMITED } from "../../../shared/unlimited.ts";
import { seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { deploy } from "../support/deployment.ts";
import { ADMIN_TOKEN, API_URL, createFrontEnds } from "../support/front-ends.ts";
import { StatusPage } from "../support/status-page.ts";
import { listSeeds } from "./plain-object/draw.ts";

const STEPS = 30;
const CUSTOMERS = ["acme", "hooli"];
/** No customer can have an entry under `site`, which counts by IP address. */
const CUSTOMER_RULES = ["api", "mail"];

/** What each button may change. */
const NAMED_KINDS = {
  "Lift ban": ["ban"],
  "Reset counter": ["count"],
  Ban: ["ban"],
  "Override limit": ["override"],
  "Top up": ["topUp", "credits"],
} as const satisfies Record<keyof typeof ACTION_BUTTONS, readonly string[]>;

type Window = "month" | "week" | "day";

const FREE = { limit: 3, window: "day" } as const;

const buildRules = (window: Window, mailWindow: "month" | "forever") =>
  ({
    api: { match: false, limit: 40, limits: { pro: 80, free: FREE }, window, exact: true },
    mail: { match: false, limit: 40, window: mailWindow, exact: true },
    site: { match: { path: "/" }, limit: 40, window: "month" },
  }) as const;

it.each(listSeeds(cases(20)))("each action changes only what it names, with seed %i", async (seed) => {
  const random = seededRandom(seed);
  const pick = <Item>(...items: readonly Item[]): Item => items[Math.floor(random() * items.length)] as Item;

  const mailWindow = seed % 2 === 0 ? "month" : "forever";
  let apiWindow: Window = "month";

  const site = await deploy({
    seed,
    rules: buildRules(apiWindow, mailWindow) as never,
    env: { ADMIN_TOKEN },
    worker({ createLimiter, load, rules }) {
      const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard] });
      return { limiter, ...limiter.protect(() => new Response("ok")) };
    },
  });
  let isolate = site.startIsolate("LHR");
  let page = new StatusPage(site);
  const { code, http, fetch } = createFrontEnds(() => isolate);
  vi.stubGlobal("fetch", fetch);
  onTestFinished(() => void vi.unstubAllGlobals());

  const access = { base: `${API_URL}/`, token: ADMIN_TOKEN };
  const openStore = (): ActionStore => ({
    state: page.state,
    now: site.now,
    operator: "",
    searchedKeys: new Map(),
    requireAccess: () => access,
    update: () => undefined,
  });

  /** The hash of each account that is under the current rule id, by rule and customer. */
  const current = new Map<string, string>();

  /** The reason of each entry is its customer's key, so that a row can be told by it. */
  const loadRows = async (name: "blocks" | "overrides"): Promise<readonly BanRow[]> =>
    (await createListSource(page.state, (route) => fetchRoute(access, route), name, undefined).load()).rows;
  const getClient = ({ target }: BanRow): SelectedClient => (target as { client: SelectedClient }).client;
  const inspect = async (rule: string, hash: string | null) =>
    (await http("inspect", { rule, key: hash, by: "hash" })).accounts[0];

  /** Reads everything by hash, because a command with a key would move a waiting account. */
  async function readState(): Promise<Map<string, string>> {
    const state = new Map<string, string>();
    const hashes = new Map(current);
    for (const [kind, name] of [
      ["ban", "blocks"],
      ["override", "overrides"],
    ] as const) {
      for (const row of await loadRows(name)) {
        state.set(`${row.rule} ${row.reason} ${kind}`, `${row.limit} ${row.until}`);
        hashes.set(`${row.rule} ${row.reason}`, getClient(row).hash ?? "");
      }
    }

    for (const [id, hash] of hashes) {
      const { count, topUp, creditLots, override } = await inspect(id.split(" ")[0] as string, hash);
      const listedLimit = state.get(`${id} override`)?.split(" ")[0];
      expect(override?.limit === "unlimited" ? UNLIMITED : override?.limit, id).toBe(
        listedLimit && Number(listedLimit),
      );
      // A waiting account cannot be read any more once it has lost its last row.
      if (current.has(id)) {
        state.set(`${id} count`, `${count}`).set(`${id} topUp`, `${topUp}`);
        state.set(`${id} credits`, JSON.stringify(creditLots));
      }
    }
    return state;
  }

  async function search(rule: string, key: string): Promise<SelectedClient> {
    const found = await findClient(access, key);
    for (const each of found.filter((client) => CUSTOMER_RULES.includes(client.rule))) {
      current.set(`${each.rule} ${key}`, each.hash);
    }
    const others = found
      .filter((client) => client.rule !== rule)
      .map((client) => [client.rule, client.hash] as const);
    const client = { rule, key, hash: current.get(`${rule} ${key}`) ?? null, others };
    return { ...client, others: listOtherRules(client, undefined, page.model.rules) };
  }

  /** Returns the entries that the action may change. */
  async function clickButton(client: SelectedClient, customer: string): Promise<readonly string[]> {
    const label = pick(...(Object.keys(ACTION_BUTTONS) as (keyof typeof ACTION_BUTTONS)[]));
    const kind = ACTION_BUTTONS[label];
    const name = (rules: readonly string[], kinds: readonly string[] = NAMED_KINDS[label]) =>
      rules.flatMap((rule) => kinds.map((each) => `${rule} ${customer} ${each}`));

    if (kind === "top-up") {
      const [amount, carryOver] = pick<readonly [number, boolean]>([5, false], [9, true], [-2, true]);
      await topUpClient(openStore(), client, { amount, carryOver, idempotencyKey: `${random()}` });
      return name([client.rule], [carryOver ? "credits" : "topUp"]);
    }
    if (kind !== "override" && random() < 0.25) {
      const ban = kind === "block" && { seconds: "forever" as const, reason: customer };
      await changeGroup(
        openStore(),
        { what: kind, rule: client.rule, common: {}, ...ban },
        [client.hash ?? ""],
        () => undefined,
      );
      return name([client.rule]);
    }

    const isRelease = kind === "unban" || kind === "reset";
    const scope = pick("rule", client.others === undefined ? "rule" : "rules");
    const seconds = isRelease ? pick(0, 0, 3_600) : pick<number | "forever">(3_600, "forever");
    const fields = {
      kind,
      scope,
      seconds,
      limit: pick(7, 62, 500, UNLIMITED),
      reason: { reason: customer },
      replace: {},
    } as const;
    const others =
      scope === "rules" ? (client.others ?? []).map(([rule, hash]) => ({ rule, hash, key: hash })) : [];
    await changeClient(openStore(), [client, ...others], buildActions(fields));

    const rules = scope === "rules" ? CUSTOMER_RULES : [client.rule];
    return [...name(rules), ...(isRelease && seconds !== 0 ? name(rules, ["override"]) : [])];
  }

  async function expectNextRequest(client: SelectedClient, customer: string): Promise<void> {
    const { limit, bannedUntil, count } = await inspect(client.rule, client.hash);
    const result = await code("limit", client.rule, customer);
    if (bannedUntil) {
      expect(result.reason).toBe("blocked");
    } else if (limit === "unlimited") {
      expect(result).toMatchObject({ success: true, limit: Number.POSITIVE_INFINITY });
    } else {
      expect(result).toMatchObject({
        success: count < limit,
        limit,
        remaining: Math.max(0, limit - count - 1),
      });
    }
    await search(client.rule, customer);
  }

  async function changeWholeRule(): Promise<void> {
    const limit = pick(20, 60, 100);
    await changeRule(access, "api", { limit, seconds: 3_600, confirm: true });
    await page.watch(3);

    for (const { name, plan, limit: listed } of page.state.rules.values()) {
      expect(await code("limit", name, `visitor ${random()}`, { plan })).toMatchObject({ limit: listed });
      if (plan === "free" && apiWindow !== FREE.window) {
        expect(listed).toBe(FREE.limit);
      }
      if (plan === "pro" && limit > 40) {
        expect(listed).toBeGreaterThanOrEqual(80);
      }
    }
  }

  async function editWindow(window: Window): Promise<void> {
    await site.redeployWorkers({ rules: buildRules(window, mailWindow) as never });
    apiWindow = window;
    site.evictIsolates();
    [isolate, page] = [site.startIsolate("LHR"), new StatusPage(site)];
    await page.connect();
    for (const customer of CUSTOMERS) {
      current.delete(`api ${customer}`);
    }
  }

  await page.connect();
  for (let step = 0; step < STEPS; step += 1) {
    if (step === STEPS / 2) {
      await editWindow(pick("week", "day"));
    }
    await page.watch(1);

    const [rule, customer] = [pick("api", "api", "mail"), pick(...CUSTOMERS)];
    const rows = [...(await loadRows("blocks")), ...(await loadRows("overrides"))];
    const row = pick(...rows.filter((each) => each.rule === rule && each.reason === customer));
    const client = row !== undefined && random() < 0.8 ? getClient(row) : await search(rule, customer);
    if (random() < 0.25) {
      await expectNextRequest(client, customer);
      continue;
    }

    const before = await readState();
    const choice = random();
    let named: readonly string[] = [];
    if (choice < 0.1) {
      await changeWholeRule();
    } else if (choice < 0.2) {
      await changeClient(openStore(), [client], [{ kind: "override", limit: null }]);
      named = [`${rule} ${customer} override`];
    } else {
      named = await clickButton(client, customer);
    }
    await page.watch(1);

    const after = await readState();
    const changed = [...new Set([...before.keys(), ...after.keys()])].filter(
      (id) => before.get(id) !== after.get(id),
    );
    expect(named, `step ${step}`).toEqual(expect.arrayContaining(changed));
  }
});
