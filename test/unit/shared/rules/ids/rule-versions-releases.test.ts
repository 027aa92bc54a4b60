/**
 * Rules must keep the versions that they had in the previous release. Owners are named after these versions, so a
 * deployment that changed them would reset every counter.
 */
import fc from "fast-check";
import { expect, test } from "vitest";
import { parseRules } from "../../../../../shared/rules/rule.ts";
import { cases } from "../../../../length.ts";
import { released } from "../../../support/released-code.ts";

const LOGIN = { name: "login", limit: 20, window: "1m" };

const getVersions = (parse: typeof parseRules, rules: readonly object[]) => {
  const parsed = parse(rules);
  return parsed.ok ? parsed.rules.map(({ version }) => version) : undefined;
};

/** The fields that affect counting. Some combinations of their values are invalid. */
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

/** A rule has up to five of these fields, because few rules with more are valid. */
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

test.skipIf(released === undefined)("random rules have the same versions as in the previous release", () => {
  let accepted = 0;
  fc.assert(
    fc.property(anyRule, (rule) => {
      const before = getVersions(released?.parseRules ?? parseRules, [rule]);
      if (before === undefined) {
        return;
      }
      accepted += 1;
      expect(getVersions(parseRules, [rule])).toEqual(before);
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
  ])("the rule %j has the same version as in the previous release", (fields) => {
  const before = getVersions(released?.parseRules ?? parseRules, [{ ...LOGIN, ...fields }]);
  expect(before).toBeDefined();
  expect(getVersions(parseRules, [{ ...LOGIN, ...fields }])).toEqual(before);
});
