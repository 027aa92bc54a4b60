/**
 * Validation errors in configured rules. Each states its location, the value that was found and the values
 * that are expected.
 */

import { CALENDAR_UNITS } from "../../calendar.ts";
import { quote } from "../../quote.ts";
import { findPatternError } from "../matching/path-pattern.ts";
import { type FieldDefinition, type FieldTable, formatChoices } from "./field.ts";
import { formatMismatch, UNKNOWN_FIELD } from "./mismatch.ts";
import { matchNot, RULE_FIELDS } from "./rule-fields.ts";
import { isTable } from "./rule-schema.ts";

/** Object keys and array indexes, outermost first. */
export type ProblemPath = readonly (string | number)[];

/** A problem in a rule. All its texts are short and safe to print. */
export interface RuleProblem {
  /**
   * The rule's name. It is `#3` (counted from 1) if the rule has no valid name, and `RULES` for a problem
   * with all rules.
   */
  readonly rule: string;
  /** The dotted path, such as `match.path`; empty for a problem with the whole rule. */
  readonly field: string;
  readonly found: string;
  /** Describes the valid values. Sentences of advice may follow. */
  readonly allowed: string;
  /**
   * The rule's position in its table, then the field names as configured. It is empty for a problem with all rules.
   */
  readonly at: ProblemPath;
}

export const createProblem = (
  rule: string,
  field: string,
  found: string,
  allowed: string,
  at: ProblemPath = [],
): RuleProblem => ({ rule, field, found, allowed, at });

/**
 * Returns the dotted path of a field, without array indexes. Long or unusual names, such as custom header
 * names, are shortened and quoted.
 */
export const formatFieldPath = (at: ProblemPath): string =>
  at
    .filter((key) => typeof key === "string")
    .map((key) => (/^[\w-]{1,64}$/.test(key) ? key : quote(key)))
    .join(".");

/** Formats a problem as one line with the rule, the field, the value found and the values expected. */
export function formatProblem({ rule, field, found, allowed }: Omit<RuleProblem, "at">): string {
  const subject = rule === "RULES" || rule.startsWith("#") ? rule : `"${rule}"`;
  const location = rule === "RULES" ? subject : `rule ${subject}`;
  return `${location}${field === "" ? "" : `, ${field}`}: ${formatMismatch(allowed, found)}`;
}

function describePlan(field: string): string {
  const limit = `${RULE_FIELDS.limit.expected}, or "unlimited"`;
  const [, part] = field.replace(/^limits\.(like\.)?("[^"]*"|[^.]*)/, "").split(".");
  if (part === undefined) {
    return limit;
  }
  if (part === "window") {
    return formatChoices(CALENDAR_UNITS);
  }
  return part === "limit" ? limit : 'no value. A plan has only the fields "limit" and "window"';
}

/** Describes the valid values of a field. For an unknown field, describes the table that contains it. */
export function describeExpected(field: string): string {
  let definition: FieldDefinition | undefined;
  for (const name of field.split(".")) {
    const fields: FieldTable = definition === undefined ? RULE_FIELDS : (definition.fields ?? {});
    // The other names in `limits` are plans.
    if (!Object.hasOwn(fields, name) && field.startsWith("limits.")) {
      return describePlan(field);
    }
    if (!Object.hasOwn(fields, name)) {
      break;
    }
    definition = fields[name];
  }
  return definition?.expected ?? "a field of a rule";
}

/** Formats an invalid value. For a path pattern, also states what is wrong with it. */
export function describeFound(field: string, value: unknown): string {
  const isPath = field === "match.path" || field === "match.not.path";
  const problem = isPath && typeof value === "string" ? findPatternError(value) : undefined;
  return problem === undefined ? quote(value) : `${quote(value)}, ${problem}`;
}

/** The error for an unknown field of a rule lists these fields after `count`. */
const LISTED_AFTER_COUNT = ["missing", "limits", "allow", "deny", "candidate", "action"];

const listRuleFields = (): readonly string[] =>
  Object.keys(RULE_FIELDS)
    .filter((name) => !LISTED_AFTER_COUNT.includes(name))
    .flatMap((name) => (name === "count" ? [name, ...LISTED_AFTER_COUNT] : name));

/** Returns the field to write in place of one from another rate limiter. */
function findOwnField(field: string): string | undefined {
  if (["max", "points"].includes(field)) {
    return "limit";
  }
  return ["windowMs", "duration", "period"].includes(field) ? 'window, such as "1m"' : undefined;
}

function createUnknownFieldProblem(
  label: string,
  path: ProblemPath,
  name: string,
  fields: FieldTable,
): RuleProblem {
  const field = [
    ...path.filter((key) => typeof key === "string"),
    /^[\w-]{1,40}$/.test(name) ? name : quote(name),
  ].join(".");
  const known = path.length === 0 ? listRuleFields() : Object.keys(fields);
  const expected = findOwnField(field) ?? `one of ${known.join(", ")}`;
  return createProblem(label, field, UNKNOWN_FIELD, expected, [...path, name]);
}

/** Finds unknown fields in the rule and its nested tables. The problems' paths are relative to the rule. */
export const findUnknownFields = (raw: Record<string, unknown>, label: string): RuleProblem[] =>
  findUnknownNames(raw, label, RULE_FIELDS, []);

function findUnknownNames(
  table: Record<string, unknown>,
  label: string,
  fields: FieldTable,
  path: ProblemPath,
): RuleProblem[] {
  const problems: RuleProblem[] = [];
  for (const name of Object.keys(table)) {
    if (!Object.hasOwn(fields, name)) {
      problems.push(createUnknownFieldProblem(label, path, name, fields));
    }
  }
  for (const name in fields) {
    const value = table[name];
    const { fields: nested, allowsOtherNames } = fields[name] as FieldDefinition;
    if (nested === undefined || allowsOtherNames) {
      continue;
    }
    const isList = fields[name] === matchNot && Array.isArray(value);
    for (const [index, item] of (isList ? value : [value]).entries()) {
      const at = isList ? [...path, name, index] : [...path, name];
      if (isTable(item)) {
        for (const problem of findUnknownNames(item, label, nested, at)) {
          problems.push(problem);
        }
      }
    }
  }
  return problems;
}
