/** Rules keep the ids that they have in version 0.12.0. Owners are named after these ids, so a changed id resets every counter. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { epochMs } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { PREVIOUS, readRuleId } from "../../../../previous-release.ts";
import { type Code, current, previous } from "../../../support/released-code.ts";

const LOGIN = { limit: 20, window: "1m" };

/**
 * Returns a rule's ids, or `undefined` if it is invalid. The first ones depend on its name and its shape. With a malformed
 * entry in RULE_IDS, or beside another rule of the same name, they depend on almost all fields.
 */
function getIds(
  { parseRuleTable, parseRuleIds }: Code,
  login: Record<string, unknown>,
): readonly string[] | undefined {
  const shared = parseRuleIds({}, epochMs(0)).ids;
  const results = [
    parseRuleTable({ login }, shared),
    parseRuleTable({ login: { ...login, limit: 4_999 } }, shared),
    parseRuleTable({ login }, parseRuleIds({ login: "malformed" }, epochMs(0)).ids),
  ];
  return results[0]?.ok ? results.flatMap(({ rules }) => rules.map(readRuleId)) : undefined;
}

/** The fields that affect counting. Some combinations of their values are invalid. */
const FIELDS = {
  limit: [1, 3, 20, 200, 5_000],
  threshold: [1, 2, 4, 20, "auto"],
  excess_max: [0.05, 0.5, 1],
  lease: ["auto", 0, 0.1, 0.5],
  grace: ["auto", 0, 1, 5],
  exact: [true, false],
  window: ["1h", "month", "week"],
  align: ["clock", "first-request"],
  key: [["ip", "path"], ["header:x-api-key"]],
  ipv4_prefix: [24, 32],
  ipv6_prefix: [56],
  match: [
    { path: "/a", methods: ["GET"] },
    { not: { path: "/a" }, hosts: ["a.example"] },
  ],
  algorithm: ["sliding-window", "fixed-window", "token-bucket"],
  burst: [1, 50, 200],
  cost: [1, 3, { by: "header:x-cost", max: 2 }],
  limits: [{ by: "country", DE: 2, FR: 500 }, { by: "method", DELETE: 1 }, { pro: 500 }],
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

test.skipIf(PREVIOUS === undefined)("random rules have the same ids as in version 0.12.0", async () => {
  let accepted = 0;
  await fc.assert(
    fc.property(anyRule, (rule) => {
      const before = getIds(previous, rule);
      accepted += Number(before !== undefined);
      expect(getIds(current, rule)).toEqual(before);
    }),
    { numRuns: cases(2_000) },
  );
  expect(accepted).toBeGreaterThan(cases(2_000) / 4);
});

test.skipIf(PREVIOUS === undefined).each([
  [{}, { ipv4_prefix: 32 }],
  [{ ipv6_prefix: 56, key: ["ip", "path"] }, {}],
  [{ limits: { by: "method", DELETE: 1 } }, {}],
  [
    { match: { not: { path: "/a" }, hosts: ["a.example"] } },
    { match: { not: [{ path: "/a" }], hosts: ["a.example"] } },
  ],
])("the rule %j keeps its ids, also with %j, but not with another ipv4_prefix", (fields, equivalent) => {
  const rule = { ...LOGIN, ...fields };
  const before = getIds(previous, rule);
  expect(before).toBeDefined();
  expect(getIds(current, { ...rule, ...equivalent })).toEqual(before);
  expect(getIds(current, { ...rule, ipv4_prefix: 24 })?.filter((id) => before?.includes(id))).toEqual([]);
});
