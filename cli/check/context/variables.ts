/** Finds problems in a Worker's variables, apart from the rules themselves. */

import { quote } from "../../../shared/quote.ts";
import { parseTrustedProxies } from "../../../shared/request/proxies.ts";
import { parseRuleIds } from "../../../shared/rules/ids/rule-ids.ts";
import { parseSiteAllowList } from "../../../shared/rules/lists/site-allow-list.ts";
import type { RuleProblem } from "../../../shared/rules/parsing/rule-problem.ts";
import {
  findVariableProblems as problemsOf,
  type VariableProblem,
} from "../../../shared/rules/variables/variables.ts";
import { epochMs } from "../../../shared/time.ts";
import { findDuplicateKey } from "../../config/json.ts";
import { findIdsSizeProblems } from "../../config/variable-size.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import { withHint } from "./hints.ts";
import { findTypeProblems } from "./variable-types.ts";

/** A problem with a variable has this value in place of a rule name. */
export const VARS = "vars";

/** The paths of the problems are relative to the top level of the configuration. */
export function findScopeVariableProblems(scope: Scope, code: CodeAnalysis): readonly RuleProblem[] {
  const { vars, at } = scope;
  const wrongValues = [
    ...problemsOf(vars),
    ...findWebhookProblems(vars.WARN_URL),
    ...findQueueProblems(vars.WARN_QUEUE),
    ...parseTrustedProxies(vars.TRUSTED_PROXIES).problems,
    ...parseSiteAllowList(vars.ONECOUNT_ALLOW).problems,
    ...parseRuleIds(vars.RULE_IDS, epochMs(Date.now())).problems,
    ...findIdsSizeProblems(vars.RULE_IDS),
  ].map(({ name, found, allowed }) =>
    withHint({ rule: VARS, field: name, found, allowed, at: [...at, VARS, name] }),
  );
  const wrongTypes = findTypeProblems(scope, code)
    .filter(({ field }) => !wrongValues.some((problem) => problem.field === field))
    .map((problem) => ({ rule: VARS, ...problem }));
  const problems = [...wrongValues, ...wrongTypes];
  const duplicateKey = typeof vars.RULES === "string" ? findDuplicateKey(vars.RULES) : undefined;
  if (duplicateKey === undefined) {
    return problems;
  }
  const found = `${JSON.stringify(duplicateKey)} twice in one object`;
  const allowed = "each field once. Only the last value would be used";
  return [...problems, { rule: VARS, field: "RULES", found, allowed, at: [...at, VARS, "RULES"] }];
}

function findWebhookProblems(url: unknown): readonly VariableProblem[] {
  if (url === undefined || url === "" || (typeof url === "string" && /^https?:\/\/[^\s/]+\S*$/.test(url))) {
    return [];
  }
  return [{ name: "WARN_URL", found: quote(url), allowed: 'a URL such as "https://example.com/warnings"' }];
}

function findQueueProblems(queue: unknown): readonly VariableProblem[] {
  const allowed =
    'a queue binding instead of a variable. Add an entry with the binding "WARN_QUEUE" to queues.producers';
  return queue ? [{ name: "WARN_QUEUE", found: quote(queue), allowed }] : [];
}
