import { expect, test } from "vitest";
import { parseRules } from "../../../shared/rules/rule.ts";
import { RULE_SETS_MAX, RuleSet } from "../../../shared/rules/rule-set.ts";

const parsed = parseRules(
  Array.from({ length: 12 }, (_, index) => ({
    name: `r${index}`,
    limit: index + 1,
    window: "1m",
    mode: index % 3 === 2 ? "shadow" : "enforce",
  })),
);
const rules = parsed.ok ? parsed.rules : [];

test("a set is made once, however often it is asked for", () => {
  const none = RuleSet.empty(rules);
  expect(none.withRule(0).withRule(3)).toBe(none.withRule(0).withRule(3));
  expect(none.withRule(0).withRule(3).rules).toEqual([rules[0], rules[3]]);
});

test("shadow rules are in a set, but not among those that deny; with enforcement off none denies", () => {
  const names = (set: RuleSet) => set.enforced.map(({ name }) => name);
  expect(names(RuleSet.empty(rules).withRule(1).withRule(2).withRule(3))).toEqual(["r1", "r3"]);
  expect(names(RuleSet.empty(rules, false).withRule(1).withRule(3))).toEqual([]);
});

test("past the bound sets are the same as ever, and are not remembered", () => {
  const none = RuleSet.empty(rules);
  const setOf = (bits: number) =>
    rules.reduce((set, _, index) => ((bits >> index) & 1 ? set.withRule(index) : set), none);
  const all = Array.from({ length: 2 ** rules.length }, (_, bits) => setOf(bits));
  const remembered = all.filter((set, bits) => bits > 0 && setOf(bits) === set);
  expect(remembered.length).toBeLessThanOrEqual(RULE_SETS_MAX);
  expect(setOf(0xfff)).not.toBe(setOf(0xfff));
  expect(setOf(0xfff).indexes).toEqual(rules.map((_, index) => index));
});
