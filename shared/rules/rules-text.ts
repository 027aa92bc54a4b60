/** Extracts the list of rules from a variable, an option or a file. */
import { isTable } from "./rule-schema.ts";

/**
 * Accepts a list, `{ rules: […] }`, `{ RULES: […] }`, or one of these as JSON text. Anything else is returned
 * unchanged, so that `parseRules` can report the problem.
 */
export function extractRuleList(raw: unknown): unknown {
  const parsed = typeof raw === "string" ? parseJsonOrKeep(raw) : raw;
  if (!isTable(parsed)) return parsed;
  const { rules = parsed.RULES } = parsed;
  return rules ?? parsed;
}

function parseJsonOrKeep(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}
