/** Runs the checks of single rules. */
import { formatFieldPath } from "../../shared/rules/parsing/rule-problem.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { Check, RuleCheck, RuleTableContext } from "./context/check-types.ts";
import { findApplications, getReceiver, withAttemptAccuracy } from "./context/context.ts";
import { locateInTable, type Warning } from "./context/findings.ts";
import { groupRuleVariants } from "./context/rule-groups.ts";

type RuleChecks = readonly RuleCheck<string>[];

/**
 * The paths of the warnings start with the rule's index.
 * @param written the rules as they are written, in the same order
 */
export const runRuleChecks = (
  checks: RuleChecks,
  table: RuleTableContext,
  written: readonly unknown[] = [],
): readonly Warning<string>[] =>
  table.all.flatMap((entry) =>
    checks
      .flatMap((check) => check.run({ ...table, entry, rule: entry.rules[0], raw: written[entry.at] }))
      .map(({ kind, at, text }) => ({
        kind,
        rule: entry.name,
        field: formatFieldPath(at),
        text,
        at: [entry.at, ...at],
      })),
  );

/** Makes one check of rule checks. Each list is one pass over a table, and reports its warnings rule by rule. */
export const forEachRule = (...passes: readonly RuleChecks[]): Check<string> => ({
  codes: Object.fromEntries(passes.flat().flatMap(({ codes }) => Object.entries(codes))),
  run: ({ source, code, client, ruleSets, applied }) => ({
    warnings: ruleSets.flatMap((ruleSet) => {
      const asApplied = (rule: Rule): Rule =>
        withAttemptAccuracy(rule, findApplications(applied, ruleSet, rule));
      const table: RuleTableContext = {
        all: groupRuleVariants(ruleSet.rules.map(asApplied)),
        code,
        limiters: ruleSet.limiters,
        served: ruleSet.served,
        receiver: getReceiver(ruleSet, client),
        receiverFile: client?.file,
      };
      return passes
        .flatMap((checks) => runRuleChecks(checks, table, ruleSet.tables))
        .map((warning) => locateInTable(source, ruleSet, warning));
    }),
  }),
});
