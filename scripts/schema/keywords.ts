/**
 * The JSON Schema keywords for what the validators check with a function, which the generator cannot translate. They are
 * kept apart from the validators, which every Worker bundles. The keywords must accept every value that the validator accepts.
 */

import type * as v from "valibot";
import { isTimeZone } from "../../shared/calendar.ts";
import { DIGITS } from "../../shared/limit-text.ts";
import { TOKEN_CHARACTER } from "../../shared/request/header-value.ts";
import { KEY_PART_KINDS, KEY_PART_TRAITS, type KeyPartKind } from "../../shared/request/key-part-kinds.ts";
import { isPattern } from "../../shared/rules/matching/value-pattern.ts";
import { count, countHeaders, limit, limits, match } from "../../shared/rules/parsing/rule-fields.ts";
import {
  hasUniqueItems,
  headerPart,
  keyPart,
  keySchema,
  likeValueSchema,
  limitSchema,
  PLAN_KINDS,
  PLAN_SELECTOR_FIELD,
  PLANS_MAX,
  pathSchema,
  planPart,
  RESPONSE_PREFIX,
  responseHeaderPart,
  table,
} from "../../shared/rules/parsing/rule-schema.ts";
import { parseDuration, UNIT_MS } from "../../shared/time.ts";

/** A keyword's value may contain validators. `anyOf` replaces the keywords of the earlier steps. */
export type Keywords = Readonly<Record<string, unknown>>;

/** The syntax of a duration. */
export const DURATION_PATTERN = `^\\d{1,9}(\\.\\d{1,6})? ?(${[...UNIT_MS.keys()].join("|")})$`;

/** Returns the regular expression for the parts of one kind. */
function getPartPattern(kind: KeyPartKind): string {
  const { name } = KEY_PART_TRAITS[kind];
  return name === undefined ? kind : `${kind}:${name === "token" ? TOKEN_CHARACTER : "."}{1,128}`;
}

/** Keyed by a validator, or by the function of a check or a transformation. */
const KEYWORDS = new Map<unknown, Keywords>([
  [parseDuration, { pattern: DURATION_PATTERN }],
  [hasUniqueItems, { uniqueItems: true }],
  [isTimeZone, { maxLength: 64, pattern: "^[A-Za-z0-9_+:/-]+$" }],
  [isPattern, { pattern: "[*]" }],
  [likeValueSchema, { pattern: "[*]" }],
  [pathSchema, { pattern: "^(/|\\*$)" }],
  [keyPart, { pattern: `^(${KEY_PART_KINDS.map(getPartPattern).join("|")})$` }],
  [keySchema, { not: { minItems: 2, contains: { const: "all" } } }],
  [headerPart, { pattern: `^${getPartPattern("header")}$` }],
  [responseHeaderPart, { pattern: `^${RESPONSE_PREFIX}${getPartPattern("header")}$` }],
  [planPart, { pattern: `^(${PLAN_KINDS.map(getPartPattern).join("|")})$` }],
  [match.wrapped, { anyOf: [{ const: false }, table(match.fields)] }],
  [limit, { anyOf: [limitSchema, { type: "string", pattern: DIGITS.source }] }],
  [count.wrapped.options[1], { minProperties: 1 }],
  [countHeaders.wrapped, { minProperties: 1 }],
  [
    limits.wrapped,
    {
      properties: limits.fields,
      required: [PLAN_SELECTOR_FIELD],
      minProperties: 2,
      maxProperties: PLANS_MAX + 1,
    },
  ],
]);

/** A valibot schema or action. */
export interface Validator {
  readonly requirement?: unknown;
  readonly operation?: unknown;
  /** `record` in rule-schema.ts sets these two fields. */
  readonly metadata?: { readonly name: v.GenericSchema; getValueSchema?(name: string): v.GenericSchema };
}

export function findKeywords(validator: Validator): Keywords | undefined {
  const { requirement, operation, metadata } = validator;
  if (metadata?.getValueSchema !== undefined) {
    return {
      type: "object",
      propertyNames: metadata.name,
      additionalProperties: metadata.getValueSchema(""),
    };
  }
  return KEYWORDS.get(validator) ?? KEYWORDS.get(requirement ?? operation);
}
