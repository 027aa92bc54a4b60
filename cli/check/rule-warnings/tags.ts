/** Warns about settings that need rejections, in a rule that only tags requests. */
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";

type Code = "tag-block" | "tag-missing";

function findTagWarnings({ action, blockFor, missing, mode }: Rule): readonly Finding<Code>[] {
  if (action.kind !== "tag" || mode === "shadow") {
    return [];
  }
  const warnings: Finding<Code>[] = [];
  if (blockFor !== undefined) {
    const text =
      'with action.kind = "tag", no client is banned and block_for only prolongs the tag. Remove it, or set action.kind to "deny"';
    warnings.push({ kind: "tag-block", at: ["block_for"], text });
  }
  if (missing === "deny") {
    const text =
      'with action.kind = "tag", nothing is rejected, so requests with an incomplete key are not counted. Set missing to "ip"';
    warnings.push({ kind: "tag-missing", at: ["missing"], text });
  }
  return warnings;
}

export const tagCheck: RuleCheck<Code> = {
  codes: {
    "tag-block": { topic: "settings", help: 'Remove `block_for`, or set `action.kind` to `"deny"`.' },
    "tag-missing": { topic: "settings", help: 'Set `missing = "ip"`.' },
  },
  run: ({ rule }) => findTagWarnings(rule),
};
