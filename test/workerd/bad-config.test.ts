/** A mistake in the configuration is told in the log, and takes no more protection away than it has to. */
import { withExports } from "cloudflare:workers";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { withRateLimit } from "../../presets/plain.ts";
import { freshSite } from "./fresh-site.ts";
import { freshWorker, ruleOf } from "./fresh-worker.ts";

let lines: Record<string, unknown>[];
beforeEach(() => {
  lines = [];
  for (const how of ["info", "warn", "error"] as const)
    vi.spyOn(console, how).mockImplementation((line: string) => {
      const { event, problems, leftOut } = JSON.parse(line);
      if (event === "bad-config") lines.push({ problems, leftOut });
    });
});

const ONE = ruleOf({ limit: 1, threshold: 1 });

describe("a limiter", () => {
  const tried = async (options: object, overrides: Record<string, unknown> = {}) => {
    const site = freshSite(withRateLimit(() => new Response("hello"), options).fetch as never, overrides);
    const answers = [await site.fetch(), await site.fetch()];
    return { statuses: answers.map(({ status }) => status), told: answers[0]?.headers.get("RateLimit") };
  };
  const limited = { statuses: [200, 429], told: expect.stringMatching(/^"test";r=0/) };

  it.each([
    [
      { HEADERS: "Legacy" },
      {},
      'HEADERS: expected one of draft-10, draft-12, draft-7, draft-6, legacy, both, near, none, got "Legacy"',
    ],
    [
      {},
      { headers: "draft-5" },
      'HEADERS: expected one of draft-10, draft-12, draft-7, draft-6, legacy, both, near, none, got "draft-5"',
    ],
    [
      {},
      { header: "legacy" },
      'options: expected one of rules, headers, corsOrigins, onDenied, keyOf, costOf, costAfter, livePage, skip, customerOf, timeoutMs, plugins, got "header"',
    ],
    [{ ENFORCE: "ture" }, {}, 'ENFORCE: expected one of true, false, got "ture"'],
    [{ KEY_DISPLAY: "all" }, {}, 'KEY_DISPLAY: expected one of hash, masked, plain, got "all"'],
  ])("limits with %j and %j, and says what is wrong", async (overrides, options, problem) => {
    expect(await tried({ rules: [ONE], ...options }, overrides)).toEqual(limited);
    expect(lines).toEqual([{ problems: [problem], leftOut: [] }]);
  });

  it.each([
    [-1, "-1"],
    [() => 2, "a function"],
  ])("limits by the other rules where one has the limit %s", async (limit, found) => {
    expect(await tried({ rules: [{ ...ONE, name: "bad", limit }, ONE] })).toEqual(limited);
    const problem = expect.stringContaining(
      `rule "bad", limit: expected an integer from 0 to 10000000000000, got ${found}`,
    );
    expect(lines).toEqual([{ problems: [problem], leftOut: ["bad"] }]);
  });

  it("refuses every request with a rule that cannot be read where that is wanted, and none for anything less", async () => {
    const closed = { FAIL_CLOSED_ON_BAD_CONFIG: "TRUE" };
    expect((await tried({ rules: [{ ...ONE, name: "bad", limit: -1 }, ONE] }, closed)).statuses).toEqual([
      503, 503,
    ]);
    expect(await tried({ rules: [{ ...ONE, grace: 9 }], headers: "x" }, closed)).toEqual(limited);
  });
});

it("asks for a binding where a Worker is too old to be given its own objects", async () => {
  vi.stubGlobal("Cloudflare", { compatibilityFlags: {} });
  const site = freshSite(withRateLimit(() => new Response("hello"), { rules: [ONE] }).fetch as never, {
    KEY_OWNER: undefined,
    REGION_HUB: undefined,
  });
  await withExports({}, () => site.fetch());
  vi.unstubAllGlobals();
  const binding = '"durable_objects": { "bindings": [{ "name": "KEY_OWNER", "class_name": "KeyOwner" }] }';
  const asked = `a compatibility_date before 2025-11-17. Add to wrangler.jsonc:\n\n${binding}\n`;
  expect(lines).toEqual([{ problems: [expect.stringContaining(asked)], leftOut: undefined }]);
});

describe("ENFORCE", () => {
  it.each([
    ["true", 429],
    ["True", 429],
    ["1", 429],
    ["", 429],
    [true, 429],
    ["false", 200],
    ["FALSE", 200],
    ["off", 200],
    [false, 200],
  ])("%j", async (ENFORCE, status) => {
    const worker = await freshWorker({ RULES: [ONE], ENFORCE });
    await worker.fetch("/");
    expect((await worker.fetch("/")).status).toBe(status);
  });
});
