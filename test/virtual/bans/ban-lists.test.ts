/** Permanent bans and overrides, their lists, and imports. */
import { describe, expect, it } from "vitest";
import { REGIONS } from "../../../shared/places/region.ts";
import { isFull } from "../../length.ts";
import { deployWithLists, RULE } from "../support/ban-lists.ts";
import { writeInput } from "../support/command.ts";
import { DAY, MINUTE, SECOND } from "../support/deployment.ts";

const HUB = "enam";
const ALGORITHMS = ["sliding-window", "fixed-window", "token-bucket"] as const;
const {
  code,
  api,
  client,
  cli,
  list,
  countAllowed,
  advance,
  now,
  getSite,
  deployEmpty,
  startConnectedIsolate,
  listRows,
} = deployWithLists(
  {
    api: RULE,
    copy: RULE,
    hourly: { ...RULE, window: "1h" },
    ...Object.fromEntries(
      ALGORITHMS.map((algorithm) => [algorithm, { ...RULE, algorithm, match: { path: `/${algorithm}` } }]),
    ),
    month: { ...RULE, window: "month", match: { path: "/month" } },
    priced: {
      ...RULE,
      match: { path: "/priced" },
      cost: { by: "header:x-cost", max: 20 },
      limits: { by: "header:x-plan", free: 8 },
    },
    automatic: { ...RULE, limit: 1, threshold: 1, block_for: "1h" },
    planned: { ...RULE, limits: { by: "method", POST: 50 } },
  },
  { KEY_DISPLAY: "plain" },
);

/** A ban is announced after its call has returned. */
async function expectBlocks(query: string, count: number) {
  await advance(SECOND);
  const blocks = await list("blocks", query);
  expect(blocks).toHaveLength(count);
  return blocks;
}

describe("createLimiter", () => {
  it("sets, lists and removes permanent entries", async () => {
    await deployEmpty();
    const before = now();
    const ban = { success: false, reason: "blocked", retryAfter: 0 };
    expect(await code("block", "api", "eve", "forever", { who: "abuse team" })).toMatchObject(ban);
    expect(await code("block", "api", "eve", "1h")).toMatchObject(ban);
    for (const method of ["limit", "peek", "reserve"]) {
      expect(await code(method, "api", "eve")).toMatchObject(ban);
    }
    expect(await code("override", "api", "ann", 2, "forever")).toMatchObject({
      success: true,
      limit: 2,
    });
    expect(await countAllowed("api", "ann", 4)).toBe(2);

    const { blocks, cursor } = await code("listBlocks", { rule: "api" });
    const hash = expect.stringMatching(/^[0-9a-f]{32}$/);
    const common = {
      rule: "api",
      hash,
      hashId: expect.any(String),
      until: "forever",
      by: "code",
      at: expect.any(Number),
    };
    expect([blocks, cursor]).toEqual([
      [{ ...common, key: "key=eve", label: "key=eve", who: "abuse team" }],
      null,
    ]);
    expect(blocks[0].at).toBeGreaterThanOrEqual(before);
    const { overrides } = await code("listOverrides", { rule: "api" });
    expect(overrides).toEqual([{ ...common, key: "key=ann", label: "key=ann", who: null, limit: 2 }]);

    await code("unban", "api", blocks[0].hash, { by: "hash" });
    await code("removeOverride", "api", "ann");
    await expectBlocks("rule=api", 0);
    expect(await list("overrides", "rule=api")).toEqual([]);
    expect(await countAllowed("api", "eve", 2)).toBe(2);
    expect(await countAllowed("api", "ann", 2)).toBe(2);
  });

  it.each([
    [["override", "api", "ann", -1, "1h"], /^limit: expected/],
    [["override", "api", "ann", null, "1h"], /^limit: expected a number/],
    [["override", "api", "ann", 5, "3654d"], /^duration: expected .* to 3653d, or "forever", got "3654d"/],
    [["override", "api", "ann", 5, 0], /^duration: expected/],
    [["block", "api", "ann", "always"], /^duration: expected .* or "forever"/],
    [["block", "api", "ann", "1h", { who: "" }], /^who: expected a name/],
    [["reset", "api", "ann", { by: "hash" }], /^key: expected a hash/],
    [["removeOverride", "api", "ann", { by: "key" }], /^by: expected "hash"/],
    [["listBlocks", { rule: "nope" }], /^unknown rule "nope"/],
    [["listBlocks", { cursor: "x" }], /^cursor: expected/],
    [["listOverrides", { limit: 1_001 }], /^limit: expected an integer from 1 to 1000/],
  ] as const)("refuses %j", async ([method, ...args], message) => {
    expect(await code(method, ...args)).toEqual({
      code: "invalid-argument",
      message: expect.stringMatching(message),
    });
  });
});

describe("a list", () => {
  it("is paginated, and skips nothing if entries are removed between pages", async () => {
    await deployEmpty();
    const keys = Array.from({ length: 7 }, (_, index) => `key=user-${index}`);
    await client.importEntries({
      overrides: keys.map((key) => ({ rule: "api", key, limit: 5, until: "forever" })),
    });
    const pages: (string | null)[][] = [];
    for (let cursor: string | null = null; pages.length === 0 || cursor !== null;) {
      const page = await client.listOverrides({ rule: "api", limit: 3, cursor });
      if (page.kind === "failed") {
        throw new Error(page.message);
      }
      pages.push(page.overrides.map(({ key }) => key));
      for (const { rule, hash } of page.overrides) {
        expect(await client.removeOverride(rule, hash, { by: "hash" })).toEqual({ kind: "done" });
      }
      cursor = page.cursor;
    }
    expect(pages.map((page) => page.length)).toEqual([3, 3, 1]);
    expect(pages.flat().sort()).toEqual(keys);
  });

  it("has no automatic bans and no limits from code", async () => {
    expect(await countAllowed("automatic", "eve", 3)).toBe(1);
    await code("limit", "automatic", "ann", { limit: 7 });
    await client.block("automatic", "mallory", 60);
    expect(await expectBlocks("rule=automatic", 1)).toMatchObject([{ key: "key=mallory" }]);
    expect(await list("overrides", "rule=automatic")).toEqual([]);
  });

  it("has one entry for each plan with its own counter", async () => {
    await client.block("planned", "eve", "forever");
    const blocks = await expectBlocks("rule=planned", 2);
    expect(blocks.map(({ plan }) => plan).sort()).toEqual(["POST", undefined]);
    await client.unblock("planned", "eve");
    await expectBlocks("rule=planned", 0);
    await client.importEntries({ blocks: blocks.filter(({ plan }) => plan === "POST") });
    expect(await list("blocks", "rule=planned")).toMatchObject([{ plan: "POST" }]);
  });

  it("gets an entry that its hub has missed, and loses one whose removal it has missed", async () => {
    await deployEmpty();
    for (const [change, before, after] of [
      [() => client.block("api", "eve", "forever"), 0, 1],
      [() => client.unblock("api", "eve"), 1, 0],
    ] as const) {
      const heal = getSite().network.fail({ from: "owner", to: HUB });
      await change();
      await advance(5 * SECOND);
      getSite().resetObjects("owner");
      await expectBlocks("rule=api", before);
      heal();
      await advance(MINUTE / 2);
      await expectBlocks("rule=api", after);
    }
  });

  it("loses a person's entries in all regions through forget", async () => {
    await deployEmpty();
    const entries = ["ann", "bob"].map((key) => ({ rule: "api", key: `person-${key}`, until: "forever" }));
    await client.importEntries({
      blocks: entries,
      overrides: entries.map((entry) => ({ ...entry, limit: 1 })),
    });
    const erased = (await list("blocks", "rule=api")).find(({ key }) => key === "key=person-ann");
    expect((await api("forget", { rule: "*", key: "person-ann" })).body.found.rules).toEqual(["api"]);
    for (const name of ["blocks", "overrides"] as const) {
      expect(await list(name, "rule=api")).toMatchObject([{ key: "key=person-bob" }]);
    }
    expect(getSite().objects("hub")).toHaveLength(REGIONS.length);
    expect(listRows("hub").join()).not.toContain(erased.hash);
  });
});

describe("an import", () => {
  it("reports each bad entry, applies the others, and can be repeated", async () => {
    await deployEmpty();
    const [rule, until] = ["api", now() + DAY];
    await client.block(rule, "kept", "forever");
    const request = {
      who: "Anna",
      blocks: [
        { rule, key: "203.0.113.9", until: new Date(until).toISOString() },
        { rule, key: "kept", until },
        { rule, key: "ended", until: now() - DAY },
        { rule: "nope", key: "a", until },
        { rule, key: "a", until: now() + 3_654 * DAY },
        { rule, key: "a", until: Math.floor(until / 1_000) },
        { rule, key: "203.0.113.999", until },
        { rule, until },
        { rule, hash: "0".repeat(32), hashId: "0".repeat(16), until },
        { rule, key: "a", until, limit: 5 },
        "a",
      ],
      overrides: [
        { rule, key: "twice", limit: 1, until },
        { rule, key: "twice", limit: 0, until, by: "code", who: "sales", at: 1_700_000_000_000 },
        { rule, key: "a", until },
      ],
    };
    const fail = (index: number, message: RegExp, list = "blocks", code = "bad-request") => ({
      list,
      index,
      code,
      message: expect.stringMatching(message),
    });
    const failed = [
      fail(3, /^unknown rule "nope"/, "blocks", "unknown-rule"),
      fail(4, /^until: .* within the next ten years/),
      fail(5, /^until: expected "forever", Unix time in milliseconds/),
      fail(6, /^key: the rule "api" expects an IP address/),
      fail(7, /^expected "key", or the "hash" and "hashId"/),
      fail(8, /another secret or another id of the rule/),
      fail(9, /^unexpected field "limit"/),
      fail(10, /^expected an object/),
      fail(2, /^limit: expected an integer/, "overrides"),
    ];
    const readLists = async () => [
      await expectBlocks(`rule=${rule}`, 2),
      await list("overrides", `rule=${rule}`),
    ];
    expect(await api("import", request)).toEqual({
      status: 200,
      body: { imported: 4, expired: 1, failed },
    });
    const [blocks, overrides] = await readLists();
    expect(blocks?.toSorted((a, b) => `${a.key}`.localeCompare(`${b.key}`))).toMatchObject([
      { key: "ip=203.0.113.9", until, who: "Anna" },
      { key: "key=kept", until: "forever", who: null },
    ]);
    expect(overrides).toMatchObject([
      { key: "key=twice", limit: 0, until, by: "code", who: "sales", at: 1_700_000_000_000 },
    ]);
    expect((await api("import", request)).body).toEqual({ imported: 4, expired: 1, failed });
    expect(await readLists()).toEqual([blocks, overrides]);
    expect(JSON.stringify(getSite().logs("audit"))).toMatch(
      /"what":"import","who":"Anna","clients":4,"outcome":"done"/,
    );
  });

  it("refuses more than 100 entries in one call", async () => {
    const blocks = Array(60).fill({ rule: "api", key: "many", until: "forever" });
    expect(await api("import", { blocks, overrides: blocks })).toMatchObject({
      status: 400,
      body: { detail: "expected at most 100 entries in one call, got 120" },
    });
  });

  it("fails while a hub is unreachable, and a repeat fills that hub's list", async () => {
    await deployEmpty();
    const overrides = [{ rule: "api", key: "ann", limit: 3, until: "forever" }];
    const heal = getSite().network.fail({ to: HUB });
    expect(await client.importEntries({ overrides })).toMatchObject({
      kind: "failed",
      message: expect.stringMatching(/^status 503: the hub of the region enam .* stopped at overrides\[0\]/),
    });
    heal();
    expect(await client.importEntries({ overrides })).toMatchObject({ imported: 1 });
    expect(await list("overrides", "rule=api")).toMatchObject([{ limit: 3 }]);
  });
});

describe("a permanent entry", () => {
  it.each([...ALGORITHMS, "month"])(
    "rejects a client without Retry-After under the rule %s",
    async (rule) => {
      const [banned, closed] = ["203.0.113.1", "203.0.113.2"];
      await client.importEntries({
        blocks: [{ rule, key: banned, until: "forever" }],
        overrides: [{ rule, key: closed, limit: 0, until: "forever" }],
      });
      const isolate = await startConnectedIsolate();
      // The second request of each client is rejected locally.
      for (const ip of [banned, banned, closed, closed]) {
        const response = await isolate.fetch(`/${rule}`, { ip });
        expect([response.status, response.headers.get("Retry-After")]).toEqual([429, null]);
        // A reset in the year 9999 would overflow a client's timer, which then fires at once.
        expect(response.headers.get("RateLimit") ?? "").not.toMatch(/t=\d{9}/);
        if (ip === banned) {
          expect(await response.json()).toMatchObject({ detail: "You are blocked permanently." });
        }
      }
    },
  );

  it("allows a cost above the plan's limit in an isolate's very first request", async () => {
    await client.override("priced", "203.0.113.3", 100, "forever");
    const visit = (ip: string) =>
      getSite()
        .startIsolate("ORD")
        .fetch("/priced", { ip, headers: { "x-plan": "free", "x-cost": "15" } });
    expect((await visit("203.0.113.3")).status).toBe(200);
    expect((await visit("203.0.113.4")).status).toBe(429);
  });

  it.each(isFull ? [0, 400] : [0])(
    "applies below the threshold at a new isolate, after a restart and %i idle days",
    async (days) => {
      await deployEmpty();
      await client.block("hourly", "banned", "forever");
      await client.override("hourly", "lowered", 2, "forever");
      await client.override("hourly", "raised", 25, "forever");
      await client.block("hourly", "temporary", 3_600);
      const temporary = (await expectBlocks("rule=hourly", 2)).find(({ until }) => until !== "forever");
      await getSite().redeploy();
      await advance(days * DAY);
      const isolate = await startConnectedIsolate();
      const keys = ["banned", "lowered", "raised", "unlisted"];
      expect(await Promise.all(keys.map((key) => isolate.countAllowed("hourly", key, 27)))).toEqual([
        0, 2, 25, 20,
      ]);
      await expectBlocks("rule=hourly", days === 0 ? 2 : 1);
      expect(listRows(HUB).join().includes(temporary.hash)).toBe(days === 0);
    },
  );

  it.runIf(isFull)("does not keep its row for months after it is removed", async () => {
    await deployEmpty();
    await client.override("api", "brief", 1, "forever");
    expect(getSite().objects("owner")[0]?.storage.alarm).toBeGreaterThan(now() + 150 * DAY);
    await client.removeOverride("api", "brief");
    // The claim lasts two windows, and the row is kept for two more.
    await advance(125 * DAY);
    expect(listRows("owner")).toEqual([]);
  });
});

describe("the CLI", () => {
  const run = async (line: string, input = "") => {
    const { stdout, ...result } = await cli(
      ...line.split(" ").map((arg) => (arg === "FILE" ? writeInput(input) : arg)),
    );
    return { ...result, stdout: stdout.replace(/ +/g, " ").replace(/\d{4}-\d\d-\d\dT[\d:]{8}Z/g, "TIME") };
  };

  it("sets, lists, exports and imports permanent entries", async () => {
    await deployEmpty();
    expect((await run("block api eve --for forever --who Anna")).stdout).toContain(
      "key=eve api 20 banned forever\n",
    );
    expect((await run("override api ann --limit 5000 --for forever --who Bob")).stdout).toContain(
      " not blocked forever\n",
    );
    await expectBlocks("rule=api", 1);
    expect((await run("list blocks --rule api")).stdout).toBe(
      "KEY RULE UNTIL AUTHOR SINCE\nkey=eve api forever Anna TIME\n",
    );
    expect((await run("list overrides --rule api")).stdout).toContain(
      "\nkey=ann api 5,000 forever Bob TIME\n",
    );
    const file = JSON.parse((await run("export --rule api")).stdout.replaceAll('"api"', '"copy"'));
    file.blocks.push({ rule: "copy", key: "a", until: "\u001b[2J" });
    expect(await run("import FILE --skip-invalid", JSON.stringify(file))).toEqual({
      code: 1,
      stderr: "",
      stdout: expect.stringMatching(
        /^blocks\[1\]: until: expected .*, got "\\u001b\[2J"\n\n2 imported, 0 skipped because they have ended, 1 failed.\n$/,
      ),
    });
    expect(await list("overrides", "rule=copy")).toMatchObject([
      { key: "key=ann", limit: 5_000, who: "Bob" },
    ]);
  });

  it("distinguishes a ban from a used-up quota", async () => {
    await countAllowed("api", "busy", 21);
    expect((await run("inspect api busy")).stdout).toMatch(/ 20 20 TIME over its limit until TIME\n$/);
    await client.block("api", "busy", 3_600);
    expect((await run("inspect api busy")).stdout).toMatch(
      / banned until TIME, over its limit until TIME\n\nBanned under api by \w+\.\n$/,
    );
    await client.unblock("api", "busy");
  });

  it.each([
    ["import FILE", "[]", /has no entries/],
    ["import FILE", '{"bans":[]}', /expected an object with only the lists/],
    ["import FILE", "{", /is not valid JSON/],
    ["import missing.json", "", /cannot read missing.json: there is no such file/],
    ["list rules --inactive", "", /--inactive applies only to/],
    ["block api eve --for always", "", /or forever, got "always"/],
  ])("refuses %s with the input %j", async (line, input, message) => {
    expect(await run(line, input)).toEqual({ code: 1, stdout: "", stderr: expect.stringMatching(message) });
  });
});
