/**
 * Draws requests, commands and rule changes. After each step, the table, the search, the side panel, `inspect` and `list`
 * must predict the client's next request. `SEED=7` replays one case.
 */
import { expect, it } from "vitest";
import { isRejecting } from "../../../shared/client-status.ts";
import { seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { deploy } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";
import { StatusPage } from "../support/status-page.ts";
import { listSeeds } from "./plain-object/draw.ts";

const IP = "198.51.100.7";
const NETWORK = "198.51.100.0/24";
const STEPS = 12;
/** A change reaches an open dashboard within this time. */
const UPDATE_SECONDS = 6;

it.each(listSeeds(cases(30)))("the status predicts the next request, with seed %i", async (seed) => {
  const random = seededRandom(seed);
  const pick = <Item>(...items: readonly Item[]): Item => items[Math.floor(random() * items.length)] as Item;
  const plan = pick("pro", undefined);
  const rule = {
    match: { path: "/**" },
    limit: plan ? 3 : 12,
    ...pick({ window: "month" }, { window: "1d" }, { window: "1d", exact: true }),
    ...pick({}, { block_for: "1h" }),
    ...(plan && { limits: { by: "header:x-plan", pro: 12 } }),
  } as const;
  const env = { ADMIN_TOKEN, KEY_DISPLAY: pick("hash", "plain") };
  const site = await deploy({
    seed,
    rules: { api: rule as never },
    env,
    worker({ createLimiter, load, rules }) {
      const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard] });
      return { limiter, ...limiter.protect(() => new Response("ok")) };
    },
  });
  const [operator, pop] = [site.startIsolate("CDG"), site.startIsolate(pick("LHR", "NRT"))];
  const { http, code, cli } = createFrontEnds(() => operator);

  async function send(count: number): Promise<boolean> {
    let isAllowed = false;
    for (let sent = 0; sent < count; sent += 1) {
      isAllowed = (await pop.fetch("/", { ip: IP, headers: plan ? { "x-plan": plan } : {} })).ok;
    }
    return isAllowed;
  }

  await send(2);
  const [{ hash, key }] = (await http("find", { rule: "api", key: IP })).found;
  const searched = { rule: "api", key, hash };
  const selected = { ...searched, key: env.KEY_DISPLAY === "plain" ? key : hash };
  const [table, search, panel] = [new StatusPage(site), new StatusPage(site), new StatusPage(site, selected)];
  await Promise.all([table.connect(), search.connect(), panel.connect()]);

  const client = { rule: "api", key: IP };
  const drawBan = () => ({ rule: pick("api", "*"), key: pick(IP, NETWORK) });
  const bans: object[] = [];
  const change = (fields: object) => ["rules/api", { plan, confirm: true, ...fields }] as const;
  const drawCommand = (): readonly [route: string, body: object] => {
    const ban = drawBan();
    return pick<readonly [string, object]>(
      ["block", { ...ban, seconds: pick(3, 3_600) }],
      ["unban", bans.at(-1) ?? ban],
      ["unban", bans.at(-1) ?? ban],
      ["override", { ...client, limit: pick(0, 2, 40), seconds: pick(3, 3_600) }],
      ["override", { ...client, limit: null }],
      [pick("reset", "unblock"), client],
      ["top-up", { ...client, amount: pick(1, 20), carryOver: pick(true, false) }],
      ["set-count", { ...client, count: pick(0, 11, 30) }],
      change({ limit: pick(1, 6, 20, 50), seconds: pick(3, 3_600) }),
      change({ limit: pick(1, 6, 20, 50), seconds: 3_600 }),
      change({ seconds: 0 }),
      change({ mode: "shadow", seconds: pick(3, 3_600) }),
    );
  };

  const log: string[] = [JSON.stringify({ rule, env })];
  for (let step = 0; step < STEPS; step += 1) {
    const count = pick(0, 0, 3, 12);
    await send(count);
    const [route, body] = drawCommand();
    const isFromCode = route === "reset" && pick(true, false);
    const { detail } = isFromCode ? await code("reset", "api", IP) : await http(route, body);
    log.push(
      `${count} requests, ${route}${isFromCode ? " from code" : ""} ${JSON.stringify(body)} ${detail ?? ""}`,
    );
    if (route === "block") {
      bans.push({ ...body, seconds: undefined });
    } else if (route === "unban") {
      bans.pop();
    }

    for (let second = 0; second < UPDATE_SECONDS + 3; second += 1) {
      search.render([searched]);
      panel.render();
      await table.watch(1);
    }
    const row = table.findRow(hash);
    const listed = /^(?!KEY|RULE|No client).*\bapi\b.*$/m.exec((await cli("list")).stdout)?.[0];
    const predictions = {
      ...(row && { table: !isRejecting(row.status) }),
      search: !isRejecting(search.model.getView(searched).state),
      panel: !isRejecting(panel.model.getView(selected).state),
      inspect: (await cli("inspect", "api", IP)).stdout.includes("not blocked"),
      inspectByHash: (await cli("inspect", "api", hash, "--hash")).stdout.includes("not blocked"),
      ...(listed && { list: /not blocked/.test(listed) }),
    };

    const isAllowed = await send(1);
    log.push(`allowed: ${isAllowed}`);
    const wrong = Object.entries(predictions).filter(([, prediction]) => prediction !== isAllowed);
    expect(wrong, [...log, panel.describe(selected), listed].join("\n")).toEqual([]);
  }
});
