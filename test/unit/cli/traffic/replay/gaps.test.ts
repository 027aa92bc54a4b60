import { describe, expect, it } from "vitest";
import { adaptRuleToLog } from "../../../../../cli/traffic/replay/gaps.ts";
import type { AvailableFields } from "../../../../../cli/traffic/replay/log-profile.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { parseTestRules } from "../../../shared/rules/rule-fixtures.ts";

const NOTHING: AvailableFields = { host: false, status: false, country: false, hasHeader: () => false };
const ALL: AvailableFields = { host: true, status: true, country: true, hasHeader: () => true };

const parseRule = (table: object): readonly Rule[] =>
  parseTestRules({ name: "r", match: { path: "/**" }, limit: 5, ...table });

describe("a rule that needs a field that the log lacks", () => {
  it.each([
    [{ match: { hosts: ["a.example"] } }, "hosts", "that condition was ignored"],
    [{ match: { headers: { "x-a": "*" } } }, "the header x-a", "that condition was ignored"],
    [{ match: { country: ["DE"] } }, "countries", "that condition was ignored"],
    [
      { match: { not: { headers: { "x-a": "1" } } } },
      "the header x-a",
      "the exception in match.not was ignored",
    ],
    [{ key: ["ip", "cookie:id"] }, "the cookie id", "clients were counted by IP address"],
    [{ key: ["country"] }, "countries", "clients were counted by IP address"],
    [{ allow: ["header:x-a=1", "192.0.2.1"] }, "the header x-a", "those allow and deny entries were ignored"],
    [{ cost: { by: "header:x-cost", max: 5 } }, "the header x-cost", "each request was charged 1"],
    [{ count: { status: 401 } }, "status codes", "every request was counted"],
  ])("%j errs toward counting more requests, and the gap is reported", (table, lacks, instead) => {
    const [rule] = parseRule(table);
    const { rule: adapted, gaps } = adaptRuleToLog(rule as Rule, NOTHING);
    expect(gaps).toEqual([{ rule: "r", lacks, instead }]);
    expect(adapted?.limit).toBe(5);
    // If the log has the field, the rule is unchanged.
    expect(adaptRuleToLog(rule as Rule, ALL)).toEqual({ rule, gaps: [] });
  });

  it("keeps the exceptions that the log can check", () => {
    const [rule] = parseRule({ match: { not: [{ headers: { "x-a": "1" } }, { path: "/a" }] } });
    expect(adaptRuleToLog(rule as Rule, NOTHING)).toMatchObject({
      rule: { match: { not: [{ paths: ["/a"] }] } },
      gaps: [{ lacks: "the header x-a" }],
    });
  });

  it("keeps the conditions that the log can check", () => {
    const [rule] = parseRule({
      match: { path: "/a", methods: ["GET"], hosts: ["a.example"], headers: { "x-a": "1", "x-b": "2" } },
    });
    const fields = { ...NOTHING, hasHeader: (name: string) => name === "x-b" };
    expect(adaptRuleToLog(rule as Rule, fields).rule?.match).toEqual({
      paths: ["/a"],
      methods: ["GET", "HEAD"],
      headers: { "x-b": ["2"] },
    });
  });

  it("is not replayed if it is a concurrency limit", () => {
    const [rule] = parseRule({ algorithm: "concurrent", hold_max: "1m", window: undefined });
    expect(adaptRuleToLog(rule as Rule, ALL)).toEqual({
      rule: undefined,
      gaps: [
        {
          rule: "r",
          lacks: "request durations",
          instead: "this concurrency limit was not replayed",
        },
      ],
    });
  });

  it("uses its default limit for all clients if the plan is unknown", () => {
    const rules = parseRule({ limits: { by: "header:x-plan", pro: 50 } });
    const results = rules.map((rule) => adaptRuleToLog(rule, NOTHING));
    expect(results.flatMap(({ rule }) => rule?.limit ?? [])).toEqual([5]);
    expect(results.flatMap(({ gaps }) => gaps)).toEqual([
      { rule: "r", lacks: "the header x-plan", instead: "every client got the default limit" },
    ]);
  });
});
