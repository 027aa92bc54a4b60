/** Finds the top-level rules that an environment lacks. It is only a note, because that may be intended. */
import { quote } from "../../../shared/quote.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import { isRuleTable } from "../../../shared/rules/parsing/rule-table.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import type { Check } from "../context/check-types.ts";
import type { ConfiguredRuleSet } from "../context/rule-sets.ts";

function getEnvironmentNotes(
  { config }: ConfigFile,
  ruleSets: readonly ConfiguredRuleSet[],
): readonly string[] {
  const topLevel = isTable(config.vars) ? config.vars.RULES : undefined;
  if (!isRuleTable(topLevel)) {
    return [];
  }
  // A rule without `match` applies only where code names it, and the warning `unknown-rule` covers that.
  const names = Object.entries(topLevel).flatMap(([name, rule]) => (isTable(rule) && rule.match ? name : []));
  return [...new Set(ruleSets.flatMap(({ env }) => env ?? []))].flatMap((env) => {
    const own = ruleSets.filter((ruleSet) => ruleSet.env === env && ruleSet.isPreview !== true);
    const rules = own.flatMap((ruleSet) => ruleSet.rules);
    // Invalid rules, and an environment without any, are reported elsewhere.
    if (rules.length === 0 || own.some(({ problems }) => problems.length > 0)) {
      return [];
    }
    const missing = names.filter((name) => !rules.some((rule) => rule.name === name));
    if (missing.length === 0) {
      return [];
    }
    const listed = `${missing.length > 1 ? "rules" : "rule"} ${missing.map((name) => quote(name)).join(", ")}`;
    return `the environment ${quote(env)} lacks the top-level ${listed}. It inherits no variables, so repeat in its RULES each rule that should apply there`;
  });
}

export const environmentCheck: Check = {
  codes: {},
  run: ({ source, ruleSets }) => ({ notes: getEnvironmentNotes(source, ruleSets) }),
};
