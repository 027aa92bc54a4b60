/** Logs calls that probably do not do what their author meant. Each problem is logged once for a rule. */
import { getTestHooks } from "../../platform/test-hooks.ts";
import { quote } from "../../shared/quote.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { writeLog } from "../engine/log.ts";

/** The texts have only names from the rules, so clients cannot make this set grow. */
const logged = new Set<string>();

export function warnOnce(event: "plan-mismatch" | "ineffective-call", { name }: Rule, problem: string): void {
  if (logged.has(name + problem)) {
    return;
  }
  if (logged.size === 0) {
    getTestHooks()?.onReset(() => logged.clear());
  }
  logged.add(name + problem);
  writeLog("warn", () => ({ event, rule: name, problem }));
}

/** @param rule the variant for the listed plan */
export const warnPlanCase = (rule: Rule): void =>
  warnOnce(
    "plan-mismatch",
    rule,
    `a plan differs from ${quote(rule.plan?.name)} only in case, so it gets the rule's own limit`,
  );
