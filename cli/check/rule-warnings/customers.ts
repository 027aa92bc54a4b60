/**
 * Warns if a rule and the project's `customerOf` option do not match. A mismatch causes no error, but the
 * limits differ from those intended.
 */

import { findPartTraits } from "../../../shared/request/key-part-kinds.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import type { Finding } from "./finding.ts";

/** True for a key part under which many customers are meant to share one counter. */
const isSharedPart = (part: string): boolean =>
  part !== "ip" && findPartTraits(part)?.source === "connection";

/** @param raw the rule as configured */
export function findCustomerWarnings(
  rule: Rule,
  raw: unknown,
  customers: CodeAnalysis["customers"],
): readonly Finding[] {
  // With `match: false`, the rule applies only to callers that name it.
  if (!isTable(raw) || raw.match === false) {
    return [];
  }
  const isByCode = isTable(raw.limits) && raw.limits.by === "code";
  if (customers === "none" && isByCode) {
    const text =
      "no module selects a plan, so every client gets the rule's default limit. Pass the option customerOf to the middleware";
    return [{ kind: "without-effect", at: ["limits", "by"], text }];
  }
  if (customers !== "under-every-rule" || isByCode || !rule.key.every(isSharedPart)) {
    return [];
  }
  const text =
    "customerOf ignores the rule name, so each customer gets a separate counter under this rule too, and nothing limits the total. Return undefined for this rule";
  return [{ kind: "total-by-customer", at: ["key"], text }];
}
