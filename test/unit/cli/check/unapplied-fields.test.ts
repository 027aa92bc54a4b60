/** `onecount check` reports the fields of a rule that cannot apply to a call in the source. */
import { beforeEach, expect, it } from "vitest";
import type { CheckReport } from "../../../../cli/check/check.ts";
import { enterProject } from "../../temp-project.ts";
import { BINDINGS, check, MIGRATIONS } from "./run-check.ts";

beforeEach(enterProject);

const PLANS = { limits: { by: "country", DE: 500 } };
const HEADER_COST = { cost: { by: "header:x-cost", max: 5 } };
const RESPONSE_COST = { cost: { by: "response-header:x-cost", hold: 5, max: 5 } };
const COUNT = { count: { status: [401] } };
const TOTAL = { key: ["all"] };
const STATUS = { action: { kind: "deny", status: 402 } };

/** `code` is at line 4 of src/index.ts, and the rule is named `api`. */
function getReport(fields: object, code: string): CheckReport {
  const rules = { api: { match: false, limit: 100, window: "1m", ...fields } };
  const source = `import { createLimiter } from "onecount"; export { KeyOwner, RegionHub } from "onecount";
    import { createRateLimitBinding, createBetterAuthStorage } from "onecount/adapters";
    const limiter = createLimiter({ rules: ${JSON.stringify(rules)} });
    async function handle(request, user, options, args) { ${code}; }`;
  const config = { main: "src/index.ts", durable_objects: { bindings: BINDINGS }, migrations: MIGRATIONS };
  const report: CheckReport = JSON.parse(
    check({ "wrangler.json": config, "src/index.ts": source }, "--json").stdout,
  );
  expect(report.problems).toEqual([]);
  return report;
}

const listWarnings = ({ warnings }: CheckReport): CheckReport["warnings"] =>
  warnings.filter(({ kind }) => kind === "unapplied-field");
const listNotes = ({ notes }: CheckReport): readonly string[] =>
  notes.filter((note) => note.includes("does not apply"));

it.each<[string, string, object]>([
  ["limits", 'limiter.limit("api", "ann")', PLANS],
  ["limits", 'limiter.peek("api", 7, { cost: 2 })', PLANS],
  ["limits", `limiter.reserve("api", \`user:\${user.id}\`)`, PLANS],
  ["limits", 'limiter.limitAll({ api: { key: ["a", "b"], cost: 2 } })', PLANS],
  ["cost", 'const KEY = "ann"; limiter.limit("api", KEY)', HEADER_COST],
  ["cost", 'limiter.limit("api", request)', RESPONSE_COST],
  ["cost", 'limiter.limitAll({ api: "ann" })', RESPONSE_COST],
  ["cost", 'createBetterAuthStorage(limiter, "api")', HEADER_COST],
  ["count", 'limiter.limit("api", user.id, options)', COUNT],
  ["count", 'createRateLimitBinding(limiter, "api")', COUNT],
  ["count", "limiter.attempt({ api: request }, work, { failed })", { count: { status: [403] } }],
  ["limits", 'limiter.attempt({ api: "ann" }, work, { failed })', PLANS],
  ["key", 'limiter.limit("api", "all")', TOTAL],
  ["action", 'limiter.reserve("api", user.id)', STATUS],
])("warns that %s does not apply to %s", (field, code, fields) => {
  const report = getReport(fields, code);
  expect(listWarnings(report)).toMatchObject([
    { rule: "api", file: "src/index.ts", line: 4, text: expect.stringMatching(`^${field} does not apply`) },
  ]);
  expect(listNotes(report)).toEqual([]);
});

it.each<[string, object]>([
  ['limiter.limit("api", request)', PLANS],
  ['limiter.limit("api", user.id)', { ...PLANS, ...HEADER_COST, ...TOTAL }],
  ['limiter.limit("api", "ann", { request })', { ...PLANS, ...HEADER_COST }],
  ['limiter.limit("api", "ann", { plan: user.plan })', PLANS],
  ['limiter.limit("api", "ann", { limit: 5 })', PLANS],
  ['limiter.limit("api", "ann", options)', { ...PLANS, ...RESPONSE_COST }],
  ['limiter.limit("api", "ann", { ...options })', { ...PLANS, ...RESPONSE_COST }],
  ['limiter.limit("api", ...args)', { ...PLANS, ...RESPONSE_COST }],
  ['const own = {}; own.plan = "DE"; limiter.limit("api", "ann", own)', PLANS],
  ['limiter.limit("api", ["a", request])', PLANS],
  [`limiter.limit("api", \`country=\${user.country}\`)`, { ...PLANS, key: ["country"] }],
  ['limiter.limit("api", "all=1")', TOTAL],
  ['limiter.limit("api", "ann", { cost: 0 })', COUNT],
  ['limiter.limit(user.rule, "ann")', COUNT],
  ['limiter.limitAll({ api: "ann" }, { request })', PLANS],
  ['limiter.limitAll({ api: { key: "ann", cost: 2 } })', RESPONSE_COST],
  ["limiter.limitAll({ api: options })", { ...PLANS, ...RESPONSE_COST }],
  ["limiter.limitAll({ api: undefined })", COUNT],
  ['limiter.attempt({ api: "ann" }, work, { failed, request })', { ...PLANS, ...COUNT }],
  ["limiter.attempt({ api: request }, work, { failed })", { count: "successes" }],
  ['limiter.peek("api", "all")', { ...COUNT, ...TOTAL, ...STATUS }],
  ['limiter.reserve("api", "ann")', { ...COUNT, ...RESPONSE_COST }],
  ['limiter.setCount("api", "ann", 0)', COUNT],
  ['createRateLimitBinding(limiter, "api")', { ...PLANS, ...RESPONSE_COST }],
  ['createBetterAuthStorage(limiter, "api", { request })', { ...PLANS, ...HEADER_COST }],
])("reports nothing about %s under %j", (code, fields) => {
  const report = getReport(fields, code);
  expect([...listWarnings(report), ...listNotes(report)]).toEqual([]);
});

it("prints a note instead if a middleware applies the field", () => {
  const report = getReport(COUNT, 'handler = limiter.protect(app, "api"); limiter.limit("api", user.id)');
  expect(listWarnings(report)).toEqual([]);
  expect(listNotes(report)).toEqual([
    expect.stringMatching(/^src\/index.ts:4: rule "api": count does not apply/),
  ]);
});

it("warns about a call that misses the counter of a middleware's total", () => {
  const report = getReport(TOTAL, 'handler = limiter.protect(app, "api"); limiter.limit("api", "all")');
  expect(listWarnings(report)).toHaveLength(1);
});
