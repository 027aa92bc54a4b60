/** Checks the site-wide allow list: the variable ONECOUNT_ALLOW, and the option `allow` of `createLimiter`. */
import { quote } from "../../../shared/quote.ts";
import { getIpRanges } from "../../../shared/rules/lists/ip-ranges.ts";
import { parseSiteAllowList } from "../../../shared/rules/lists/site-allow-list.ts";
import { getConfiguredName, type Rule } from "../../../shared/rules/rule.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { SharedCode } from "../../project/warning-codes.ts";
import type { SourceLimiter } from "../../source/types.ts";
import { ALLOW_OPTION } from "../context/allow-option.ts";
import type { Check } from "../context/check-types.ts";
import { listRules, selectRuleSets } from "../context/context.ts";
import type { Warning } from "../context/findings.ts";
import { VARS } from "../context/variables.ts";

const NAME = "ONECOUNT_ALLOW";

/** Returns the valid entries of the variable, and of every limiter's constant option. */
export const readSiteAllowList = (
  vars: Scope["vars"],
  limiters: readonly SourceLimiter[] = [],
): readonly string[] =>
  [vars[NAME], ...limiters.map(({ allow }) => allow?.value)].flatMap(
    (value) => parseSiteAllowList(value).entries,
  );

/** Finds the entries that are valid, but probably a mistake. */
function findMistakes(value: unknown, rules: readonly Rule[]): readonly { kind: SharedCode; text: string }[] {
  const { entries } = parseSiteAllowList(value);
  const tooWide = entries
    .filter((entry) => entry.endsWith("/0"))
    .map(
      (entry) =>
        `${quote(entry)} exempts every IP address of that version from all rules. Use a narrower range`,
    );

  const ranges = getIpRanges(entries);
  const overruled = rules.flatMap((rule) =>
    rule.deny
      .filter((entry) => ranges.findOverlap(entry) === "whole")
      .map(
        (entry) =>
          `takes precedence over ${quote(entry)} in deny of the rule ${quote(getConfiguredName(rule))}. Remove it from one of the lists`,
      ),
  );

  return [
    ...tooWide.map((text) => ({ kind: "never-matches" as const, text })),
    ...Array.from(new Set(overruled), (text) => ({ kind: "deny-allowed" as const, text })),
  ];
}

/** The paths of the warnings are relative to the top level of the configuration. */
const findAllowVariableWarnings = ({ vars, at }: Scope, rules: readonly Rule[]): readonly Warning[] =>
  findMistakes(vars[NAME], rules).map((mistake) => ({
    ...mistake,
    rule: VARS,
    field: NAME,
    at: [...at, VARS, NAME],
  }));

export const allowVariableCheck: Check = {
  codes: {},
  run: ({ checked, ruleSets }) => ({
    warnings: checked.flatMap((scope) =>
      findAllowVariableWarnings(scope, listRules(selectRuleSets(ruleSets, scope))),
    ),
  }),
};

export const allowOptionCheck: Check = {
  codes: {},
  run: ({ code, ruleSets }) => ({
    warnings: (code.sourceRules?.limiters ?? [])
      .flatMap(({ allow }) => allow ?? [])
      .flatMap(({ value, location }) =>
        findMistakes(value, listRules(ruleSets)).map((mistake) => ({
          ...mistake,
          ...ALLOW_OPTION,
          ...location,
        })),
      ),
  }),
};
