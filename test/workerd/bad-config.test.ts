/** A configuration error is logged, and disables as little protection as possible. */
import { withExports } from "cloudflare:workers";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { createLimiter } from "../../presets/library.ts";
import { getStatuses } from "./black-box.ts";
import { freshApp, getFetch } from "./fresh-app.ts";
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

const ONE = createRule({ limit: 1 });
const hello = (): Response => new Response("hello");

describe("a limiter", () => {
  const sendTwo = async (variables: Record<string, unknown>) => {
    const app = freshApp(getFetch(createLimiter().protect(hello)), { RULES: { test: ONE }, ...variables });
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
      'HEADERS: expected one of draft-10, draft-12, draft-7, draft-6, legacy, both, near, none, got "Legacy"',
    ],
    [{ ENFORCE: "ture" }, 'ENFORCE: expected one of true, false, got "ture"'],
    [{ KEY_DISPLAY: "all" }, 'KEY_DISPLAY: expected one of hash, masked, plain, got "all"'],
  ])("still limits with the variables %j , and logs the problem", async (variables, problem) => {
    expect(await sendTwo(variables)).toEqual(limited);
    expect(lines).toEqual([{ problems: [problem], leftOut: [] }]);
  });

  it.each([
    [-1, "-1"],
    [() => 2, "a function"],
  ])("applies the other rules if one rule has the invalid limit %s", async (limit, found) => {
    expect(await sendTwo({ RULES: { bad: { ...ONE, limit }, test: ONE } })).toEqual(limited);
    const problem = expect.stringContaining(
      `rule "bad", limit: expected an integer from 0 to 10000000000000, got ${found}`,
    );
    expect(lines).toEqual([{ problems: [problem], leftOut: ["bad"] }]);
  });

  it("with FAIL_CLOSED_ON_BAD_CONFIG, returns 503 if a rule is unusable, but not for lesser problems", async () => {
    const closed = { FAIL_CLOSED_ON_BAD_CONFIG: "TRUE" };
    expect((await sendTwo({ ...closed, RULES: { bad: { ...ONE, limit: -1 }, test: ONE } })).statuses).toEqual(
      [503, 503],
    );
    expect(
      await sendTwo({ ...closed, RULES: { test: { ...ONE, threshold: 1, grace: 9 } }, HEADERS: "x" }),
    ).toEqual(limited);
  });
});

it.each([
  ["local", [200, 429, 429]],
  ["closed", [503, 503, 503]],
])("a misspelled rule with on_failure = %s responds with %j after startup", async (on_failure, statuses) => {
  const RULES = { test: { ...ONE, on_failure, blok_for: "1h" } };
  const app = freshApp(getFetch(createLimiter().protect(hello)), { RULES });

  expect(await getStatuses(app, 3)).toEqual(statuses);
  expect(lines).toEqual([{ problems: [expect.stringContaining("blok_for")], leftOut: ["test"] }]);
});

it("logs the binding to add if the compatibility date is too old for automatic bindings", async () => {
  vi.stubGlobal("Cloudflare", { compatibilityFlags: {} });
  const app = freshApp(getFetch(createLimiter({ rules: { test: ONE } }).protect(hello)), {
    KEY_OWNER: undefined,
    REGION_HUB: undefined,
  });
  await withExports({}, () => app.fetch());
  vi.unstubAllGlobals();
  const binding = '"durable_objects": { "bindings": [{ "name": "KEY_OWNER", "class_name": "KeyOwner" }] }';
  const advice = `a compatibility_date before 2025-11-17. Add to wrangler.jsonc:\n\n${binding}\n`;
  expect(lines).toEqual([{ problems: [expect.stringContaining(advice)], leftOut: [] }]);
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
    const worker = await freshWorker({ RULES: { test: ONE }, ENFORCE });
    await worker.fetch("/");
    expect((await worker.fetch("/")).status).toBe(status);
  });
});
