/** Checks the site-wide allow list: the variable ONECOUNT_ALLOW, and the option `allow` of `createLimiter`. */
import { quote } from "../../../shared/quote.ts";
import { getIpRanges } from "../../../shared/rules/lists/ip-ranges.ts";
import { parseSiteAllowList } from "../../../shared/rules/lists/site-allow-list.ts";
import type { RuleProblem } from "../../../shared/rules/parsing/rule-problem.ts";
import { getConfiguredName, type Rule } from "../../../shared/rules/rule.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { WarningCode } from "../../project/warning-codes.ts";
import type { CodeLocation, SourceLimiter } from "../../source/types.ts";
import type { Warning } from "../warnings.ts";
import { VARS } from "./variables.ts";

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
function findMistakes(
  value: unknown,
  rules: readonly Rule[],
): readonly { kind: WarningCode; text: string }[] {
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
export const findAllowVariableWarnings = ({ vars, at }: Scope, rules: readonly Rule[]): readonly Warning[] =>
  findMistakes(vars[NAME], rules).map((mistake) => ({
    ...mistake,
    rule: VARS,
    field: NAME,
    at: [...at, VARS, NAME],
  }));

type InCode<Finding> = Omit<Finding, "at"> & CodeLocation;

export function checkAllowOptions(
  limiters: readonly SourceLimiter[],
  rules: readonly Rule[],
): { readonly problems: readonly InCode<RuleProblem>[]; readonly warnings: readonly InCode<Warning>[] } {
  const options = limiters.flatMap(({ allow }) => allow ?? []);
  // Like a variable, the option belongs to no rule.
  const subject = { rule: VARS, field: "allow" };

  return {
    problems: options.flatMap(({ value, location }) =>
      parseSiteAllowList(value).problems.map(({ found, allowed }) => ({
        ...subject,
        found,
        allowed,
        ...location,
      })),
    ),
    warnings: options.flatMap(({ value, location }) =>
      findMistakes(value, rules).map((mistake) => ({ ...mistake, ...subject, ...location })),
    ),
  };
}
