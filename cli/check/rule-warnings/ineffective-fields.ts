/** Warns about valid fields that have no effect because of another field of the same rule. */
import { ALGORITHMS } from "../../../shared/algorithms/table.ts";
import { findPartTraits } from "../../../shared/request/key-part-kinds.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";

/** @param raw the rule as configured, because the parsed rule omits fields that have no effect */
function findIneffectiveFields(rule: Rule, raw: unknown): readonly Finding[] {
  if (!isTable(raw)) {
    return [];
  }
  const has = (field: string): boolean => raw[field] !== undefined;
  const findings: Finding[] = [];
  const warn = (path: readonly string[], text: string) =>
    findings.push({ kind: "without-effect", at: path, text });
  const { action } = raw;
  if (isTable(action)) {
    const otherKindFields = rule.action.kind === "tag" ? ["status", "body", "content_type"] : ["header"];
    for (const field of otherKindFields) {
      if (action[field] !== undefined) {
        warn(
          ["action", field],
          `has no effect with action.kind = "${rule.action.kind}"; remove it, or change the kind`,
        );
      }
    }
    if (rule.action.kind === "deny" && action.content_type !== undefined && action.body === undefined) {
      warn(["action", "content_type"], "has no effect without action.body; add a body, or remove it");
    }
  }
  if (has("missing") && rule.key.every((part) => findPartTraits(part)?.isAlwaysPresent)) {
    warn(
      ["missing"],
      `has no effect, because every request has all parts of the key (${rule.key.join(", ")}); remove it`,
    );
  }
  for (const field of ["ipv4_prefix", "ipv6_prefix"]) {
    if (has(field) && !rule.key.includes("ip") && rule.missing !== "ip") {
      warn([field], "has no effect, because the rule never counts by IP address; remove it");
    }
  }
  if (has("align") && ALGORITHMS[rule.algorithm].refillsEvenly) {
    warn(["align"], "has no effect with a token bucket, which has no windows; remove it");
  } else if (rule.align === "clock" && !ALGORITHMS[rule.algorithm].hasFixedWindows) {
    warn(
      ["align"],
      'has no effect with a sliding window, so the quota does not reset on the clock. Set algorithm = "fixed-window", which resets the counters, or remove align',
    );
  }
  return findings;
}

export const ineffectiveFieldCheck: RuleCheck = {
  codes: {},
  run: ({ rule, raw }) => findIneffectiveFields(rule, raw),
};
