/** An unknown name in `count` is reported, and the rule keeps working as it did while the name was ignored. */
import { expect, test } from "vitest";
import { formatProblem, parseRules } from "../../../shared/rules/rule.ts";
import { RuleIds } from "../../../shared/rules/rule-ids.ts";
import { LOGIN } from "./rule-with.ts";

const MISSPELLED = { ...LOGIN, count: { status: [401], header: { "x-login": "failed" } } };

test("it is reported like any other unknown field", () => {
  const parsed = parseRules([MISSPELLED]);
  const problems = parsed.ok ? [] : parsed.problems;
  expect(problems.map(formatProblem)).toEqual([
    'rule "login", count.header: found an unknown field; allowed is one of status, headers',
  ]);
  expect(problems[0]?.at).toEqual([0, "count", "header"]);
});

test.each([
  ["without", () => undefined],
  ["with", () => new RuleIds()],
])("the rule keeps its other conditions and its version, %s RULE_IDS", (_, createIds) => {
  const { rules } = parseRules([{ ...LOGIN, count: { status: [401] } }], undefined, createIds());
  expect(rules[0]?.count).toEqual({ status: [401] });
  // With a rule in `leftOut`, FAIL_CLOSED_ON_BAD_CONFIG would reject all requests.
  expect(parseRules([MISSPELLED], undefined, createIds())).toMatchObject({ ok: false, rules, leftOut: [] });
});

test.each([
  { header: { "x-login": "failed" } },
  { status: [401, 99], headers: { "x-login": "failed" } },
  { status: 99, headers: { "x-login": "failed" }, bogus: 1 },
])("an invalid count still falls back to its default as a whole: %j", (count) => {
  const parsed = parseRules([{ ...LOGIN, count }]);
  expect(parsed.ok).toBe(false);
  expect(parsed.rules).toEqual(parseRules([LOGIN]).rules);
});
