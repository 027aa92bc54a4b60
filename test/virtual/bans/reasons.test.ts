/** The reasons of bans and overrides, through every interface. */
import { serialize } from "node:v8";
import { describe, expect, it } from "vitest";
import { REGIONS } from "../../../shared/places/region.ts";
import { RULE } from "../support/ban-lists.ts";
import { writeInput } from "../support/command.ts";
import { DAY, MINUTE, SECOND } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const { at, advance, now, getSite, deployEmpty } = deployForEachTest({
  rules: { api: { ...RULE, match: { path: "/" } } },
  env: { KEY_DISPLAY: "plain" },
});
const { api, binding, cli, client, code, http, list } = at("ORD");

const ADDRESS = "192.0.2.7";
const NETWORK = "198.51.100.0/24";
const SECRET = "Jane-Doe-4711";

/** Returns the reasons by rule and key, as the hub of another region lists them. */
async function readReasons(): Promise<Record<string, string | undefined>> {
  await advance(SECOND);
  const entries = [...(await at("NRT").list("blocks", "")), ...(await at("NRT").list("overrides", ""))];
  return Object.fromEntries(entries.map(({ rule, key, reason }) => [`${rule} ${key}`, reason]));
}

const mentionsSecret = (value: unknown): boolean => serialize(value).includes(SECRET);

const listRowsWithSecret = (): string[] =>
  getSite()
    .objects()
    .flatMap(({ storage }) => [...storage.rows].flatMap(([name, row]) => (mentionsSecret(row) ? name : [])));

type Setter = (rule: string, key: string, reason: string, limit?: number) => Promise<unknown>;

const SETTERS: Readonly<Record<string, Setter>> = {
  code: (rule, key, reason, limit) =>
    limit
      ? code("override", rule, key, limit, "1h", { reason })
      : code("block", rule, key, "1h", { reason, network: key === NETWORK || undefined }),
  "the service binding": (rule, key, reason, limit) =>
    limit
      ? binding("override", rule, key, { limit, seconds: 3_600, reason })
      : binding("block", rule, key, 3_600, { reason }),
  "the HTTP API": (rule, key, reason, limit) =>
    http(limit ? "override" : "block", { rule, key, limit, seconds: 3_600, reason }),
  "the API's client": (rule, key, reason, limit) =>
    limit ? client.override(rule, key, limit, 3_600, { reason }) : client.block(rule, key, 3_600, { reason }),
  "the CLI": (rule, key, reason, limit) =>
    cli(
      ...(limit ? ["override", "--limit", `${limit}`] : ["block"]),
      rule,
      key,
      "--for=1h",
      `--reason=${reason ?? ""}`,
    ),
  "an import": (rule, key, reason, limit) =>
    http("import", { [limit ? "overrides" : "blocks"]: [{ rule, key, limit, until: "forever", reason }] }),
};

it.each(Object.entries(SETTERS))("%s stores a reason with each kind of entry", async (_, set) => {
  const longest = "语".repeat(200);
  await set("api", "192.0.2.1", "client");
  await set("api", NETWORK, "network");
  await set("*", ADDRESS, "address");
  await set("*", NETWORK, longest);
  await set("api", "192.0.2.2", "override", 50);
  await advance(SECOND);
  await getSite().redeploy();

  expect(await readReasons()).toEqual({
    "api ip=192.0.2.1": "client",
    [`api ip=${NETWORK}`]: "network",
    [`* ip=${ADDRESS}/32`]: "address",
    [`* ip=${NETWORK}`]: longest,
    "api ip=192.0.2.2": "override",
  });
});

describe.each([
  ["an empty", "", undefined],
  // JavaScript can pass on a header that the request lacks.
  ["a missing", null as never, undefined],
  ["a long", "x".repeat(201), `${"x".repeat(199)}…`],
  ["a long emoji", "🤖".repeat(101), `${"🤖".repeat(99)}…`],
])("%s reason", (_, reason, stored) => {
  it.each(Object.entries(SETTERS))("does not keep %s from setting each kind of entry", async (_, set) => {
    await set("api", "192.0.2.1", reason);
    await set("api", NETWORK, reason);
    await set("*", ADDRESS, reason);
    await set("api", "192.0.2.2", reason, 1);

    expect(Object.values(await readReasons())).toEqual([stored, stored, stored, stored]);
    const statuses = [];
    for (const ip of ["192.0.2.1", "198.51.100.1", ADDRESS, "192.0.2.2", "192.0.2.2", "192.0.2.3"]) {
      statuses.push((await at("ORD").fetch("/", { ip })).status);
    }
    expect(statuses).toEqual([429, 429, 429, 200, 429, 200]);
  });
});

it("refuses a reason that is not a text", async () => {
  const results = [
    await code("block", "api", ADDRESS, "1h", { reason: 5 }),
    await http("block", { rule: "api", key: ADDRESS, seconds: 60, reason: 5 }),
  ];
  for (const result of results) {
    expect(JSON.stringify(result)).toContain("reason: expected a string, got 5");
  }
  expect(await readReasons()).toEqual({});
});

it("gives a group's bans one reason, and refuses a reason where no entry is set", async () => {
  const group = { rule: "api", keys: ["a".repeat(32), "b".repeat(32)], common: {}, reason: SECRET };
  await http("together", { ...group, what: "block", seconds: 600 });
  await advance(SECOND);
  expect(await list("blocks", "")).toMatchObject([{ reason: SECRET }, { reason: SECRET }]);
  expect(getSite().lines.filter(mentionsSecret)).toEqual([]);

  expect((await api("together", { ...group, what: "unban" })).status).toBe(400);
  expect((await api("override", { rule: "api", key: ADDRESS, limit: null, reason: "x" })).status).toBe(400);
  expect((await cli("override", "api", ADDRESS, "--end", "--reason=x")).stderr).toContain("--reason");
});

it("lists, exports and imports a reason as text", async () => {
  const reason = '=1+1 <b>"bot"</b>\n\u001b[31m';
  const sheet = `ip,rule,until,reason\n${ADDRESS},api,forever,"${reason.replaceAll('"', '""')}"\n${NETWORK},*,forever,`;
  const imported = await cli("import", writeInput(sheet), "--reason", "from the list");
  expect(imported.stdout).toBe("2 imported, 0 skipped because they have ended, 0 failed.\n");

  const expected = { [`api ip=${ADDRESS}`]: reason, [`* ip=${NETWORK}`]: "from the list" };
  expect(await readReasons()).toEqual(expected);
  expect((await cli("list", "blocks")).stdout).toContain('=1+1 <b>"bot"</b>\\u000a\\u001b[31m');

  const exported = writeInput((await cli("export")).stdout);
  await deployEmpty();
  await cli("import", exported);
  expect(await readReasons()).toEqual(expected);
});

it.each([
  ["api", ADDRESS],
  ["api", NETWORK],
  ["*", NETWORK],
])(
  "a ban under %s of %s that stays gets a missing reason, which only an import corrects",
  async (rule, key) => {
    const importBan = (reason?: string, until: unknown = "forever") =>
      http("import", { blocks: [{ rule, key, until, reason }] });
    const readReason = async () => Object.values(await readReasons());

    await importBan();
    await importBan("first");
    expect(await readReason()).toEqual(["first"]);

    await importBan();
    await importBan("shorter", now() + DAY);
    await code("block", rule, key, "forever", { reason: "trap", network: key === NETWORK || undefined });
    expect(await readReason()).toEqual(["first"]);

    await importBan("corrected");
    expect(await readReason()).toEqual(["corrected"]);
  },
);

it("sends a reason to no isolate, client or log", async () => {
  await at("LHR").fetch("/");
  await advance(SECOND);
  const results = [
    await http("block", { rule: "api", key: "192.0.2.1", seconds: 600, reason: SECRET }),
    await http("override", { rule: "api", key: "192.0.2.2", limit: 1, seconds: 600, reason: SECRET }),
    await http("block", { rule: "*", key: "192.0.2.3", seconds: 600, reason: SECRET }),
  ];
  await advance(SECOND);

  // The isolate in CDG is new, so it gets the announcements when it connects.
  for (const pop of ["LHR", "CDG"]) {
    for (const ip of ["192.0.2.1", "192.0.2.2", "192.0.2.2", "192.0.2.3"]) {
      const response = await at(pop).fetch("/", { ip });
      results.push([...response.headers], await response.text(), await at(pop).code("peek", "api", ip));
    }
  }

  const { network, lines } = getSite();
  const frames = network.calls({ method: "frame-out" }).map(({ args }) => args);
  expect(frames.filter((frame) => serialize(frame).includes("hashId")).length).toBeGreaterThan(1);
  expect([...frames, ...results, ...lines].filter(mentionsSecret)).toEqual([]);
});

it.each(["plain", "hash"])("forget erases the reasons of a client, with KEY_DISPLAY %s", async (display) => {
  await deployEmpty({ env: { KEY_DISPLAY: display } });
  const entry = { key: ADDRESS, seconds: "forever", reason: SECRET };
  await http("block", { ...entry, rule: "api" });
  await http("override", { ...entry, rule: "api", limit: 5 });
  await http("block", { ...entry, rule: "*" });
  await code("block", "api", `${ADDRESS}/32`, "forever", { network: true, reason: SECRET });
  await http("block", { ...entry, rule: "*", key: "192.0.2.0/24", reason: "the neighbors" });
  await advance(MINUTE);
  expect(listRowsWithSecret().length).toBeGreaterThan(3 * REGIONS.length);

  expect(await at("CDG").http("forget", { rule: "*", key: ADDRESS })).toMatchObject({ complete: true });
  await advance(SECOND);
  expect(listRowsWithSecret()).toEqual([]);

  // Site-wide and network bans outlast an erasure.
  expect(Object.values(await readReasons()).sort()).toEqual(["the neighbors", undefined, undefined]);
});

it("forget erases the reasons of bans that have ended", async () => {
  for (const rule of ["*", "api"]) {
    await http("block", { rule, key: ADDRESS, seconds: 30, reason: SECRET });
  }
  await advance(MINUTE);
  expect(listRowsWithSecret()).not.toEqual([]);

  expect(await at("CDG").http("forget", { rule: "*", key: ADDRESS })).toMatchObject({ complete: true });
  await advance(SECOND);
  expect(listRowsWithSecret()).toEqual([]);
});

it("forget keeps the bans of other clients, with their reasons", async () => {
  for (const rule of ["*", "api"]) {
    await http("block", { rule, key: ADDRESS, seconds: 30, reason: SECRET });
    await http("block", { rule, key: "198.51.100.200", seconds: 3_600, reason: "a scraper" });
  }
  await advance(MINUTE);

  await at("CDG").http("forget", { rule: "*", key: ADDRESS });
  expect(Object.values(await readReasons())).toEqual(["a scraper", "a scraper"]);
});
