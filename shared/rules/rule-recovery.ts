/**
 * Keeps a partly invalid rule in force, so that a typo does not remove all protection.
 *
 * Fields that tune counting and the response fall back to their defaults. Fields that define the covered
 * requests, the key and the limit have no safe default, because a guess could reject clients that are under
 * their limit. A rule with an error in one of those fields is skipped. Each field states this with its
 * option `onInvalid` in rule-fields.ts.
 */

import type { FieldDefinition } from "./field.ts";
import { RULE_FIELDS } from "./rule-fields.ts";
import type { ProblemPath, RuleProblem } from "./rule-problem.ts";
import { isTable } from "./rule-schema.ts";

const DEFINITIONS = new Map<string, FieldDefinition>(Object.entries(RULE_FIELDS));

/** Removes the invalid fields. Returns `undefined` if that could change the meaning of the rule. */
export function removeInvalidFields(
  raw: Record<string, unknown>,
  problems: readonly RuleProblem[],
): Record<string, unknown> | undefined {
  const invalidPaths = new Set<string>();
  for (const { at } of problems) {
    const field = String(at[0]);
    const definition = DEFINITIONS.get(field);
    // An unknown field may be a misspelling of an essential one.
    if (definition === undefined || definition.onInvalid === "skip-rule") return undefined;
    invalidPaths.add(JSON.stringify(removesOnlyItem(definition, at) ? at : [field]));
  }
  return removePaths(raw, [], invalidPaths) as Record<string, unknown>;
}

/** True if only the value at this path is removed, and the rest of its top-level field stays. */
function removesOnlyItem({ onInvalid, fields = {} }: FieldDefinition, [, name]: ProblemPath): boolean {
  if (onInvalid === "remove-unknown") return name !== undefined && !Object.hasOwn(fields, name);
  return onInvalid === "remove-item";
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
