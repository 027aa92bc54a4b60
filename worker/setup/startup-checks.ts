/**
 * Stops a Worker with a mistake in its setup, so that its deployment fails and the previous version keeps running. Once
 * the Worker has started, nothing here throws, because the error would fail a visitor's request.
 */

import type { Env } from "../../platform/env.ts";
import { getNativeWorkers } from "../../platform/workers.ts";
import { formatDidYouMean } from "../../shared/nearest.ts";
import { quote } from "../../shared/quote.ts";
import { parseTrustedProxies } from "../../shared/request/proxies.ts";
import type { RuleProblem } from "../../shared/rules/parsing/rule-problem.ts";
import {
  findImplicitRule,
  getDefinition,
  isRuleTable,
  type RuleTable,
} from "../../shared/rules/parsing/rule-table.ts";
import { extractRules } from "../../shared/rules/parsing/rules-text.ts";
import { findStartupProblems } from "../../shared/rules/parsing/startup-problems.ts";
import { formatProblem } from "../../shared/rules/rule.ts";
import { isSecretBinding } from "../../shared/rules/variables/variable-kinds.ts";
import { findVariableProblems, formatVariableProblem } from "../../shared/rules/variables/variables.ts";
import { readRuleTable, selectRawRules, startupSettings } from "../engine/config/rule-reader.ts";
import type { Settings } from "../engine/config/settings.ts";
import { canFailDeployment } from "../engine/platform.ts";
import type { RuleSelection } from "../http/middleware/rule-selection.ts";

/** The problems of those entries of RULES that are valid only if they change a rule in the code of a later limiter. */
const incomplete: RuleProblem[] = [];

const getEnv = (bindings: object | undefined): Env => (bindings ?? getNativeWorkers()?.env ?? {}) as Env;

function throwIfAny(problems: readonly string[], advice = ""): void {
  if (problems.length > 0) {
    throw new Error(`Onecount cannot start: ${[...new Set(problems)].join("\n")}${advice}`);
  }
}

/**
 * Call it when a limiter is created.
 * @param bindings the limiter's option `env`
 */
export function checkVariables(settings: Settings, bindings?: object): void {
  if (!canFailDeployment()) {
    return;
  }

  const env = getEnv(bindings);
  const rules = findStartupProblems(settings.definitions ?? {}, selectRawRules(env, settings));
  // The Secrets Store cannot be read during startup.
  const proxies = isSecretBinding(env.TRUSTED_PROXIES) ? undefined : env.TRUSTED_PROXIES;
  const variables = [
    ...parseTrustedProxies(proxies).problems,
    ...findVariableProblems({ JURISDICTION: env.JURISDICTION ?? undefined }),
  ];
  throwIfAny([...rules.certain.map(formatProblem), ...variables.map(formatVariableProblem)]);

  incomplete.push(...rules.incomplete);
}

/**
 * Call it when the Worker should have created all of its limiters.
 * @param isNeeded selects the rules that must be complete by now
 */
export function checkRulesAreComplete(isNeeded: (name: string) => boolean = () => true): void {
  const isInCode = (name: string): boolean =>
    startupSettings.some(({ definitions = {} }) => Object.hasOwn(definitions, name));
  const problems = incomplete.filter(({ rule }) => isNeeded(rule) && !isInCode(rule));
  if (problems.length > 0 && canFailDeployment()) {
    throwIfAny(
      problems.map(formatProblem),
      "\nIf the entry of RULES changes a rule in code, create that rule's limiter before any middleware.",
    );
  }
}

/**
 * Call it when a middleware is created. It checks the rules that the middleware applies.
 * @param definitions the limiter's rules in code
 * @param bindings the limiter's option `env`
 */
export function checkMiddleware(
  { named, keepsOthers }: RuleSelection,
  definitions: RuleTable,
  bindings: object | undefined,
): void {
  const hasNothingToCheck = named.length === 0 && incomplete.length === 0;
  if (hasNothingToCheck || !canFailDeployment()) {
    return;
  }

  const env = getEnv(bindings);
  const table = readRuleTable(env, { definitions });
  const isMatched = (name: string): boolean =>
    Boolean(getDefinition(table, name)?.match) || name === findImplicitRule(table);
  checkRulesAreComplete((name) => named.includes(name) || (keepsOthers && isMatched(name)));

  // A preview inherits no variables, so it may lack a rule. A name that resembles that of a rule in code is still a typo.
  const hasVariable = isRuleTable(extractRules(env.RULES));
  const known = Object.keys(table);
  for (const name of named.filter((each) => !known.includes(each))) {
    const suggestion = formatDidYouMean(name, known);
    if (hasVariable || suggestion !== "") {
      const advice = suggestion || `; the rules are ${known.join(", ") || "those of other limiters"}`;
      throwIfAny([`a middleware names the unknown rule ${quote(name)}${advice}`]);
    }
  }
}
