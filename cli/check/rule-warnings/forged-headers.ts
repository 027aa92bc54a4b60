/** Warns about plans and costs that come from a header, because clients can forge headers. */
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";

type Code = "plan-by-header" | "cost-by-header";

function findHeaderWarnings({ plan, costBy, key }: Rule): readonly Finding<Code>[] {
  const warnings: Finding<Code>[] = [];
  // A header that is part of the key is safe: a client that changes it is counted as a different client.
  if (plan?.by.startsWith("header:") && !key.includes(plan.by)) {
    const text = `clients can forge the header ${plan.by.slice("header:".length)} and choose their own limit. Use it only if a trusted proxy overwrites or removes it`;
    warnings.push({ kind: "plan-by-header", at: ["limits", "by"], text });
  }
  if (costBy !== undefined) {
    const text = `clients can forge or omit the header ${costBy.header} and pay a cost of 1. Use it only if a trusted proxy sets it`;
    warnings.push({ kind: "cost-by-header", at: ["cost", "by"], text });
  }
  return warnings;
}

export const forgedHeaderCheck: RuleCheck<Code> = {
  codes: {
    "plan-by-header": {
      topic: "evasion",
      help: "Read the plan from a header only if a trusted proxy overwrites or removes it.",
    },
    "cost-by-header": {
      topic: "evasion",
      help: "Read the cost from a header only if a trusted proxy sets it.",
    },
  },
  run: ({ rule }) => findHeaderWarnings(rule),
};
