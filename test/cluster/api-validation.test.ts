/**
 * The HTTP API responds to invalid input with the field, the mistake and the allowed values, and never with a server
 * error.
 */
import { describe, expect, it } from "vitest";
import { callApi, parseAuditLog } from "./api-client.ts";
import { ownCluster } from "./clusters.ts";

const exact = { match: { path: "/**" }, limit: 5, window: "30d", threshold: 1 };
const RULES = {
  ip: { ...exact, algorithm: "fixed-window", deadline: "10s" },
  plans: { ...exact, limits: { by: "header:x-plan", pro: 6 } },
};
const lines: string[] = [];
const onOutput = (line: string) => lines.push(line);
const cluster = await ownCluster({ rules: RULES, pops: ["LHR"], distance: 0, onOutput });

const TITLES = { 400: "Bad Request", 404: "Not Found" };
/** Sends a request, and expects problem details that contain all fragments. */
async function expectProblem(
  status: keyof typeof TITLES,
  call: string,
  sent: unknown,
  ...fragments: string[]
) {
  const [method = "", path = ""] = call.split(" ");
  const { type, headers, body, ...response } = await callApi(cluster, method, path, sent, { pop: "LHR" });
  const kind = [response.status, type, headers.get("Cache-Control")];
  expect(kind).toEqual([status, "application/problem+json", "no-store"]);
  const detail = expect.any(String);
  const code = status === 400 ? "bad-request" : expect.stringMatching(/^unknown-(rule|route)$/);
  expect(body).toEqual({ type: "about:blank", title: TITLES[status], status, code, detail });
  for (const part of fragments) {
    expect(response.detail).toContain(part);
  }
}

const NAME = "expected the name of a rule";
const KEY = "key: expected a string of 1 to 1024 characters";
const COST = "cost: expected a number above 0 and up to 10000000000000";
const nestArrays = (depth: number) => `${"[".repeat(depth)}${"]".repeat(depth)}`;
const A = { rule: "ip", key: "a" };

// The workerd tests check each field's values through the service binding, which uses the same parser.
describe("POST /v1/limit and /v1/peek", () => {
  it.each<[unknown, ...string[]]>([
    ["", "the body is not valid JSON"],
    ['{"rule":"ip","key":"a"', "the body is not valid JSON"],
    [new Uint8Array([0x22, 0xff, 0xfe, 0x22]), "the body is not valid JSON in UTF-8"],
    [`{"rule":"ip","key":"${"x".repeat(300_000)}"}`, "larger than the maximum of 262144 bytes"],
    ["null", "expected an object, got null"],
    [nestArrays(100_000), "expected an object, got a list of 1"],
    [`{"rule":${nestArrays(100_000)},"key":"a"}`, "got a list of 1", NAME],
    ['{"__proto__":{"rule":"ip","key":"a"}}', "got nothing", NAME],
    [{ constructor: 1, ...A }, 'unexpected field "constructor"'],
    [{ rule: "ip", key: "x".repeat(1_025) }, 'got "xxx', KEY],
    ['{"rule":"ip","key":"a","cost":1e999}', "got Infinity", COST],
    [{ ...A, cost: -1e300 }, "got -1e+300", COST],
    [{ ...A, drain: 1 }, "drain"],
    [{ ...A, limit: 5 }, 'unexpected field "limit"'],
    [{ ...A, drain: true, holdMs: 5 }, 'unexpected field "drain"'],
    [{ rule: "plans", key: "a", plan: 5 }, "plan: expected the name of a plan, got 5"],
    [{ all: [] }, "all: expected a list of 1 to 100 requests, got an empty list"],
    [{ all: [{ rule: "ip" }] }, "all[0].key: expected a string"],
    [{ all: [A], cost: 2 }, 'unexpected field "cost"'],
    [{ all: [A, { rule: "ip", key: "b" }] }, 'all: expected each rule once, got "ip" twice'],
    [{ requests: [] }, "requests: expected a list of 1 to 100 requests, got an empty list"],
    [{ requests: Array(101).fill(A) }, "1 to 100 requests, got a list of 101"],
    [{ requests: [1], rule: "ip" }, 'unexpected field "rule"'],
  ])("refuses %o", async (body, ...fragments) => {
    for (const what of ["limit", "peek"]) {
      await expectProblem(400, `POST /v1/${what}`, body, ...fragments);
    }
  });
});

const SECONDS = (max: number) => `seconds: expected an integer from 1 to ${max}`;
const [BLOCK, OVERRIDE] = ["POST /v1/block", "POST /v1/override"];
const LIMIT = "limit: expected an integer from 0 to 10000000000000";
const BULK = { what: "block", rule: "ip", keys: ["0".repeat(32)], common: {}, seconds: 5 };

describe("invalid calls", () => {
  it.each<[call: string, body: unknown, ...fragments: string[]]>([
    [BLOCK, "60", "expected an object, got 60"],
    [BLOCK, { ...A, seconds: 0 }, "got 0", SECONDS(2_592_000)],
    [BLOCK, { ...A, seconds: 2_592_001 }, "got 2592001", SECONDS(2_592_000)],
    [BLOCK, { ...A, seconds: 60, limit: 5 }, 'unexpected field "limit"'],
    [BLOCK, "x".repeat(300_000), "maximum of 262144 bytes"],
    [OVERRIDE, "null", "expected an object, got null"],
    [OVERRIDE, { ...A, limit: 5 }, "got nothing", SECONDS(7_776_000)],
    [OVERRIDE, { ...A, limit: null, seconds: 5 }, "got null", LIMIT],
    [OVERRIDE, { ...A, limit: 1e13 + 1, seconds: 5 }, "got 10000000000001", LIMIT],
    ["POST /v1/inspect", { ...A, key: "x".repeat(1_025) }, KEY],
    [
      "POST /v1/rules/%c3",
      { seconds: 5 },
      "the path is not valid percent-encoded UTF-8",
      "encodeURIComponent",
    ],
    ["GET /v1/claims?rule=ip&rule=plans", undefined, "a list of 2", "the name of a rule"],
    ["POST /v1/inspect", "", "not valid JSON"],
    ["POST /v1/reset", { rule: "ip" }, "got nothing", KEY],
    [
      "POST /v1/reset",
      { rule: "ip", key: "203.0.113.0/24" },
      'key: the rule "ip" expects',
      '"203.0.113.0/24"',
    ],
    ["POST /v1/unblock", { ...A, by: "name" }, 'by: expected "hash", got "name"'],
    ["POST /v1/unblock", { ...A, by: "hash" }, "32 hex digits"],
    ["POST /v1/block", A, "got nothing", SECONDS(2_592_000)],
    ["POST /v1/together", { ...BULK, keys: ["a"] }, "got a list of 1", "1 to 50 hashes"],
    [
      "POST /v1/together",
      { ...BULK, what: "forget" },
      'what: expected "block", "unban", "unblock" or "reset", got "forget"',
    ],
    ["POST /v1/together", { ...BULK, common: 1 }, "common: expected an object of strings, got 1"],
    ["POST /v1/acquire", { ...A, waitMs: -1 }, "waitMs: expected"],
    ["POST /v1/acquire", { ...A, ticket: "mine" }, "ticket: expected"],
    ["POST /v1/acquire", { ...A, holdMs: 0 }, "holdMs: expected"],
    ["POST /v1/settle", { receipt: "no receipt" }, "the receipt of a decision"],
    [
      "POST /v1/limit",
      {
        all: [
          { ...A, holdMs: 1_000 },
          { rule: "plans", key: "a" },
        ],
      },
      "call acquire with",
    ],
    ["POST /v1/forget", {}, "key"],
    ["GET /v1/live?rule=ip", undefined, "or neither"],
    ["GET /v1/live?rule=ip&key=abc&by=hash", undefined, "32 hex digits"],
    ["GET /v1/live?rule=ip&key=", undefined, "a string of 1 to"],
    ["GET /v1/usage", undefined, "rule: expected the name of a rule"],
    ["GET /v1/usage?rule=ip", undefined, "usage = true"],
  ])("%s refuses %o", (call, body, ...fragments) => expectProblem(400, call, body, ...fragments));

  it.each(["limit", "peek", "inspect", "reset", "block", "unblock", "override", "live", "together"])(
    "POST /v1/%s responds with 404 to an unknown rule",
    async (call) => {
      const fields = { block: { seconds: 5 }, override: { limit: 5, seconds: 5 }, together: BULK }[call];
      const body = { ...(call === "together" ? {} : A), ...fields, rule: "__proto__" };
      await expectProblem(404, `POST /v1/${call}`, body, "unknown rule", "the rules are ip, plans");
    },
  );

  it.each<[string, object?]>([
    ["GET /v1/keys"],
    ["DELETE /v1/keys"],
    ["PUT /v1/blocks", { seconds: 60 }],
    ["DELETE /v1/blocks"],
    ["PUT /v1/overrides", { limit: 1, seconds: 60 }],
    ["DELETE /v1/overrides"],
  ])("%s accepts no key in its path", (call, body) =>
    expectProblem(404, `${call}/ip/a`, body, "unknown route"),
  );

  it("write no audit event and change no state", async () => {
    const { body } = await callApi(cluster, "POST", "/v1/inspect", A);
    expect(body).toMatchObject({ accounts: [{ epoch: 0, count: 0, blockedUntil: null, override: null }] });
    expect(parseAuditLog(lines)).toEqual([]);
    expect(lines.filter((line) => /\bfault/.test(line))).toEqual([]);
  });
});

describe("an unknown route", () => {
  it.each(
    ["GET ", "GET //[/", "GET //x/v1/rules", "GET /v1/", "GET /v1//rules"].concat([
      "GET /v2/rules",
      "GET /v1/limit",
      "POST /v1/rules",
      "PATCH /v1/rules/ip",
      "OPTIONS /v1/limit",
    ]),
  )("%s gets a 404 that lists the existing routes", async (call) => {
    const found = `unknown route ${call.replace(" ", ' "')}"`;
    await expectProblem(404, call, undefined, found, "POST /v1/limit", "POST /v1/rules/:rule");
  });

  it("outside the API, the dashboard's port serves the dashboard, and a similar prefix reaches the origin", async () => {
    expect((await fetch(`${cluster.url}/`)).status).toBe(200);
    expect((await fetch(`${cluster.url}/v1/rules`)).status).toBe(404);
    expect((await fetch(`${cluster.pops[0]?.url}/_onecountx/v1/rules`)).status).toBe(200);
  });
});
