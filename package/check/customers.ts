/** Warns where a rule and the site's `customerOf` do not fit each other. Nothing fails then, and the limits are not those that were meant. */
import type { Finding } from "../../shared/rules/check/finding.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { isTable } from "../../shared/rules/rule-schema.ts";
import type { Code } from "./bundled.ts";

/** Keys under which many customers are meant to have one count. */
const SHARED: readonly string[] = ["all", "country", "asn"];

/** @param written the rule as written */
export function customerWarnings(
  rule: Rule,
  written: unknown,
  customers: Code["customers"],
): readonly Finding[] {
  // Only callers by name come under it.
  if (!isTable(written) || written.match === false) return [];
  const isByCode = isTable(written.limits) && written.limits.by === "code";
  if (customers === "none" && isByCode) {
    const text =
      "no module names a plan, so every client has the rule's own limit; give the middleware the option customerOf";
    return [{ kind: "without-effect", at: ["limits", "by"], text }];
  }
  if (customers !== "under-every-rule" || isByCode || !rule.key.every((part) => SHARED.includes(part)))
    return [];
  const text =
    "customerOf does not take the rule's name, so a key that it gives has a count of its own here, too, and there is no total; return undefined for this rule";
  return [{ kind: "total-by-customer", at: ["key"], text }];
}
