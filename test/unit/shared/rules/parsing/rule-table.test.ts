import { describe, expect, it } from "vitest";
import { getLocalAllowance } from "../../../../../shared/rules/bounds/bound.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { parseRuleTable } from "../../../../../shared/rules/rule.ts";

function parse(definition: object): readonly [Rule, ...Rule[]] {
  const parsed = parseRuleTable({ api: definition });
  expect(parsed).toMatchObject({ ok: true });
  return parsed.rules as [Rule, ...Rule[]];
}

describe("the defaults of rules in code", () => {
  it.each([
    { limit: 10, window: "1m" },
    { limit: 5, window: "1m", threshold: undefined },
    { limit: 100, limits: { free: 3 }, window: "1m" },
    { limit: 0, limits: { pro: 5 }, window: "1m" },
    { limit: 100, limits: { like: { "trial-*": 3 } }, window: "1m" },
    { limit: 100, burst: 5, window: "1m", algorithm: "token-bucket" },
    { limit: 2, algorithm: "concurrent", hold_max: "1m" },
  ])("%j is exact", (definition) => {
    for (const rule of parse(definition)) {
      expect(getLocalAllowance(rule)).toBe(0);
    }
  });

  it.each([
    { limit: 11, window: "1m" },
    { limit: 100, limits: { banned: 0 }, window: "1m" },
    { limit: 5, window: "1m", threshold: 3 },
    { limit: 5, window: "1m", grace: 1 },
  ])("%j keeps a local allowance", (definition) => {
    expect(getLocalAllowance(parse(definition)[0])).toBeGreaterThan(0);
  });

  it("covers HEAD with GET, also in exceptions", () => {
    const match = { methods: ["GET", "POST"], not: { path: "/health", methods: ["GET"] } };
    expect(parse({ limit: 20, window: "1m", match })[0].match).toMatchObject({
      methods: ["GET", "POST", "HEAD"],
      not: { methods: ["GET", "HEAD"] },
    });
    expect(parse({ limit: 20, window: "1m", match: { methods: ["POST"] } })[0].match.methods).toEqual([
      "POST",
    ]);
  });

  it("matches no request without `match`", () => {
    expect(parse({ limit: 20, window: "1m" })[0].match.paths).toEqual([]);
  });

  it("keeps the counter's id across edits and plans", () => {
    const before = parse({ limit: 5, window: "1m" });
    const after = parse({ limit: 500, limits: { pro: 1_000 }, window: "1m", match: { path: "/v2/*" } });
    expect(after.map(({ ruleId }) => ruleId)).toEqual([before[0].ruleId, before[0].ruleId]);
    expect(after[1]?.plan).toMatchObject({ by: "code", name: "pro" });
  });

  it("leaves invalid definitions to the parser", () => {
    const parsed = parseRuleTable({ a: 5, b: { limit: 5 }, c: { limit: 5, window: "1m", match: 1 } });
    expect(parsed).toMatchObject({ ok: false, rules: [] });
  });
});
