/**
 * Keeps a partly invalid rule in force, so that a typo does not remove all protection.
 *
 * Fields that tune counting and the response fall back to their defaults. Fields that define the covered
 * requests, the key and the limit have no safe default, because a guess could reject clients that are under
 * their limit. A rule with an error in one of those fields is skipped.
 */
import type { ProblemPath, RuleProblem } from "./rule-problem.ts";
import { isTable, ruleSchema } from "./rule-schema.ts";

/** Fields without a safe default. */
const ESSENTIAL_FIELDS: readonly string[] = [
  "match",
  "key",
  "limit",
  "limits",
  "window",
  "time_zone",
  "mode",
];
/** Fields from which only the invalid item is removed, because the rest stays useful. */
const PRUNABLE_FIELDS: readonly string[] = ["allow", "deny", "action"];

/** Removes the invalid fields. Returns `undefined` if that could change the meaning of the rule. */
export function removeInvalidFields(
  raw: Record<string, unknown>,
  problems: readonly RuleProblem[],
): Record<string, unknown> | undefined {
  const invalidPaths = new Set<string>();
  for (const { at } of problems) {
    const field = String(at[0]);
    // An unknown field may be a misspelling of an essential one.
    if (ESSENTIAL_FIELDS.includes(field) || !Object.hasOwn(ruleSchema.entries, field)) return undefined;
    invalidPaths.add(JSON.stringify(PRUNABLE_FIELDS.includes(field) ? at : [field]));
  }
  return removePaths(raw, [], invalidPaths) as Record<string, unknown>;
}

function removePaths(value: unknown, path: ProblemPath, invalidPaths: ReadonlySet<string>): unknown {
  const pruneChild = (key: string | number, child: unknown) =>
    invalidPaths.has(JSON.stringify([...path, key]))
      ? []
      : [removePaths(child, [...path, key], invalidPaths)];
  if (Array.isArray(value)) return value.flatMap((item, index) => pruneChild(index, item));
  if (!isTable(value)) return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, child]) => pruneChild(key, child).map((pruned) => [key, pruned])),
  );
}
