/** A list and the field `strict` are reported with the step that replaces them. */
import { expect, test } from "vitest";
import { findRemovedForms } from "../../../../../shared/rules/parsing/removed-forms.ts";
import { parseLimiterRules } from "../../../../../shared/rules/parsing/rule-sources.ts";
import { extractRules } from "../../../../../shared/rules/parsing/rules-text.ts";
import { formatProblem, type ParsedRules } from "../../../../../shared/rules/rule.ts";
import { LOGIN, parseLogin, parseTestRule } from "../rule-fixtures.ts";

const LIST = [{ name: "site", limit: 2, window: "1h" }];

const listMessages = (parsed: ParsedRules) => (parsed.ok ? [] : parsed.problems.map(formatProblem));
const findMessages = (variable: unknown) => findRemovedForms(extractRules(variable)).map(formatProblem);

test.each([[LIST], [JSON.stringify(LIST)], [{ rules: LIST }], [JSON.stringify({ RULES: LIST })]])(
  "the list %j is refused with the command that converts it, with and without rules in code",
  (variable) => {
    const messages = findMessages(variable);
    expect(messages).toEqual([
      expect.stringMatching(/got a list\. Run "onecount convert" of version 0\.10\.0/),
    ]);
    expect(listMessages(parseLimiterRules({}, variable))).toEqual(messages);
    expect(listMessages(parseLimiterRules({ login: LOGIN }, variable))).toEqual(messages);
  },
);

test.each([
  [true, "exact = true"],
  [8, "exact = true"],
  [false, "exact = false"],
])("strict = %j is refused with the advice %s, also if it changes a rule in code", (strict, advice) => {
  const messages = findMessages({ login: { strict } });
  expect(messages).toEqual([
    expect.stringContaining(`strict: expected no value, got ${strict}. Replace it with ${advice}`),
  ]);
  expect(listMessages(parseLogin({ strict }))).toEqual(messages);
  expect(listMessages(parseLimiterRules({ login: LOGIN }, { login: { strict } }))).toEqual(messages);
});

test("a rule has the same id whether or not it is exact, so replacing strict resets no counter", () => {
  expect(parseTestRule({ exact: true }).version).toBe(parseTestRule().version);
});

test.each([
  [undefined],
  [[]],
  [{}],
  ["{"],
  [{ strict: LOGIN }],
  [{ login: { ...LOGIN, limits: { strict: 5 }, match: { query: { strict: "1" } } } }],
  [{ login: { ...LOGIN, limit: -1 } }],
])("RULES = %j does not stop the Worker", (variable) => {
  expect(findMessages(variable)).toEqual([]);
});
