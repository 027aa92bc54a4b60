/** What holds of rules of which some are wrong. */
import { describe, expect, test } from "vitest";
import { parseRules } from "../../../shared/rules/rule.ts";
import { RULES_MAX } from "../../../shared/rules/rule-schema.ts";
import { LOGIN } from "./rule-with.ts";

function held(rules: unknown): { names: readonly string[]; leftOut: readonly string[] } {
  const parsed = parseRules(rules);
  return { names: parsed.rules.map(({ name }) => name), leftOut: parsed.ok ? [] : parsed.skippedRules };
}

describe("a field that a rule can do without has its default", () => {
  test.each([
    { threshold: 21 },
    { treshold: 1, threshold: 0 },
    { strict: "yes" },
    { algorithm: "sliding", burst: 50 },
    { cost: { by: "ip", max: 5 } },
    { candidate: { limit: 0, window: "1m" } },
    { action: { kind: "deny", status: 200 } },
    { deny: ["192.0.2.0/33"] },
    { grace: 100, lease: 2, owners: 3, deadline: "1y" },
  ])("%j", (fields) => {
    const parsed = parseRules([{ ...LOGIN, ...fields }]);
    expect(parsed.ok).toBe(false);
    const isUnknown = "treshold" in fields;
    expect(parsed.rules).toEqual(isUnknown ? [] : parseRules([LOGIN]).rules);
  });

  test("and what is right beside it holds", () => {
    const right = { ...LOGIN, deny: ["192.0.2.1", "192.0.2.2"], action: { kind: "tag", header: "x-a" } };
    const deny = ["192.0.2.1", "192.0.2.300", "192.0.2.2"];
    const { rules } = parseRules([{ ...right, deny, action: { ...right.action, colour: "red" } }]);
    expect(rules).toEqual(parseRules([right]).rules);
  });
});

describe("a rule is left out, and the others hold, where nobody knows", () => {
  test.each([
    ["how much a client may do", { limit: -1 }],
    ["in what time", { window: "1y" }],
    ["which requests it is for", { match: { path: "login" } }],
    ["whom it counts", { key: ["user"] }],
    ["what plans there are", { limits: { by: "country", DE: -1 } }],
    ["whether it denies", { mode: "Shadow" }],
    ["whether it denies", { action: { kind: "TAG" } }],
    ["what a field means", { path: "/login" }],
  ])("%s: %j", (_what, fields) => {
    const rules = [
      { ...LOGIN, ...fields },
      { ...LOGIN, name: "other" },
    ];
    expect(held(rules)).toEqual({ names: ["other"], leftOut: ["login"] });
  });

  test("what it is at all", () => {
    expect(held([5, LOGIN])).toEqual({ names: ["login"], leftOut: ["#1"] });
    expect(held("rules")).toEqual({ names: [], leftOut: ["RULES"] });
    expect(held([])).toEqual({ names: [], leftOut: ["RULES"] });
  });
});

test("a rule without a name of its own is called by its number", () => {
  const { name: _, ...nameless } = LOGIN;
  const rules = [
    LOGIN,
    { ...LOGIN, limit: 5 },
    { ...nameless, limit: 6 },
    { ...LOGIN, name: "a b", limit: 7 },
  ];
  expect(held(rules)).toEqual({ names: ["login", "#2", "#3", "#4"], leftOut: [] });
});

test("of too many rules the first hold", () => {
  const many = Array.from({ length: 100_000 }, (_, at) => ({ ...LOGIN, name: `r${at}` }));
  const { names, leftOut } = held(many);
  expect(names).toHaveLength(RULES_MAX);
  expect(leftOut).toEqual([`#${RULES_MAX + 1} and all after it`]);
  const plans = Object.fromEntries(Array.from({ length: 16 }, (_, at) => [`p${at}`, at + 1]));
  const planned = many.slice(0, 20).map((rule) => ({ ...rule, limits: { by: "header:x-plan", ...plans } }));
  expect(held(planned).leftOut).toEqual(["r15", "r16", "r17", "r18", "r19"]);
});
