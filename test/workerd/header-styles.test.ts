/** `HEADERS`: which fields tell a client of its quota, on what is admitted and on what is denied. */
import { parseDictionary, parseList } from "structured-headers";
import { describe, expect, it } from "vitest";
import { HEADER_STYLES } from "../../shared/headers.ts";
import { clientAt } from "./fresh-api.ts";
import { freshWorker, ruleOf } from "./fresh-worker.ts";

const DRAFT = ["ratelimit", "ratelimit-policy"];
const DRAFT_6 = ["ratelimit-limit", "ratelimit-policy", "ratelimit-remaining", "ratelimit-reset"];
const LEGACY = ["x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset"];
const RULES = [
  ruleOf({ name: "wide", limit: 100, window: "30d" }),
  ruleOf({ name: "narrow", limit: 2, threshold: 1, window: "20d" }),
  ruleOf({ name: "watched", limit: 1, threshold: 1, mode: "shadow" }),
];

/** The names of the quota's fields. */
const told = ({ headers }: Response): string[] =>
  [...headers.keys()].filter((name) => name.includes("ratelimit")).sort();

describe.each([
  [undefined, DRAFT],
  ["draft-10", DRAFT],
  ["draft-12", DRAFT],
  ["legacy", LEGACY],
  ["both", [...DRAFT, ...LEGACY]],
  ["none", []],
])("HEADERS = %s", (HEADERS, names) => {
  it("tells with these fields and no others, however a request is decided", async () => {
    const worker = await freshWorker({ RULES, HEADERS });
    const seen = [await worker.fetch("/"), await worker.fetch("/"), await worker.fetch("/")];
    expect(seen.map(({ status }) => status)).toEqual([200, 200, 429]);
    for (const response of seen) expect(told(response)).toEqual(names);
  });

  it("tells nothing of quotas where no rule matches, and when to come back wherever it denies", async () => {
    const worker = await freshWorker({
      RULES: [ruleOf({ match: { path: "/a" }, limit: 1, threshold: 1 })],
      HEADERS,
    });
    expect(told(await worker.fetch("/b"))).toEqual([]);
    await worker.fetch("/a");
    expect((await worker.fetch("/a")).headers.get("Retry-After")).toMatch(/^[1-9]\d*$/);
  });
});

// A reset in the year 9999 would overflow a client's timer, which then fires at once.
it.each(HEADER_STYLES)("HEADERS = %s reports no time to a permanently banned client", async (HEADERS) => {
  const worker = await freshWorker({ RULES, HEADERS, ADMIN_TOKEN: "secret" });
  await clientAt(worker, "secret").block("narrow", "203.0.113.9", "forever");
  for (const response of [await worker.fetch("/"), await worker.fetch("/")]) {
    expect(await response.json()).toMatchObject({ status: 429, detail: "You are blocked permanently." });
    expect([response.headers.get("Retry-After"), told(response)]).toEqual([null, []]);
  }
});

describe("near", () => {
  it("tells of all quotas once half of one is used, and with the denial", async () => {
    const ORIGIN = { fetch: async () => new Response("") };
    const worker = await freshWorker({ RULES: [RULES[0], ruleOf({ limit: 6 })], HEADERS: "near", ORIGIN });
    const seen: Response[] = [];
    while (seen.length < 7) seen.push(await worker.fetch("/"));
    expect(seen.map(told)).toEqual([[], [], DRAFT, DRAFT, DRAFT, DRAFT, DRAFT]);
    expect(seen[2]?.headers.get("RateLimit")).toMatch(/^"wide";r=97;t=\d+, "test";r=3;t=\d+$/);
  });

  it("tells a client that is denied with most of its quota left", async () => {
    const worker = await freshWorker({
      RULES: [ruleOf({ cost: { by: "header:x-cost", max: 5 } })],
      HEADERS: "near",
    });
    expect(told(await worker.fetch("/"))).toEqual([]);
    const response = await worker.fetch("/", { headers: { "x-cost": "5" } });
    expect([response.status, told(response)]).toEqual([429, DRAFT]);
  });
});

describe("the fields of before the draft", () => {
  it("are of the quota that is nearest to its end, with its end in seconds since 1970", async () => {
    const worker = await freshWorker({ RULES, HEADERS: "both" });
    for (const left of [1, 0, 0]) {
      const before = Math.floor(Date.now() / 1000);
      const { headers } = await worker.fetch("/");
      expect(headers.get("X-RateLimit-Limit")).toBe("2");
      expect(headers.get("X-RateLimit-Remaining")).toBe(String(left));
      const reset = Number(headers.get("X-RateLimit-Reset"));
      // The same moment as the draft's `t`, which is from now on.
      const members = parseList(headers.get("RateLimit") ?? "");
      const narrow = members.find(([name]) => name === "narrow");
      const t = Number(narrow?.[1].get("t"));
      expect(reset - t).toBeGreaterThanOrEqual(before);
      expect(reset - t).toBeLessThanOrEqual(Math.ceil(Date.now() / 1000));
    }
  });

  it("are the stricter ones where the origin has some of its own", async () => {
    for (const [own, told] of [
      ["7", "5"],
      ["3", "3"],
    ] as const) {
      const ORIGIN = { fetch: async () => new Response("", { headers: { "X-RateLimit-Limit": own } }) };
      const worker = await freshWorker({ RULES: [ruleOf({ limit: 5 })], HEADERS: "legacy", ORIGIN });
      expect((await worker.fetch("/")).headers.get("X-RateLimit-Limit")).toBe(told);
    }
  });
});

it("what the origin tells of its own limits stands beside the limiter's", async () => {
  const headers = { RateLimit: '"app";r=1;t=9', "RateLimit-Policy": '"app";q=2;w=10', "Retry-After": "9" };
  const ORIGIN = { fetch: async () => new Response("", { status: 429, headers }) };
  const worker = await freshWorker({ RULES: [ruleOf({ limit: 5 })], ORIGIN });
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

  it("tells what is available, and for how long no more is", async () => {
    const worker = await freshWorker({ RULES: [ruleOf({ limit: 1, threshold: 1 })], HEADERS });
    await worker.fetch("/");
    const { headers } = await worker.fetch("/");
    expect(headers.get("RateLimit-Policy")).toBe('"test";q=1;w=2592000');
    const [[name, parameters] = []] = parseList(headers.get("RateLimit") ?? "");
    expect([name, [...(parameters?.keys() ?? [])], parameters?.get("a")]).toEqual(["test", ["a", "w"], 0]);
    expect(headers.get("Retry-After")).toBe(String(parameters?.get("w")));
  });

  it("keeps nobody from following a redirection", async () => {
    const ORIGIN = { fetch: async () => new Response(null, { status: 302, headers: { Location: "/" } }) };
    const worker = await freshWorker({ RULES: [ruleOf()], HEADERS, ORIGIN });
    expect(told(await worker.fetch("/"))).toEqual(["ratelimit-policy"]);
  });
});

describe("the older drafts", () => {
  const OLDER = [
    ruleOf({ name: "wide", limit: 100, threshold: 1, window: "30d" }),
    ruleOf({ name: "narrow", limit: 2, threshold: 1, window: "20d" }),
    { name: "at-once", limit: 1, algorithm: "concurrent", hold_max: "1h" },
  ];
  const POLICY = "2;w=1728000";

  it("draft-6 tells of the quota that is nearest to its end in fields of their own", async () => {
    const worker = await freshWorker({ RULES: OLDER, HEADERS: "draft-6" });
    const first = await worker.fetch("/");
    expect(told(first)).toEqual(DRAFT_6);
    expect([first.headers.get("RateLimit-Limit"), first.headers.get("RateLimit-Remaining")]).toEqual([
      "2",
      "1",
    ]);
    expect(first.headers.get("RateLimit-Policy")).toBe(POLICY);
    await worker.fetch("/");
    const { headers, status } = await worker.fetch("/");
    expect([status, headers.get("RateLimit-Remaining")]).toEqual([429, "0"]);
    // Seconds from now on, as `Retry-After`.
    expect(headers.get("RateLimit-Reset")).toBe(headers.get("Retry-After"));
  });

  it("draft-7 tells the same in one field", async () => {
    const worker = await freshWorker({ RULES: OLDER, HEADERS: "draft-7" });
    const first = await worker.fetch("/");
    expect(told(first)).toEqual(DRAFT);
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

  it.each(["draft-6", "draft-7"])("%s has no words for rules without a window", async (HEADERS) => {
    const worker = await freshWorker({ RULES: OLDER.slice(2), HEADERS });
    expect(told(await worker.fetch("/"))).toEqual([]);
  });

  it.each([
    ["1", "1"],
    ["7", "4"],
  ])("of a site that has %s left itself, draft-6 tells %s", async (left, wanted) => {
    const headers = { "RateLimit-Limit": "9", "RateLimit-Remaining": left, "RateLimit-Reset": "5" };
    const ORIGIN = { fetch: async () => new Response("", { headers }) };
    const worker = await freshWorker({ RULES: [ruleOf({ limit: 5 })], HEADERS: "draft-6", ORIGIN });
    const answer = await worker.fetch("/");
    expect(answer.headers.get("RateLimit-Remaining")).toBe(wanted);
    expect(answer.headers.get("RateLimit-Limit")).toBe(left === wanted ? "9" : "5");
  });
});

it("HEADERS of another word is as if it were not there", async () => {
  const worker = await freshWorker({ RULES, HEADERS: "draft-5" });
  await worker.fetch("/");
  await worker.fetch("/");
  const response = await worker.fetch("/");
  expect([response.status, told(response)]).toEqual([429, DRAFT]);
});
