/** The rules and options that the application has given a middleware, and what they mean under the rules in force. */
import { quote } from "../../../shared/quote.ts";
import { findImplicitRule } from "../../../shared/rules/parsing/rule-table.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { ResolvedConfig } from "../../engine/config/config.ts";
import { logConfigProblems } from "../../engine/log.ts";
import { warnMisplacedOnce } from "../../engine/warnings/misplaced.ts";
import type { RuleUses } from "../../engine/warnings/rule-uses.ts";
import { CALLBACK_NAMES, type RouteOptions } from "./options.ts";
import { findRouteWarnings } from "./route-warnings.ts";
import { isAllRules, type RuleSelection } from "./rule-selection.ts";

/** How a middleware decides requests under the rules in force. */
export interface RoutePlan {
  readonly rules: readonly Rule[];
  readonly selection: RuleSelection;
  readonly options: RouteOptions;
  /** True if the limiter's own matching and keys suffice. */
  readonly isPlain: boolean;
  /** Called when a function returns a key for a rule. */
  onKey(rule: Rule): void;
}

/**
 * Also logs the ways in which the arguments do not fit the rules.
 * @param uses what all middlewares of the limiter apply
 */
export function planRoute(
  given: RuleSelection,
  options: RouteOptions,
  uses: RuleUses,
  config: ResolvedConfig,
  rules: readonly Rule[],
): RoutePlan {
  const { named, keepsOthers } = given;
  const onlyRule = keepsOthers ? findImplicitRule(config.ruleTable) : undefined;
  const implicitRule = named.some((name) => name === onlyRule) ? undefined : onlyRule;
  const selection = implicitRule === undefined ? given : { ...given, named: [...named, implicitRule] };

  logConfigProblems(findUnknownNames(named, rules));
  const route = { selection, implicitRule, options, uses };
  const { warnings, keyWarnings } = findRouteWarnings(route, rules, config.ruleTable);
  for (const warning of warnings) {
    warnMisplacedOnce(config, warning);
  }

  const onKey = (rule: Rule): void => {
    const warning = keyWarnings.get(rule.name);
    if (warning !== undefined) {
      warnMisplacedOnce(config, warning);
    }
  };
  const isPlain = isAllRules(selection) && CALLBACK_NAMES.every((name) => options[name] === undefined);
  return { rules, selection, options, isPlain, onKey };
}

function findUnknownNames(named: readonly string[], rules: readonly Rule[]): readonly string[] {
  const names = new Set(rules.map(({ name }) => name));
  return named
    .filter((name) => !names.has(name))
    .map(
      (name) => `a middleware names the unknown rule ${quote(name)}; the rules are ${[...names].join(", ")}`,
    );
}
