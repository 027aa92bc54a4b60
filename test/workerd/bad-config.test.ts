/** A configuration error is logged, and disables as little protection as possible. */
import { withExports } from "cloudflare:workers";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { withRateLimit } from "../../presets/plain.ts";
import { freshApp } from "./fresh-app.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

let lines: Record<string, unknown>[];
beforeEach(() => {
  lines = [];
  for (const level of ["info", "warn", "error"] as const) {
    vi.spyOn(console, level).mockImplementation((line: string) => {
      const { event, problems, leftOut } = JSON.parse(line);
      if (event === "bad-config") {
        lines.push({ problems, leftOut });
      }
    });
  }
});

const ONE = createRule({ limit: 1, threshold: 1 });

describe("a limiter", () => {
  const sendTwo = async (options: object, overrides: Record<string, unknown> = {}) => {
    const app = freshApp(withRateLimit(() => new Response("hello"), options).fetch as never, overrides);
    const responses = [await app.fetch(), await app.fetch()];
    return {
      statuses: responses.map(({ status }) => status),
      quotaHeader: responses[0]?.headers.get("RateLimit"),
    };
  };
  const limited = { statuses: [200, 429], quotaHeader: expect.stringMatching(/^"test";r=0/) };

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
  ])(
    "still limits with the variables %j and the options %j, and logs the problem",
    async (overrides, options, problem) => {
      expect(await sendTwo({ rules: [ONE], ...options }, overrides)).toEqual(limited);
      expect(lines).toEqual([{ problems: [problem], leftOut: [] }]);
    },
  );

  it.each([
    [-1, "-1"],
    [() => 2, "a function"],
  ])("applies the other rules if one rule has the invalid limit %s", async (limit, found) => {
    expect(await sendTwo({ rules: [{ ...ONE, name: "bad", limit }, ONE] })).toEqual(limited);
    const problem = expect.stringContaining(
      `rule "bad", limit: expected an integer from 0 to 10000000000000, got ${found}`,
    );
    expect(lines).toEqual([{ problems: [problem], leftOut: ["bad"] }]);
  });

  it("with FAIL_CLOSED_ON_BAD_CONFIG, returns 503 if a rule is unusable, but not for lesser problems", async () => {
    const closed = { FAIL_CLOSED_ON_BAD_CONFIG: "TRUE" };
    expect((await sendTwo({ rules: [{ ...ONE, name: "bad", limit: -1 }, ONE] }, closed)).statuses).toEqual([
      503, 503,
    ]);
    expect(await sendTwo({ rules: [{ ...ONE, grace: 9 }], headers: "x" }, closed)).toEqual(limited);
  });
});

it("logs the binding to add if the compatibility date is too old for automatic bindings", async () => {
  vi.stubGlobal("Cloudflare", { compatibilityFlags: {} });
  const app = freshApp(withRateLimit(() => new Response("hello"), { rules: [ONE] }).fetch as never, {
    KEY_OWNER: undefined,
    REGION_HUB: undefined,
  });
  await withExports({}, () => app.fetch());
  vi.unstubAllGlobals();
  const binding = '"durable_objects": { "bindings": [{ "name": "KEY_OWNER", "class_name": "KeyOwner" }] }';
  const advice = `a compatibility_date before 2025-11-17. Add to wrangler.jsonc:\n\n${binding}\n`;
  expect(lines).toEqual([{ problems: [expect.stringContaining(advice)], leftOut: undefined }]);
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
  ])("= %j gives a request over the limit the status %i", async (ENFORCE, status) => {
    const worker = await freshWorker({ RULES: [ONE], ENFORCE });
    await worker.fetch("/");
    expect((await worker.fetch("/")).status).toBe(status);
  });
});
