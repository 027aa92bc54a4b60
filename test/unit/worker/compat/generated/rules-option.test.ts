/** The type of the `rules` option has every field, and rejects the mistakes that a compiler can detect. */
import { expect, test } from "vitest";
import type { ruleSchema } from "../../../../../shared/rules/parsing/rule-fields.ts";
import { parseRules } from "../../../../../shared/rules/rule.ts";
import type { RuleOption, RulesOption } from "../../../../../worker/compat/generated/rules-option.ts";

const LOGIN = { name: "login", limit: 20, window: "1m" };

test("RuleOption has the same fields as the rule schema", () => {
  const fields: Record<keyof typeof ruleSchema.entries, true> = {} as Record<keyof RuleOption, true>;
  const same: Record<keyof RuleOption, true> = fields;
  expect(same).toEqual({});
});

test("RulesOption still accepts imported JSON files, JSON text and untyped objects", () => {
  const untyped: readonly Record<string, unknown>[] = [LOGIN];
  // As in an imported JSON file, each string has the type `string`.
  const files = [{ rules: [] }, { rules: [{ ...LOGIN, algorithm: "fixed-window" }] }];
  const accepted: readonly RulesOption[] = [
    ...files,
    JSON.stringify([LOGIN]),
    untyped,
    { rules: [LOGIN] },
    [LOGIN],
    [{ ...LOGIN, match: { headers: { "user-agent": { like: ["*bot*"] }, accept: "*/*" } } }],
    [{ ...LOGIN, limits: { by: "header:x-tenant", vip: 100, like: { "acme-*": 50 } } }],
  ];
  expect(accepted).toHaveLength(8);
});

test("options in the style of other limiters are rejected at compile time and at run time", () => {
  const invalid: readonly RulesOption[] = [
    // @ts-expect-error a limit cannot be a function
    [{ ...LOGIN, limit: () => 2 }],
    // @ts-expect-error a window needs a unit
    [{ ...LOGIN, window: 60_000 }],
    // @ts-expect-error there is no such field
    [{ ...LOGIN, max: 20 }],
    // @ts-expect-error methods are a list
    [{ ...LOGIN, match: { methods: "GET" } }],
    // @ts-expect-error a pattern is a string
    [{ ...LOGIN, match: { headers: { "user-agent": { like: /bot/ } } } }],
  ];
  expect(invalid.map((rules) => parseRules(rules).ok)).toEqual([false, false, false, false, false]);
});
