/** `check --probe` against a stub of the HTTP API, which can break the guarantees on purpose. */
import { syncBuiltinESMExports } from "node:module";
import { text } from "node:stream/consumers";
import timers from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { check } from "../../../../cli/check/command.ts";
import type { Report } from "../../../../cli/probe/report.ts";
import { serve } from "../../http-server.ts";

const TOKEN = "token-of-the-test";
const RULE = {
  name: "api",
  version: "1",
  limit: 8,
  windowMs: 3_600_000,
  threshold: 1,
  grace: 0,
  lease: 0,
  algorithm: "sliding-window",
  mode: "enforce",
  onFailure: "local",
};
const withDetails = (fields: object): object => ({
  details: { limiters: [{ rules: [{ name: "api", deadline: "auto", hasBans: false, ...fields }] }] },
});
const INEXACT = { threshold: 4, grace: 2 };

interface Stub {
  readonly rule?: object;
  /** Replaces fields of the rule list. */
  readonly list?: object;
  /** Added to the limit that the stub enforces. */
  readonly excess?: number;
  readonly ignoresBans?: boolean;
  readonly retryAfter?: number;
  readonly usage?: number;
  readonly cost?: number;
  readonly endsWindow?: boolean;
  /** The status and the message of the routes that fail. */
  readonly errors?: Readonly<Record<string, readonly [number, string]>>;
  readonly source?: string;
  readonly onLimit?: () => void;
}

let calls: { readonly path: string; readonly key: string }[] = [];
const listKeys = (route: string): string[] =>
  calls.filter(({ path }) => path === route).map(({ key }) => key);

function serveApi(stub: Stub): Promise<string> {
  const rule = { ...RULE, ...stub.rule };
  const [counts, limits] = [new Map<string, number>(), new Map<string, number>()];
  const decide = (success: boolean, reason = "limit"): object => ({
    decision: {
      success,
      reason,
      rule: "api",
      source: stub.source ?? "owner",
      limit: 8,
      reset: Date.now() + 60_000,
      retryAfter: stub.retryAfter ?? 60,
      quotas: [],
    },
  });
  const routes: Record<string, (key: string, limit: number) => unknown> = {
    "/v1/rules?details": () => ({ rules: [rule], changes: [], ...withDetails({}), ...stub.list }),
    "/v1/peek": () => decide(stub.cost === undefined, "too-large"),
    "/v1/block": (key) => void (stub.ignoresBans || limits.set(key, -Infinity)),
    "/v1/override": (key, limit) => void limits.set(key, limit),
    "/v1/inspect": () => ({ accounts: [{ window: stub.endsWindow ? calls.length : 1 }] }),
    "/v1/usage": () => ({ usage: [{ key: "", from: "", allowed: stub.usage, rejected: 0 }] }),
    "/v1/limit": (key) => {
      stub.onLimit?.();
      const count = (counts.get(key) ?? 0) + 1;
      counts.set(key, count);
      return decide(count <= (limits.get(`key=${key}`) ?? rule.limit) + (stub.excess ?? 0));
    },
  };
  return serve(async (request, response) => {
    const path = request.url ?? "";
    const { key, limit } = JSON.parse((await text(request)) || "{}");
    calls.push({ path, key });
    const [status, detail] = stub.errors?.[path] ?? [200];
    response.statusCode = status;
    response.end(JSON.stringify(status === 200 ? (routes[path]?.(key, limit) ?? {}) : { detail }));
  });
}

async function run(...args: string[]): Promise<{ code: number; stdout: string; stderr: string }> {
  const stderr = vi.spyOn(console, "error").mockReturnValue();
  const stdout = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  const code = await check(args, "onecount check");
  return { code, stdout: stdout.mock.calls.join(""), stderr: stderr.mock.calls.join("\n") };
}

const probe = async (stub: Stub, ...args: string[]): ReturnType<typeof run> =>
  run("--url", await serveApi(stub), "--probe", "api", ...args);

beforeEach(() => {
  calls = [];
  vi.stubEnv("ONECOUNT_TOKEN", TOKEN);
  // The probe's clock advances with each pause, and a little with each reading. Real time does not move it.
  let nowMs = 0;
  vi.spyOn(timers, "setTimeout").mockImplementation(async (ms = 0) => {
    nowMs += ms;
  });
  syncBuiltinESMExports();
  vi.spyOn(performance, "now").mockImplementation(() => {
    nowMs += 0.01;
    return nowMs;
  });
});
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  vi.unstubAllEnvs();
});

it("makes no more calls than it announces, and erases each key at the end", async () => {
  const { code, stdout, stderr } = await probe({ rule: { limit: 100_000, usage: true }, usage: 99 });
  const [, requests, others] = /sends (\d+) requests .* at most (\d+) other/.exec(stderr) ?? [];
  expect([code, listKeys("/v1/limit").length]).toEqual([0, Number(requests)]);
  expect(calls.length).toBeLessThanOrEqual(Number(requests) + Number(others));
  expect(stderr).toContain("It writes counters, an override, usage records and a ban");
  expect(stdout).toContain("The burst ran under an override of 100. The limit of 100,000 was not reached.");
  expect(calls.slice(-4).map(({ path }) => path)).toEqual(Array(4).fill("/v1/forget"));
  expect(new Set(listKeys("/v1/forget"))).toEqual(new Set(listKeys("/v1/limit")));
});

it.each([
  ["auto", "owner", /First contact +650(\.0)? ms \(deadline 2,000 ms\)/],
  [600, "fallback", /First contact +no reply after 650(\.0)? ms \(deadline 600 ms\)/],
  [600, "local", /First contact +not measured \(deadline 600 ms\)/],
])("reports the first contact separately, beside the deadline %s", async (deadline, source, line) => {
  const { stdout } = await probe({
    source,
    list: withDetails({ deadline }),
    onLimit: () => void (listKeys("/v1/limit").length === 1 && timers.setTimeout(650)),
  });
  expect(stdout).toMatch(line);
  expect(stdout).not.toMatch(/Added latency.*650/);
});

const BANS = withDetails({ hasBans: true });
const FIXED = { algorithm: "fixed-window" };

it.each<[string, Stub, check: string, result: string]>([
  ["an exact count", {}, "overshoot", "passed"],
  ["overshoot under an exact rule", { excess: 1 }, "overshoot", "violated"],
  ["overshoot under another rule", { excess: 30, rule: INEXACT }, "overshoot", "inconclusive"],
  ["overshoot in a fixed window", { excess: 1, rule: FIXED }, "overshoot", "violated"],
  ["the end of a fixed window", { excess: 8, rule: FIXED, endsWindow: true }, "overshoot", "skipped"],
  [
    "a failed override",
    { rule: { limit: 500 }, errors: { "/v1/override": [503, ""] } },
    "overshoot",
    "skipped",
  ],
  ["an early rejection", { excess: -1 }, "false-rejection", "violated"],
  ["a lost lease", { excess: -2, rule: { limit: 32, lease: "auto" } }, "false-rejection", "inconclusive"],
  [
    "more than a lost lease",
    { excess: -3, rule: { limit: 32, lease: "auto" } },
    "false-rejection",
    "violated",
  ],
  ["a long Retry-After", { retryAfter: 7_200 }, "retry-too-late", "violated"],
  ["the Retry-After of block_for", { retryAfter: 7_200, list: BANS }, "retry-too-late", "skipped"],
  ["a lost ban under an exact rule", { ignoresBans: true }, "ban", "violated"],
  ["a late ban under another rule", { ignoresBans: true, rule: INEXACT }, "ban", "inconclusive"],
  ["a failed ban", { errors: { "/v1/block": [503, ""] } }, "ban", "skipped"],
  ["correct usage", { rule: { usage: true }, usage: 8 }, "usage", "passed"],
  ["too much usage", { rule: { usage: true }, usage: 9 }, "usage", "violated"],
  ["missing usage", { rule: { usage: true }, usage: 7 }, "usage", "inconclusive"],
])("judges %s", async (_, stub, check, result) => {
  const { code, stdout } = await probe(stub, "--json");
  const report: Report = JSON.parse(stdout);
  expect(report.checks).toContainEqual(expect.objectContaining({ check, result }));
  expect([code, report.ok]).toEqual(result === "violated" ? [1, false] : [0, true]);
});

it("says how many isolates would explain an overshoot", async () => {
  const { stdout } = await probe({ excess: 6, rule: INEXACT });
  expect(stdout).toMatch(/^Overshoot +6 requests$/m);
  expect(stdout).toContain("within the bound if at least 3 isolates served the key");
});

it("prints the history of a violation", async () => {
  const { stdout } = await probe({ excess: 1 });
  expect(stdout).toMatch(/History of the burst key:\n.* allowed \(owner\)\n.*\nFound 1 violation\.\n$/s);
});

it.each([[[]], [["--json"]]])("fails without decisions, and prints no host name with %j", async (args) => {
  const { code, stdout } = await probe({ errors: { "/v1/limit": [502, "secret.example is down"] } }, ...args);
  expect(code).toBe(1);
  expect(stdout).toMatch(/status 502"?: 67/);
  expect(stdout).not.toMatch(new RegExp(`secret|127\\.0|${TOKEN}`));
});

it("stops and erases its keys after Ctrl-C", async () => {
  const others = process.listeners("SIGINT");
  const onLimit = (): void =>
    process.listeners("SIGINT").find((listener) => !others.includes(listener))?.("SIGINT");
  expect(await probe({ onLimit })).toMatchObject({ code: 1, stdout: "" });
  expect([listKeys("/v1/limit").length, listKeys("/v1/forget").length]).toEqual([1, 4]);
});

it("names the keys that it could not erase", async () => {
  const { code, stderr } = await probe({ errors: { "/v1/forget": [503, ""] } });
  expect(code).toBe(1);
  expect(stderr).toMatch(
    /could not erase (onecount-probe-\w{16}-\w+[,.] ){4}Pass the rule and each key to POST \/v1\/forget/,
  );
});

describe("refuses, and counts nothing", () => {
  afterEach(() => expect([...listKeys("/v1/limit"), ...listKeys("/v1/forget")]).toEqual([]));

  it.each<[string, Stub]>([
    ["unknown rule; the rules are login", { rule: { name: "login" } }],
    ['algorithm is "token-bucket"', { rule: { algorithm: "token-bucket" } }],
    ['algorithm is "concurrent"', { rule: { algorithm: "concurrent" } }],
    ["shadow mode", { rule: { mode: "shadow" } }],
    ["limit is 0", { rule: { limit: 0 } }],
    ["is above 1", { cost: 5 }],
    ["temporary change", { list: { changes: [{ ruleVersion: "1" }] } }],
    ["Is this the URL of the API?", { list: { details: undefined } }],
    ["needs the Worker's ADMIN_TOKEN", { errors: { "/v1/rules?details": [403, "COUNT_TOKEN cannot"] } }],
    ["use ADMIN_TOKEN", { errors: { "/v1/block": [403, "use ADMIN_TOKEN"] } }],
  ])("with the message: %s", async (message, stub) => {
    await expect(probe(stub)).rejects.toThrow(message);
  });

  it("URLs with different rules", async () => {
    await expect(probe({}, "--url", await serveApi({ rule: { limit: 9 } }))).rejects.toThrow(
      "one deployment",
    );
  });

  it("invalid options", async () => {
    await expect(run("--probe", "api")).rejects.toThrow("--probe needs --url");
    await expect(probe({}, "--strict")).rejects.toThrow("only be combined with --url and --json");
    await expect(probe({}, "--url", Array(10).fill("url").join())).rejects.toThrow("at most 10 URLs, got 11");
  });
});

it("checks only the last of several URLs without --probe, and says so", async () => {
  const [first, last] = [await serveApi({}), await serveApi({})];
  await run("--url", first, "--url", last).catch(() => undefined);
  expect(console.error).toHaveBeenCalledWith("onecount: without --probe, only the last --url is checked");
});
