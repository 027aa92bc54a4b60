/** `HEADERS` selects the headers that report a client's quota, on allowed and on rejected requests. */
import { parseDictionary, parseList } from "structured-headers";
import { describe, expect, it } from "vitest";
import { HEADER_STYLES } from "../../shared/rules/variables/variables.ts";
import { createApiClient } from "./fresh-api.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const DRAFT = ["ratelimit", "ratelimit-policy"];
const DRAFT_6 = ["ratelimit-limit", "ratelimit-policy", "ratelimit-remaining", "ratelimit-reset"];
const LEGACY = ["x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset"];
const RULES = {
  wide: createRule({ limit: 100, threshold: 1, window: "30d" }),
  narrow: createRule({ limit: 2, threshold: 1, window: "20d" }),
  watched: createRule({ limit: 1, threshold: 1, mode: "shadow" }),
};

/** Returns the names of the rate limit headers. */
const listQuotaHeaders = ({ headers }: Response): string[] =>
  [...headers.keys()].filter((name) => name.includes("ratelimit")).sort();

describe.each([
  [undefined, DRAFT],
  ["draft-10", DRAFT],
  ["draft-12", DRAFT],
  ["legacy", LEGACY],
  ["both", [...DRAFT, ...LEGACY]],
  ["none", []],
])("HEADERS = %s", (HEADERS, names) => {
  it("sends exactly these headers, on allowed and rejected requests", async () => {
    const worker = await freshWorker({ RULES, HEADERS });
    const responses = [await worker.fetch("/"), await worker.fetch("/"), await worker.fetch("/")];
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 429]);
    for (const response of responses) {
      expect(listQuotaHeaders(response)).toEqual(names);
    }
  });

  it("sends no quota headers if no rule matches, and Retry-After with a rejection", async () => {
    const worker = await freshWorker({
      RULES: { test: createRule({ match: { path: "/a" }, limit: 1, threshold: 1 }) },
      HEADERS,
    });
    expect(listQuotaHeaders(await worker.fetch("/b"))).toEqual([]);
    await worker.fetch("/a");
    expect((await worker.fetch("/a")).headers.get("Retry-After")).toMatch(/^[1-9]\d*$/);
  });
});

// A reset in the year 9999 would overflow a client's timer, which then fires at once.
it.each(HEADER_STYLES)("HEADERS = %s reports no time to a permanently banned client", async (HEADERS) => {
  const worker = await freshWorker({ RULES, HEADERS, ADMIN_TOKEN: "secret" });
  await createApiClient(worker, "secret").block("narrow", "203.0.113.9", "forever");
  for (const response of [await worker.fetch("/"), await worker.fetch("/")]) {
    expect(await response.json()).toMatchObject({ status: 429, detail: "You are blocked permanently." });
    expect([response.headers.get("Retry-After"), listQuotaHeaders(response)]).toEqual([null, []]);
  }
});

describe("near", () => {
  it("reports all quotas once half of one is used, and on a rejection", async () => {
    const ORIGIN = { fetch: async () => new Response("") };
    const worker = await freshWorker({
      RULES: { wide: RULES.wide, test: createRule({ limit: 6 }) },
      HEADERS: "near",
      ORIGIN,
    });
    const responses: Response[] = [];
    while (responses.length < 7) {
      responses.push(await worker.fetch("/"));
    }
    expect(responses.map(listQuotaHeaders)).toEqual([[], [], DRAFT, DRAFT, DRAFT, DRAFT, DRAFT]);
    expect(responses[2]?.headers.get("RateLimit")).toMatch(/^"wide";r=97;t=\d+, "test";r=3;t=\d+$/);
  });

  it("reports the quota on a rejection, even if most of it remains", async () => {
    const worker = await freshWorker({
      RULES: { test: createRule({ cost: { by: "header:x-cost", max: 5 } }) },
      HEADERS: "near",
    });
    expect(listQuotaHeaders(await worker.fetch("/"))).toEqual([]);
    const response = await worker.fetch("/", { headers: { "x-cost": "5" } });
    expect([response.status, listQuotaHeaders(response)]).toEqual([429, DRAFT]);
  });
});

describe("the legacy X-RateLimit headers", () => {
  it("describe the quota with the least remaining, and give its reset as Unix time in seconds", async () => {
    const worker = await freshWorker({ RULES, HEADERS: "both" });
    for (const remaining of [1, 0, 0]) {
      const before = Math.floor(Date.now() / 1000);
      const { headers } = await worker.fetch("/");
      expect(headers.get("X-RateLimit-Limit")).toBe("2");
      expect(headers.get("X-RateLimit-Remaining")).toBe(String(remaining));
      const reset = Number(headers.get("X-RateLimit-Reset"));
      // The draft's `t` is the same moment, relative to now.
      const members = parseList(headers.get("RateLimit") ?? "");
      const narrow = members.find(([name]) => name === "narrow");
      const t = Number(narrow?.[1].get("t"));
      expect(reset - t).toBeGreaterThanOrEqual(before);
      expect(reset - t).toBeLessThanOrEqual(Math.ceil(Date.now() / 1000));
    }
  });

  it("keep the stricter values if the origin sets them too", async () => {
    for (const [own, expected] of [
      ["7", "5"],
      ["3", "3"],
    ] as const) {
      const ORIGIN = { fetch: async () => new Response("", { headers: { "X-RateLimit-Limit": own } }) };
      const worker = await freshWorker({
        RULES: { test: createRule({ limit: 5 }) },
        HEADERS: "legacy",
        ORIGIN,
      });
      expect((await worker.fetch("/")).headers.get("X-RateLimit-Limit")).toBe(expected);
    }
  });
});

it("the origin's own RateLimit headers are merged with the limiter's", async () => {
  const headers = { RateLimit: '"app";r=1;t=9', "RateLimit-Policy": '"app";q=2;w=10', "Retry-After": "9" };
  const ORIGIN = { fetch: async () => new Response("", { status: 429, headers }) };
  const worker = await freshWorker({ RULES: { test: createRule({ limit: 5 }) }, ORIGIN });
  const response = await worker.fetch("/");
  const names = (field: string) => parseList(response.headers.get(field) ?? "").map(([name]) => name);
  expect([names("RateLimit"), names("RateLimit-Policy")]).toEqual([
    ["app", "test"],
    ["app", "test"],
  ]);
  expect(response.headers.get("Retry-After")).toBe("9");
});

describe("draft-12", () => {
  const HEADERS = "draft-12";

  it("reports the available quota as a, and the time until more is available as w", async () => {
    const worker = await freshWorker({ RULES: { test: createRule({ limit: 1, threshold: 1 }) }, HEADERS });
    await worker.fetch("/");
    const { headers } = await worker.fetch("/");
    expect(headers.get("RateLimit-Policy")).toBe('"test";q=1;w=2592000');
    const [[name, parameters] = []] = parseList(headers.get("RateLimit") ?? "");
    expect([name, [...(parameters?.keys() ?? [])], parameters?.get("a")]).toEqual(["test", ["a", "w"], 0]);
    expect(headers.get("Retry-After")).toBe(String(parameters?.get("w")));
  });

  it("omits RateLimit from a redirect, so that clients still follow it", async () => {
    const ORIGIN = { fetch: async () => new Response(null, { status: 302, headers: { Location: "/" } }) };
    const worker = await freshWorker({ RULES: { test: createRule() }, HEADERS, ORIGIN });
    expect(listQuotaHeaders(await worker.fetch("/"))).toEqual(["ratelimit-policy"]);
  });
});

describe("draft-6 and draft-7", () => {
  const MIXED = {
    wide: createRule({ limit: 100, threshold: 1, window: "30d" }),
    narrow: createRule({ limit: 2, threshold: 1, window: "20d" }),
    "at-once": { match: { path: "/**" }, limit: 1, algorithm: "concurrent", hold_max: "1h", deadline: "10s" },
  };
  const POLICY = "2;w=1728000";

  it("draft-6 reports the quota with the least remaining in separate headers", async () => {
    const worker = await freshWorker({ RULES: MIXED, HEADERS: "draft-6" });
    const first = await worker.fetch("/");
    expect(listQuotaHeaders(first)).toEqual(DRAFT_6);
    expect([first.headers.get("RateLimit-Limit"), first.headers.get("RateLimit-Remaining")]).toEqual([
      "2",
      "1",
    ]);
    expect(first.headers.get("RateLimit-Policy")).toBe(POLICY);
    await worker.fetch("/");
    const { headers, status } = await worker.fetch("/");
    expect([status, headers.get("RateLimit-Remaining")]).toEqual([429, "0"]);
    // The reset is in seconds from now, like `Retry-After`.
    expect(headers.get("RateLimit-Reset")).toBe(headers.get("Retry-After"));
  });

  it("draft-7 reports the quota with the least remaining in one header", async () => {
    const worker = await freshWorker({ RULES: MIXED, HEADERS: "draft-7" });
    const first = await worker.fetch("/");
    expect(listQuotaHeaders(first)).toEqual(DRAFT);
    expect(first.headers.get("RateLimit-Policy")).toBe(POLICY);
    await worker.fetch("/");
    const { headers } = await worker.fetch("/");
    const field = parseDictionary(headers.get("RateLimit") ?? "");
    expect(Array.from(field, ([key, [value]]) => [key, value])).toEqual([
      ["limit", 2],
      ["remaining", 0],
      ["reset", Number(headers.get("Retry-After"))],
    ]);
  });

  it.each(["draft-6", "draft-7"])("%s sends no headers for a concurrency rule", async (HEADERS) => {
    const worker = await freshWorker({ RULES: { "at-once": MIXED["at-once"] }, HEADERS });
    expect(listQuotaHeaders(await worker.fetch("/"))).toEqual([]);
  });

  it.each([
    ["1", "1"],
    ["7", "4"],
  ])("if the origin reports %s remaining, draft-6 reports %s", async (remaining, expected) => {
    const headers = { "RateLimit-Limit": "9", "RateLimit-Remaining": remaining, "RateLimit-Reset": "5" };
    const ORIGIN = { fetch: async () => new Response("", { headers }) };
    const worker = await freshWorker({
      RULES: { test: createRule({ limit: 5 }) },
      HEADERS: "draft-6",
      ORIGIN,
    });
    const response = await worker.fetch("/");
    expect(response.headers.get("RateLimit-Remaining")).toBe(expected);
    expect(response.headers.get("RateLimit-Limit")).toBe(remaining === expected ? "9" : "5");
  });
});

it("an unknown value of HEADERS falls back to the default", async () => {
  const worker = await freshWorker({ RULES, HEADERS: "draft-5" });
  await worker.fetch("/");
  await worker.fetch("/");
  const response = await worker.fetch("/");
  expect([response.status, listQuotaHeaders(response)]).toEqual([429, DRAFT]);
});
