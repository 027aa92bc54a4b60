/** The entry of RULE_IDS that keeps a deployed rule whose plans have their own counters. */
import { expect, it } from "vitest";
import { buildEntry, formatEntry } from "../../../../cli/ids/entry.ts";
import { type CounterIdentity, identifyCounters } from "../../../../shared/rules/ids/counter-identity.ts";
import { parseRules } from "../../../../shared/rules/rule.ts";
import { epochMs } from "../../../../shared/time.ts";

const NOW = epochMs(Date.UTC(2026, 11, 20));
const PLANS = { pro: "fedcba9876543210" };

it.each([
  ["merge when the next month starts", {}, "2027-01-01T00:00:00Z"],
  [
    "merge at midnight in the rule's time zone",
    { window: "day", time_zone: "Europe/Berlin" },
    "2026-12-20T23:00:00Z",
  ],
  ["stay separate in a sliding window", { window: "1d" }, undefined],
  ["stay separate if merging would lift bans", { block_for: "7d" }, undefined],
  ["stay separate if they are chosen by method", { limits: { by: "method", POST: 50 } }, undefined],
])("lets plans %s", (_, fields, mergeAt) => {
  const { rules } = parseRules({ api: { limit: 100, limits: { pro: 500 }, window: "month", ...fields } });
  const deployed = { ...(identifyCounters(rules)[0] as CounterIdentity), plans: PLANS };
  expect(formatEntry(buildEntry(deployed, NOW))).toEqual({
    id: expect.any(String),
    plans: PLANS,
    merge_at: mergeAt,
  });
});
