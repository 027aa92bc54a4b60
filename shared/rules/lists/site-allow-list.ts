/**
 * The site-wide allow list: the variable ONECOUNT_ALLOW, and the option `allow`. The Worker adds it to each rule after
 * the rule's id is computed, so that editing the list resets no counter.
 */
import { quote } from "../../quote.ts";
import { ACCESS_LIST_MAX } from "../parsing/rule-schema.ts";
import type { Rule } from "../rule.ts";
import { describeType } from "../variables/variable-kinds.ts";
import type { VariableProblem } from "../variables/variables.ts";
import { parseIpRange } from "./ip-ranges.ts";

export interface SiteAllowList {
  readonly entries: readonly string[];
  readonly problems: readonly VariableProblem[];
}

const EXPECTED = `up to ${ACCESS_LIST_MAX} IP addresses or networks such as "192.0.2.0/24", as a list or separated by commas`;

const isValidEntry = (item: unknown): item is string =>
  typeof item === "string" && parseIpRange(item) !== undefined;

/** An invalid entry exempts no client, and the others still apply. */
export function parseSiteAllowList(value: unknown, name = "ONECOUNT_ALLOW"): SiteAllowList {
  const items: readonly unknown[] =
    typeof value === "string" ? (value.match(/[^\s,]+/g) ?? []) : [value ?? []].flat();
  const read = items.slice(0, ACCESS_LIST_MAX);

  const invalid = read
    .filter((item) => !isValidEntry(item))
    .map((item) => (typeof item === "string" ? quote(item) : describeType(item)));
  if (items.length > read.length) {
    invalid.push(`${items.length} entries`);
  }

  return {
    entries: read.filter(isValidEntry),
    problems: invalid.map((found) => ({ name, found, allowed: EXPECTED })),
  };
}

export const addSiteAllowList = (rules: readonly Rule[], siteAllow: readonly string[]): readonly Rule[] =>
  siteAllow.length === 0 ? rules : rules.map((rule) => ({ ...rule, siteAllow }));
