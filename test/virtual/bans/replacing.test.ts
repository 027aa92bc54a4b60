/** A new ban or override does not end a longer one by accident, through any interface. */
import { PassThrough } from "node:stream";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { DAY, HOUR, MINUTE, SECOND } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const { at, advance, getSite } = deployForEachTest({
  rules: { api: { match: { path: "/" }, limit: 100, window: "1m", exact: true } },
});
const { api, binding, cli, client, code, http, list } = at("ORD");

const ADDRESS = "198.51.100.7";
const NETWORK = "198.51.100.0/24";
const TARGETS = [
  ["api", ADDRESS],
  ["api", NETWORK],
  ["*", ADDRESS],
  ["*", NETWORK],
] as const;
const KEPT = "A longer ban stays in force. To replace it, repeat the command with --replace.\n";

async function getStatusAfter(ms: number): Promise<number> {
  await advance(ms);
  return (await at("LHR").fetch("/", { ip: ADDRESS })).status;
}

const listAuditEvents = (): unknown[] =>
  getSite().lines.flatMap(({ text }) => (text.includes('"event":"audit"') ? JSON.parse(text) : []));

/** Bans for an hour. Returns whether the result says that a longer ban stays. */
type Banner = (rule: string, key: string, replace?: true) => Promise<unknown>;

const BANNERS: Readonly<Record<string, Banner>> = {
  code: async (rule, key, replace) =>
    (await code("block", rule, key, "1h", { replace, network: key === NETWORK || undefined })).keptLongerBan,
  "the service binding": async (rule, key, replace) =>
    (await binding("block", rule, key, 3_600, { replace }))[0].keptLongerBan,
  "the HTTP API": async (rule, key, replace) =>
    (await http("block", { rule, key, seconds: 3_600, replace })).keptLongerBan,
  "the API's client": async (rule, key, replace) =>
    Reflect.get(await client.block(rule, key, 3_600, { replace }), "keptLongerBan"),
  "the CLI": async (rule, key, replace) =>
    (await cli("ban", rule, key, "--for=1h", ...(replace ? ["--replace"] : []))).stdout.startsWith(KEPT) ||
    undefined,
};

describe.each(Object.entries(BANNERS))("a ban for an hour through %s", (_, ban) => {
  it.each(TARGETS)("under %s of %s keeps a permanent ban, unless it has replace", async (rule, key) => {
    await http("block", { rule, key, seconds: "forever" });
    expect(await ban(rule, key)).toBe(true);
    expect(await getStatusAfter(2 * HOUR)).toBe(429);

    expect(await ban(rule, key, true)).toBeUndefined();
    expect(await getStatusAfter(MINUTE)).toBe(429);
    expect(await getStatusAfter(HOUR)).toBe(200);
  });
});

it.each(TARGETS)("a ban under %s of %s extends a shorter one, and can be repeated", async (rule, key) => {
  for (const seconds of [60, 3_600, 3_600, "forever", "forever"]) {
    expect(await http("block", { rule, key, seconds })).not.toHaveProperty("keptLongerBan");
  }
  expect(await getStatusAfter(DAY)).toBe(429);
});

it("the longer ban of a wider network is not the client's own", async () => {
  await http("block", { rule: "*", key: "198.51.0.0/16", seconds: "forever" });
  await http("block", { rule: "api", key: "198.51.0.0/16", seconds: "forever" });
  expect(await getStatusAfter(SECOND)).toBe(429);
  for (const [rule, key] of TARGETS) {
    expect(await at("LHR").http("block", { rule, key, seconds: 60 })).not.toHaveProperty("keptLongerBan");
  }
});

describe("the records of a ban that has changed nothing", () => {
  /** Returns the changes that the dashboard's timeline gets. */
  const listPublished = (): unknown[] =>
    getSite()
      .network.calls({ method: "changed" })
      .map(({ args }) => args[0]);

  it.each(TARGETS)("under %s of %s say that the longer ban stays", async (rule, key) => {
    await http("block", { rule, key, seconds: "forever", who: "Ann" });
    await http("block", { rule, key, seconds: 60, who: "Bob" });
    await advance(SECOND);

    expect(await list("blocks", "")).toMatchObject([{ until: "forever", who: "Ann" }]);
    expect(listPublished()).toMatchObject([{ who: "Ann" }]);
    expect(listAuditEvents()).toEqual([
      expect.not.objectContaining({ keptLongerBan: true }),
      expect.objectContaining({ who: "Bob", keptLongerBan: true }),
    ]);
  });

  it("count only the changed clients of a group", async () => {
    await http("block", { rule: "api", key: ADDRESS, seconds: "forever" });
    await advance(SECOND);
    const [{ hash }] = await list("blocks", "");
    const group = { what: "block", rule: "api", keys: [hash, "a".repeat(32)], common: {}, seconds: 60 };

    expect(await http("together", group)).toEqual({ reached: 2, failed: 0, keptLongerBans: 1 });
    expect(listAuditEvents().at(-1)).toMatchObject({ clients: 1, keptLongerBans: 1 });
    await http("together", { ...group, keys: [hash] });
    expect(await getStatusAfter(HOUR)).toBe(429);
    expect(listPublished()).toMatchObject([{ forever: true }, { clients: 1 }]);

    expect(await http("together", { ...group, replace: true })).toEqual({ reached: 2, failed: 0 });
    expect(await getStatusAfter(HOUR)).toBe(200);
    expect((await api("together", { ...group, what: "unban", replace: true })).status).toBe(400);
  });
});

describe("the CLI's override", () => {
  const override = (limit: number, duration: string, ...options: string[]) =>
    cli("override", "api", ADDRESS, `--limit=${limit}`, `--for=${duration}`, ...options);

  /** Makes the next command run on a terminal, on which the operator types this line. */
  function typeOnTerminal(line: string): void {
    const input = Object.assign(new PassThrough(), { isTTY: true });
    input.write(`${line}\n`);
    const stdin = vi.spyOn(process, "stdin", "get").mockReturnValue(input as never);
    const { isTTY } = process.stdout;
    process.stdout.isTTY = true;
    vi.stubEnv("CI", "");
    onTestFinished(() => {
      stdin.mockRestore();
      process.stdout.isTTY = isTTY;
    });
  }

  it("needs --replace without a terminal, if a temporary override would replace a permanent one", async () => {
    await override(0, "forever");
    expect(await override(5, "1h")).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/permanent override of 0, .* repeat the command with --replace/),
    });
    expect(await getStatusAfter(2 * HOUR)).toBe(429);

    expect((await override(5, "1h", "--replace")).code).toBe(0);
    expect(await getStatusAfter(2 * HOUR)).toBe(200);
  });

  it("needs --replace if a shorter override would replace a longer one", async () => {
    await override(0, "30d");
    expect(await override(5, "1m")).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/an override of 0 until .* repeat the command with --replace/),
    });
    expect(await getStatusAfter(2 * HOUR)).toBe(429);
  });

  it("does not ask in any other case", async () => {
    for (const duration of ["1h", "1h", "1d", "forever", "forever"]) {
      expect((await override(0, duration)).code).toBe(0);
    }
  });

  it.each([
    ["", 1, 429],
    ["y", 0, 200],
  ])("asks on a terminal, and follows the answer %j", async (answer, exitCode, status) => {
    await override(0, "forever");
    typeOnTerminal(answer);
    expect(await override(5, "1h")).toMatchObject({
      code: exitCode,
      stdout: expect.stringContaining("Replace it? [y/N]"),
    });
    expect(await getStatusAfter(2 * HOUR)).toBe(status);
  });
});
