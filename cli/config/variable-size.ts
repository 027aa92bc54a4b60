/** Checks that a variable fits the platform's size limit. */
import type { VariableProblem } from "../../shared/rules/variables/variables.ts";

/** The maximum size of one Worker variable. The platform rejects a deploy that exceeds it. */
export const VARIABLE_BYTES_MAX = 5 * 1024;

export function findIdsSizeProblems(value: unknown): readonly VariableProblem[] {
  const bytes = new TextEncoder().encode(typeof value === "string" ? value : JSON.stringify(value)).length;
  if (bytes <= VARIABLE_BYTES_MAX) {
    return [];
  }
  const allowed = `${VARIABLE_BYTES_MAX} bytes, the size of one variable. Delete the entries of rules that may be reset once`;
  return [{ name: "RULE_IDS", found: `${bytes} bytes as JSON`, allowed }];
}
