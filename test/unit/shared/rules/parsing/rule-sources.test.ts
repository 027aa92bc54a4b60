/** The rules of a limiter, from its code and from the variable RULES. */
import { describe, expect, it } from "vitest";
import { getLocalAllowance } from "../../../../../shared/rules/bounds/bound.ts";
import { parseLimiterRules } from "../../../../../shared/rules/parsing/rule-sources.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";

const api = { match: { path: "/api/*", methods: ["GET"] }, limit: 100, limits: { pro: 5 }, window: "1m" };

describe("a table in RULES", () => {
  it("gives the same rules as the same table in code", () => {
    const inCode = parseLimiterRules({ api }, undefined);
    expect(inCode).toMatchObject({ ok: true, rules: [{ limit: 100 }, { limit: 5 }] });
    expect(parseLimiterRules({}, { api })).toEqual(inCode);
  });

  it("replaces single fields of a rule in code, and keeps its id", () => {
    expect(parseLimiterRules({ api }, { api: { limit: 1_000 } })).toEqual(
      parseLimiterRules({ api: { ...api, limit: 1_000 } }, undefined),
    );
  });

  it("is reported if it would make a rule in code invalid, and that rule stays in force", () => {
    expect(parseLimiterRules({ api }, { api: { limit: -1 } })).toMatchObject({
      ok: false,
      problems: [{ rule: "api", field: "limit" }],
      rules: parseLimiterRules({ api }, undefined).rules,
    });
  });
});

describe("exact", () => {
  const parse = (fields: object) => parseLimiterRules({}, { api: { limit: 100, window: "1m", ...fields } });

  it.each([
    [{ exact: true }, false],
    [{ exact: true, threshold: 1 }, false],
    [{ exact: true, algorithm: "token-bucket" }, false],
    [{ exact: false, limit: 5 }, true],
    [{ exact: false, window: "month" }, true],
  ])("with %j, a client has a local allowance: %s", (fields, expected) => {
    const parsed = parse(fields);
    expect(parsed.ok).toBe(true);
    expect(getLocalAllowance(parsed.rules[0] as Rule) > 0).toBe(expected);
  });

  it.each([
    { exact: true, threshold: 4 },
    { exact: true, threshold: "auto" },
    { exact: true, grace: 2 },
    { exact: false, threshold: 1 },
    { exact: "yes" },
  ])("%j is reported", (fields) => {
    expect(parse(fields)).toMatchObject({ ok: false, problems: [{ rule: "api", field: "exact" }] });
  });
});
