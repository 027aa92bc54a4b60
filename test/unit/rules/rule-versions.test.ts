/**
 * Rules that the release before reads are read now, with the same versions: owners are named by those, so a deploy under
 * which they changed would begin every count anew.
 */
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { parseRules } from "../../../shared/rules/rule.ts";
import { cases } from "../../length.ts";
import { released } from "../protocol/released.ts";

const LOGIN = { name: "login", limit: 20, window: "1m" };

const versionsOf = (read: typeof parseRules, rules: readonly object[]) => {
  const parsed = read(rules);
  return parsed.ok ? parsed.rules.map(({ version }) => version) : undefined;
};

/** Fields that say how a rule counts, with values of which some do not go together. */
const FIELDS = {
  limit: [1, 3, 20, 200, 5_000],
  threshold: [1, 2, 4, 20, "auto"],
  excess_max: [0.05, 0.5, 1],
  lease: ["auto", 0, 0.1, 0.5],
  grace: ["auto", 0, 1, 5],
  strict: [true, false, 1, 2, 8, 512],
  algorithm: ["sliding-window", "fixed-window", "token-bucket"],
  burst: [1, 50, 200],
  cost: [1, 3, { by: "header:x-cost", max: 2 }],
  limits: [{ by: "country", DE: 2, FR: 500 }],
  candidate: [{ limit: 10, window: "10s" }],
  block_for: ["10m"],
  owners: [16],
  spread: ["auto", "off"],
  mode: ["shadow"],
};

/** With up to five fields: with more hardly any rule is good. */
const anyRule = fc
  .uniqueArray(
    fc.oneof(
      ...Object.entries(FIELDS).map(([name, values]) =>
        fc.constantFrom(...values.map((value) => [name, value] as const)),
      ),
    ),
    { selector: ([name]) => name, maxLength: 5 },
  )
  .map((fields) => ({ ...LOGIN, ...Object.fromEntries(fields) }));

test.skipIf(released === undefined)("random rules", () => {
  let accepted = 0;
  fc.assert(
    fc.property(anyRule, (rule) => {
      const before = versionsOf(released?.parseRules ?? parseRules, [rule]);
      if (before === undefined) return;
      accepted += 1;
      expect(versionsOf(parseRules, [rule])).toEqual(before);
    }),
    { numRuns: cases(5_000) },
  );
  expect(accepted).toBeGreaterThan(cases(5_000) / 4);
});

test
  .skipIf(released === undefined)
  .each([
    { strict: true, limit: 200 },
    { strict: 2, threshold: 9 },
    { strict: 3, grace: "auto" },
    { strict: 8, threshold: 1 },
    { strict: 2, lease: 0, limits: { by: "country", DE: 2 } },
    {},
    { lease: 0, grace: 0 },
  ])("%j", (fields) => {
  const before = versionsOf(released?.parseRules ?? parseRules, [{ ...LOGIN, ...fields }]);
  expect(before).toBeDefined();
  expect(versionsOf(parseRules, [{ ...LOGIN, ...fields }])).toEqual(before);
});

describe("rules that are equal but for the name", () => {
  const of = (...names: string[]) =>
    versionsOf(
      parseRules,
      names.map((name) => ({ ...LOGIN, name })),
    ) ?? [];

  test("count apart, and the first has the version that it has alone", () => {
    const [login, search, third] = of("login", "search", "third");
    expect(new Set([login, search, third]).size).toBe(3);
    expect(of("login")).toEqual([login]);
    expect(of("login", "third", "search")).toEqual([login, third, search]);
  });

  test("are one rule by another name, where only one is there", () => {
    expect(of("renamed")).toEqual(of("login"));
  });

  test("have plans and candidates that count apart, too", () => {
    const more = { limits: { by: "country", DE: 2 }, candidate: { limit: 10, window: "10s" } };
    const versions = versionsOf(parseRules, [
      { ...LOGIN, ...more },
      { ...LOGIN, ...more, name: "search" },
      { ...LOGIN, candidate: more.candidate, name: "third", limit: 21 },
    ]);
    expect(versions).toHaveLength(8);
    expect(new Set(versions).size).toBe(8);
  });
});
