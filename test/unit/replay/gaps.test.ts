import { describe, expect, it } from "vitest";
import { adaptRuleToLog } from "../../../cli/replay/gaps.ts";
import type { AvailableFields } from "../../../cli/replay/log-profile.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { rulesOf as read } from "../rules/rule-with.ts";

const NOTHING: AvailableFields = { host: false, status: false, country: false, hasHeader: () => false };
const ALL: AvailableFields = { host: true, status: true, country: true, hasHeader: () => true };

const rulesOf = (table: object): readonly Rule[] => read({ name: "r", limit: 5, ...table });

describe("a rule that asks for what the log does not have", () => {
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
  ])("%j is counted for more requests rather than fewer, and it is said", (table, lacks, instead) => {
    const [rule] = rulesOf(table);
    const { rule: counted, gaps } = adaptRuleToLog(rule as Rule, NOTHING);
    expect(gaps).toEqual([{ rule: "r", lacks, instead }]);
    expect(counted?.limit).toBe(5);
    // Where the log has it, the rule is what it was.
    expect(adaptRuleToLog(rule as Rule, ALL)).toEqual({ rule, gaps: [] });
  });

  it("keeps what can be looked at", () => {
    const [rule] = rulesOf({
      match: { path: "/a", methods: ["GET"], hosts: ["a.example"], headers: { "x-a": "1", "x-b": "2" } },
    });
    const fields = { ...NOTHING, hasHeader: (name: string) => name === "x-b" };
    expect(adaptRuleToLog(rule as Rule, fields).rule?.match).toEqual({
      paths: ["/a"],
      methods: ["GET"],
      headers: { "x-b": ["2"] },
    });
  });

  it("is left out where a log can say nothing of it", () => {
    const [rule] = rulesOf({ algorithm: "concurrent", hold_max: "1m", window: undefined });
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

  it("has one limit for all if nobody's plan is known", () => {
    const rules = rulesOf({ limits: { by: "header:x-plan", pro: 50 } });
    const fitted = rules.map((one) => adaptRuleToLog(one, NOTHING));
    expect(fitted.flatMap(({ rule }) => rule?.limit ?? [])).toEqual([5]);
    expect(fitted.flatMap(({ gaps }) => gaps)).toEqual([
      { rule: "r", lacks: "the header x-plan", instead: "every client got the default limit" },
    ]);
  });
});
