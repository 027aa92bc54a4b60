/** Extracts the rules from a variable, an option or a file. */
import { tryParseJson } from "../../json.ts";
import { isTable } from "./rule-schema.ts";
import { isSingleRule } from "./rule-table.ts";

/**
 * Accepts a table of rules by name, that table under `rules` or `RULES`, or either as JSON text. Anything else is
 * returned too, so that `parseRules` can report the problem.
 */
export function extractRules(raw: unknown): unknown {
  const parsed = typeof raw === "string" ? tryParseJson(raw, raw) : raw;
  if (!isTable(parsed)) {
    return parsed;
  }
  const { rules = parsed.RULES } = parsed;
  // A table may have a rule that is named "rules".
  return isSingleRule(rules) ? parsed : (rules ?? parsed);
}
