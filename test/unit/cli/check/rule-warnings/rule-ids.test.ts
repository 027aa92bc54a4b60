/** `onecount check` validates the variable RULE_IDS, and explains its entries. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { CheckReport } from "../../../../../cli/check/check.ts";
import { hashShape } from "../../../../../shared/rules/ids/rule-ids.ts";
import { parseRules, type Rule } from "../../../../../shared/rules/rule.ts";
import { enterProject, type Files } from "../../../temp-project.ts";
import { shop } from "../host-worker.ts";
import { check } from "../run-check.ts";

beforeEach(() => {
  enterProject();
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2026, 11, 20) });
});
afterEach(() => vi.useRealTimers());

const HEAD = 'import { createLimiter } from "onecount";\nexport { KeyOwner } from "onecount";\n';
const API = { match: { path: "/**" }, limit: 100, window: "month" };
const PLANS = { ...API, limits: { pro: 500 } };

const createProject = (vars: object, code = "export default createLimiter().protect(app);"): Files => ({
  "wrangler.json": { ...shop, vars },
  "src/index.ts": HEAD + code,
});
const getReport = (files: Files = {}): CheckReport => JSON.parse(check(files, "--json").stdout);

const buildId = (rule: object): string =>
  `0123456789abcdef.${hashShape(parseRules({ rule }).rules[0] as Rule)}`;
const buildEntry = (rule: object): object => ({ id: buildId(rule), plans: { pro: "fedcba9876543210" } });

it.each([
  [true, "got true"],
  [{ api: "x" }, 'for the rule "api"'],
  [Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`rule-${at}`, buildId(API)])), "5120 bytes"],
])("rejects an invalid RULE_IDS (%#)", (RULE_IDS, why) => {
  expect(check(createProject({ RULES: { api: API }, RULE_IDS }))).toMatchObject({
    status: 1,
    stderr: expect.stringContaining(why),
  });
});

it("rejects two files that have different rules with the same name", () => {
  const code =
    'import a from "./a.json"; import b from "./b.json"; createLimiter({ rules: a }); createLimiter({ rules: b });';
  const files = { "src/a.json": { api: API }, "src/b.json": { api: { ...API, limit: 5 } } };
  expect(getReport({ ...createProject({}, code), ...files }).problems).toMatchObject([
    { file: "src/b.json", field: "name" },
  ]);
});

it("prints the entry that keeps the counters of a renamed rule", () => {
  const RULE_IDS = { api: buildEntry(PLANS) };
  const before = getReport(createProject({ RULES: { api: PLANS }, RULE_IDS })).rules.map(
    ({ ruleId }) => ruleId,
  );

  const RULES = { v1: { ...PLANS, limit: 5_000 } };
  const { warnings } = getReport(createProject({ RULES, RULE_IDS }));
  expect(warnings).toMatchObject([{ kind: "unused-id" }]);

  const pasted = `{ ${/counters: (.*)\. If/.exec(warnings[0]?.text ?? "")?.[1]} }`;
  const after = getReport(createProject({ RULES, RULE_IDS: pasted }));
  expect([after.warnings, after.rules.map(({ ruleId }) => ruleId)]).toEqual([[], before]);
});

it.each<[string, string, Files, boolean]>([
  ["all rules in code are constants", "", {}, true],
  ["a limiter computes its rules", "createLimiter({ rules: load() });", {}, false],
  [
    "a framework may load another limiter",
    "",
    { "src/routes/a.ts": `${HEAD}createLimiter({ rules });` },
    false,
  ],
])("reports an entry without a rule only if no code can have that rule: %s", (_, more, files, isReported) => {
  const code = `export default createLimiter({ rules: ${JSON.stringify({ api: API })} }).protect(app); ${more}`;
  const { warnings } = getReport({ ...createProject({ RULE_IDS: { gone: buildId(API) } }, code), ...files });
  expect(warnings.some(({ kind }) => kind === "unused-id")).toBe(isReported);
});

it("advises keeping an entry whose rule counts differently now", () => {
  const vars = { RULES: { api: { ...API, owners: 64 } }, RULE_IDS: { api: buildId(API) } };
  const { warnings, notes } = getReport(createProject(vars));
  expect(warnings).toEqual([]);
  expect(notes).toContainEqual(expect.stringMatching(/counts differently.*keep the entry/));
});

it("says when plans merge, and what to do if that time has passed", () => {
  const RULE_IDS = { api: { ...buildEntry(PLANS), merge_at: "2027-01-01T00:00:00Z" } };
  expect(getReport(createProject({ RULES: { api: PLANS }, RULE_IDS })).notes).toContainEqual(
    expect.stringContaining("from 2027-01-01T00:00:00Z on"),
  );

  vi.setSystemTime(Date.UTC(2027, 0, 2));
  expect(getReport().notes).toContainEqual(
    expect.stringMatching(/has passed.*set merge_at to "2027-02-01T00:00:00Z"/),
  );
});

it("says what deleting the plans of an entry does", () => {
  const api = { ...PLANS, window: "1d" };
  expect(
    getReport(createProject({ RULES: { api }, RULE_IDS: { api: buildEntry(api) } })).notes,
  ).toContainEqual(expect.stringMatching(/Deleting "plans" .* resets the counters .* harmless if .* 1d/));
});
