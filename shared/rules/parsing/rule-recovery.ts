/**
 * Keeps a partly invalid rule in force, so that a typo does not remove all protection.
 *
 * Fields that tune counting and the response fall back to their defaults. Fields that define the covered
 * requests and responses, the key and the limit have no safe default, because a guess could reject clients
 * that are under their limit. A rule with an error in one of those fields is skipped. Each field states this
 * with its option `onInvalid` in rule-fields.ts.
 */

import { isConcurrencyLimit } from "../../algorithms/table.ts";
import type { FieldDefinition, FieldTable } from "./field.ts";
import { RULE_FIELDS } from "./rule-fields.ts";
import type { ProblemPath, RuleProblem } from "./rule-problem.ts";
import { isTable } from "./rule-schema.ts";

/** Removes the invalid fields. Returns `undefined` if that could change the meaning of the rule. */
export function removeInvalidFields(
  raw: Record<string, unknown>,
  problems: readonly RuleProblem[],
): Record<string, unknown> | undefined {
  const invalidPaths = new Set<string>();
  for (const { at } of problems) {
    const field = String(at[0]);
    const definition = Object.hasOwn(RULE_FIELDS, field) ? (RULE_FIELDS as FieldTable)[field] : undefined;
    // An unknown field may be a misspelling of an essential one.
    if (definition === undefined || definition.onInvalid === "skip-rule") {
      return undefined;
    }
    // A concurrency limit does not use the condition, so it loses nothing.
    const isCondition = definition.onInvalid === "narrow" && !isConcurrencyLimit(raw.algorithm);
    if (isCondition && !isRemovableFromCondition(definition, at)) {
      return undefined;
    }
    invalidPaths.add(JSON.stringify(isCondition || definition.onInvalid === "remove-item" ? at : [field]));
  }
  return removePaths(raw, [], invalidPaths) as Record<string, unknown>;
}

/** True for an unknown name, and for one item of a list of alternatives. The rest of a condition works without them. */
const isRemovableFromCondition = ({ fields = {} }: FieldDefinition, at: ProblemPath): boolean =>
  at.length > 1 && (!Object.hasOwn(fields, String(at[1])) || typeof at.at(-1) === "number");

function removePaths(value: unknown, path: ProblemPath, invalidPaths: ReadonlySet<string>): unknown {
  const pruneChild = (key: string | number, child: unknown) =>
    invalidPaths.has(JSON.stringify([...path, key]))
      ? []
      : [removePaths(child, [...path, key], invalidPaths)];
  if (Array.isArray(value)) {
    return value.flatMap((item, index) => pruneChild(index, item));
  }
  if (!isTable(value)) {
    return value;
  }
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, child]) => pruneChild(key, child).map((pruned) => [key, pruned])),
  );
}
