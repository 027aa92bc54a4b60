/**
 * Draws bans of every kind, lifts, expiry, hub restarts, and lost calls, replies and frames. The next request, the result of each command and
 * every view must agree with a naive list. `SEED=7` replays one case.
 */
import { expect, it } from "vitest";
import { seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { deploy, HOUR, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";
import { listSeeds } from "./plain-object/draw.ts";

const RULES = {
  web: { match: { path: "/web" }, limit: 1_000, window: "1m" },
  api: { match: { path: "/api" }, key: ["header:x-user"], limit: 1_000, window: "1m" },
  login: { match: { path: "/login" }, limit: 4, window: "2s", block_for: "2h" },
} as const;
const NAMES = Object.keys(RULES);
/** A visitor, or another zone's Worker, which is in no network. */
interface Client {
  readonly address: string;
  readonly range?: string;
  readonly network?: string;
}
const CLIENTS: readonly Client[] = [
  { address: "198.51.100.7", range: "198.51.100.7/32", network: "198.51.100.0/24" },
  { address: "198.51.100.8", range: "198.51.100.8/32", network: "198.51.100.0/24" },
  { address: "2001:db8:1:2::7", range: "2001:db8:1:2::/64", network: "2001:db8:1::/48" },
  { address: "worker:other.example" },
];
const buildRequest = ({ address, range }: Client) =>
  range === undefined
    ? { ip: "2a06:98c0:3600::103", headers: { "cf-worker": address.replace("worker:", "") } }
    : { ip: address };

interface Status {
  readonly rule: string;
  readonly key: string;
  readonly bannedUntil: number | null;
}

it.each(listSeeds(cases(12)))("a client has one status, with SEED=%i", async (seed) => {
  const random = seededRandom(seed);
  const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(random() * items.length)] as Item;
  const site = await deploy({ seed, rules: RULES, env: { ADMIN_TOKEN } });
  const [operator, pop] = [site.startIsolate("LHR"), site.startIsolate("NRT")];
  const { http, code } = createFrontEnds(() => operator);
  /** `RULE KEY` of each ban. The key of a ban by hash is `#ADDRESS`. */
  const bans = new Set<string>();
  /** The bans that end after two hours. The others outlast the test. */
  const shortBans = new Set<string>();
  const automaticBans = new Set<string>();
  const steps: string[] = [];
  const isBanned = (rule: string, client: Client): boolean =>
    [...Object.values(client), `#${client.address}`].some(
      (key) => bans.has(`* ${key}`) || bans.has(`${rule} ${key}`),
    );
  const check = (view: string, isShownBanned: unknown, expected: boolean): void =>
    expect(Boolean(isShownBanned), `${view} after:\n${steps.join("\n")}\n`).toBe(expected);
  const showsBan = (accounts: readonly Status[]): boolean => accounts.some(({ bannedUntil }) => bannedUntil);
  const getHash = async (rule: string, { address }: Client): Promise<string> =>
    (await http("inspect", { rule, key: `ip=${address}` })).accounts[0].key;

  async function change(client: Client, heal?: () => void): Promise<void> {
    const kinds = [
      "* address",
      "* hash",
      "* range",
      "* network",
      "web address",
      "web network",
      "api address",
      "api range",
      "login address",
    ];
    const entries = kinds.flatMap((text) => {
      const [rule, kind] = text.split(" ") as [string, keyof Client | "hash"];
      if (kind !== "hash" && client[kind] === undefined) {
        return [];
      }
      return { rule, kind, id: `${rule} ${kind === "hash" ? `#${client.address}` : client[kind]}` };
    });
    const active = entries.filter(({ id }) => bans.has(id));
    const isLift = active.length > 0 && random() < 0.65;
    const { rule, kind, id } = pick(isLift && random() < 0.8 ? active : entries);
    const key =
      kind === "hash"
        ? `web:${await getHash("web", client)}`
        : (kind === "address" ? "ip=" : "") + client[kind];
    const ways = kind === "hash" ? ["block", "code"] : ["block", "code", "import"];
    const isAutomatic = rule === "login" && !isBanned(rule, client);
    const way = isLift ? "unban" : isAutomatic ? "exceed" : pick(ways);
    const isShort = way === "exceed" || (way !== "import" && !bans.has(id) && random() < 0.4);
    steps.push(`${way} ${id}${isShort && !isLift ? " for 2h" : ""}`);
    shortBans.delete(id);
    automaticBans.delete(id);
    if (!isLift) {
      bans.add(id);
      if (isShort) {
        shortBans.add(id);
      }
      const hours = isShort ? 2 : 7 * 24;
      if (way === "import") {
        const send = () => http(way, { blocks: [{ rule, key, until: "forever" }] });
        if ((await send()).imported === 1) {
          return;
        }
        // An import reports an entry that a hub has missed, and the operator repeats it.
        check("a failed import", heal, true);
        heal?.();
        check(way, (await send()).imported, true);
      } else if (way === "exceed") {
        // Only a reachable owner bans a client.
        heal?.();
        automaticBans.add(id);
        for (let sent = 0; sent < 12; sent += 1) {
          await operator.fetch("/login", buildRequest(client));
        }
      } else if (way === "block") {
        check(way, showsBan((await http(way, { rule, key, seconds: hours * 3_600 })).accounts), true);
      } else {
        check(
          way,
          (await code("block", rule, key, `${hours}h`, { network: key.includes("/") })).reason,
          true,
        );
      }
      return;
    }
    bans.delete(id);
    if (rule === "*" && kind === "address") {
      for (const own of [client.range, `#${client.address}`]) {
        bans.delete(`* ${own}`);
      }
    }
    if (rule === "api" && kind === "range") {
      bans.delete(`api ${client.address}`);
    }
    const { accounts, warning } = await http("unban", { rule, key });
    const remains = (rule === "*" ? NAMES : [rule]).some((name) => isBanned(name, client));
    if (kind === "hash") {
      if (remains) {
        check("the warning of unban", warning, true);
      }
    } else if (kind !== "network") {
      check("unban", showsBan(accounts), remains);
    }
  }

  async function compare(client: Client): Promise<void> {
    const { found } = await http("find", { key: client.address });
    const { accounts } = await http("inspect", { rule: "*", key: client.address });
    check(
      "inspect *",
      showsBan(accounts),
      NAMES.some((rule) => isBanned(rule, client)),
    );
    for (const rule of NAMES) {
      const expected = isBanned(rule, client);
      check(
        `the search under ${rule}`,
        showsBan(found.find((one: Status) => one.rule === rule).accounts),
        expected,
      );
      for (const isolate of [pop, site.startIsolate("ORD")]) {
        check(`/${rule}`, (await isolate.fetch(`/${rule}`, buildRequest(client))).status === 429, expected);
      }
    }
    const { blocks } = await http("blocks");
    check(
      "the list of manual bans",
      blocks.length,
      [...bans].some((id) => !automaticBans.has(id)),
    );
    await wait(40);
    const { claims } = await http("claims");
    for (const rule of NAMES) {
      const [hash, expected] = [await getHash(rule, client), isBanned(rule, client)];
      const inspected = await http("inspect", { rule, key: hash, by: "hash" });
      check(`inspect ${rule} by hash`, showsBan(inspected.accounts), expected);
      check(`the list of ${rule}`, showsBan(claims.filter(({ key }: Status) => key === hash)), expected);
    }
  }

  /** Another client keeps the isolate connected, and must never be rejected. */
  async function wait(seconds: number): Promise<void> {
    for (let waited = 0; waited < seconds; waited += 10) {
      await site.advance(9 * SECOND);
      check("a bystander", (await pop.fetch("/web", { ip: "192.0.2.1" })).status !== 200, false);
      await site.advance(SECOND);
    }
  }

  async function expire(): Promise<void> {
    steps.push("three hours pass");
    await site.advance(3 * HOUR);
    for (const id of shortBans) {
      bans.delete(id);
    }
    shortBans.clear();
  }

  const FAULTS = {
    none: () => undefined,
    restart: () => void site.resetObjects("hub"),
    "restart during the change": () => {
      let isRestarted = false;
      return site.network.inject({ from: "hub", method: "changeNetworks" }, ({ to }) => {
        if (!isRestarted) {
          site.resetObjects(to);
        }
        isRestarted = true;
        return undefined;
      });
    },
    "lost frames": () => site.network.fail({ from: pop, method: "frame-out" }),
    "lost calls": () => site.network.fail({ to: "apac" }),
    "lost replies": () => site.network.loseReplies({ from: "hub", to: "hub" }),
  };
  for (let step = 0; step < 14; step += 1) {
    const client = pick(CLIENTS);
    const [name, inject] = pick(Object.entries(FAULTS));
    steps.push(`fault: ${name}`);
    const heal = inject();
    await change(client, heal);
    heal?.();
    if (random() < 0.15) {
      await expire();
    }
    await wait(name === "none" ? 10 : 70);
    await compare(client);
  }
});
