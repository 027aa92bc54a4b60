/** What is wrong with a Worker's variables, beside its rules. */

import { quote } from "../../shared/quote.ts";
import { readProxies } from "../../shared/request/proxies.ts";
import { parseRuleIds } from "../../shared/rules/rule-ids.ts";
import type { RuleProblem } from "../../shared/rules/rule-problem.ts";
import { variableProblems as problemsOf, type VariableProblem } from "../../shared/rules/variables.ts";
import { epochMs } from "../../shared/time.ts";
import { readersProblems } from "../../worker/cors.ts";
import type { Code } from "./bundled.ts";
import { withHint } from "./hints.ts";
import { repeatedKeyIn } from "./json.ts";
import { findIdsSizeProblems } from "./rule-ids.ts";
import { findTypeProblems } from "./variable-types.ts";
import type { Scope } from "./worker-config.ts";

/** What problems of variables have in the place of a rule's name. */
export const VARS = "vars";

/** Their places begin at the file. */
export function variableProblems(scope: Scope, code: Code): readonly RuleProblem[] {
  const { vars, at } = scope;
  const wrongValues = [
    ...problemsOf(vars),
    ...readersProblems(vars.CORS_ORIGINS),
    ...webhookProblems(vars.WARN_URL),
    ...queueProblems(vars.WARN_QUEUE),
    ...readProxies(vars.TRUSTED_PROXIES).problems,
    ...parseRuleIds(vars.RULE_IDS, epochMs(Date.now())).problems,
    ...findIdsSizeProblems(vars.RULE_IDS),
  ].map(({ name, found, allowed }) =>
    withHint({ rule: VARS, field: name, found, allowed, at: [...at, VARS, name] }),
  );
  const wrongTypes = findTypeProblems(scope, code)
    .filter(({ field }) => !wrongValues.some((problem) => problem.field === field))
    .map((problem) => ({ rule: VARS, ...problem }));
  const problems = [...wrongValues, ...wrongTypes];
  const repeated = typeof vars.RULES === "string" ? repeatedKeyIn(vars.RULES) : undefined;
  if (repeated === undefined) return problems;
  const found = `${JSON.stringify(repeated)} twice in one table`;
  const allowed = "each field once, for only the last one would count";
  return [...problems, { rule: VARS, field: "RULES", found, allowed, at: [...at, VARS, "RULES"] }];
}

function webhookProblems(url: unknown): readonly VariableProblem[] {
  if (url === undefined || url === "" || (typeof url === "string" && /^https?:\/\/[^\s/]+\S*$/.test(url)))
    return [];
  return [
    { name: "WARN_URL", found: quote(url), allowed: 'an address such as "https://example.com/warnings"' },
  ];
}

function queueProblems(queue: unknown): readonly VariableProblem[] {
  const allowed = 'no variable, but a binding: one of queues.producers with binding = "WARN_QUEUE"';
  return queue ? [{ name: "WARN_QUEUE", found: quote(queue), allowed }] : [];
}
