/**
 * The JSON Schema for rules, for use in editors. It validates each field in isolation.
 *
 * The rule check validates the rest: relations between fields (such as a threshold of at most the limit), the
 * ranges of durations, and the syntax of paths and IP addresses. The schema never rejects a rule that the
 * check accepts.
 */
import * as v from "valibot";
import {
  ACCESS_LIST_MAX,
  BLOCK_STEPS_MAX,
  BODY_MAX,
  EXPECTED_VALUES,
  type Field,
  IPV6_PREFIX_MAX,
  IPV6_PREFIX_MIN,
  KEY_PARTS_MAX,
  LEASE_MAX,
  LIMIT_MAX,
  MATCH_LIST_MAX,
  MATCH_VALUE_MAX,
  OWNERS_MAX,
  PLANS_MAX,
  RESPONSE_FIELD_PATTERN,
  RULE_NAME_MAX,
  RULES_MAX,
  ruleSchema,
  SOURCES_MAX,
} from "../../shared/rules/rule-schema.ts";
import { FIELDS } from "./fields.ts";

/** A loose type for a JSON Schema, which is enough for this file. */
export type Schema = Readonly<Record<string, unknown>>;

const TOKEN = "[!#$%&'*+\\-.^_`|~0-9A-Za-z]";
const { entries } = ruleSchema;

const integer = (minimum: number, maximum?: number): Schema => ({
  type: "integer",
  minimum,
  ...(maximum !== undefined && { maximum }),
});
const stringMatching = (pattern: string, maxLength?: number): Schema => ({
  type: "string",
  ...(maxLength !== undefined && { maxLength }),
  pattern,
});
const list = (items: Schema, maxItems: number): Schema => ({
  type: "array",
  minItems: 1,
  maxItems,
  uniqueItems: true,
  items,
});
const oneOrList = (item: Schema): Schema => ({ anyOf: [item, list(item, MATCH_LIST_MAX)] });

const DURATION = "^\\d{1,9}(\\.\\d{1,6})?(ms|s|m|h|d)$";
const duration = stringMatching(DURATION);
const limit = integer(0, LIMIT_MAX);
const limitAbove0 = integer(1, LIMIT_MAX);
const value: Schema = { type: "string", maxLength: MATCH_VALUE_MAX };
const likeSchema = (like: Schema): Schema => ({
  ...{ type: "object", required: ["like"], additionalProperties: false, properties: { like } },
});
/** A header is written as `header:NAME`. Header names are case-insensitive. */
const header = `header:${TOKEN}{1,128}`;
const namedPart = `${header}|cookie:${TOKEN}{1,128}|query:.{1,128}`;
const keyPart = (...forms: readonly string[]): Schema => stringMatching(`^(${forms.join("|")})$`);
const record = (names: Schema, values: Schema): Schema => ({
  type: "object",
  propertyNames: names,
  additionalProperties: values,
});

/** A condition on the value of a header or query parameter. */
const valueCondition: Schema = {
  anyOf: [value, list(value, MATCH_LIST_MAX), likeSchema(oneOrList({ ...value, pattern: "[*]" }))],
};

const status: Schema = { anyOf: [integer(200, 599), stringMatching("^[2-5][xX][xX]$")] };

const window = stringMatching(`^(day|month)$|${DURATION}`);

/** The schema of each field. `buildNestedSchema` adds the nested fields of objects. */
const SHAPES: Readonly<Record<Field, Schema>> = {
  name: stringMatching(`^${TOKEN}+$`, RULE_NAME_MAX),
  match: { anyOf: [{ const: false }, { type: "object" }] },
  "match.path": oneOrList(stringMatching("^(/|\\*$)")),
  "match.methods": list(stringMatching("^[!#$%&'*+\\-.^_`|~0-9A-Z]+$", RULE_NAME_MAX), MATCH_LIST_MAX),
  "match.hosts": list(stringMatching("^(\\*\\.)?[a-z0-9._-]+$|^\\[[0-9a-f:.]+\\]$", 255), MATCH_LIST_MAX),
  "match.headers": record(stringMatching(`^${TOKEN}+$`, RULE_NAME_MAX), valueCondition),
  "match.query": record({ minLength: 1, maxLength: 128 }, valueCondition),
  "match.country": list(stringMatching("^[A-Z][A-Z0-9]$"), MATCH_LIST_MAX),
  "match.asn": list(integer(1, 2 ** 32 - 1), MATCH_LIST_MAX),
  "match.not": { type: "object" },
  key: {
    anyOf: [{ const: ["all"] }, list(keyPart("ip|path|host|method|country|asn", namedPart), KEY_PARTS_MAX)],
  },
  ipv6_prefix: integer(IPV6_PREFIX_MIN, IPV6_PREFIX_MAX),
  limit,
  window,
  time_zone: stringMatching("^[A-Za-z0-9_+:/-]+$", 64),
  threshold: { anyOf: [{ const: "auto" }, integer(1)] },
  excess_max: { type: "number", exclusiveMinimum: 0, maximum: 1 },
  lease: { anyOf: [{ const: "auto" }, { type: "number", minimum: 0, maximum: LEASE_MAX }] },
  grace: { anyOf: [{ const: "auto" }, integer(0)] },
  algorithm: { enum: entries.algorithm.wrapped.options },
  hold_max: duration,
  burst: limitAbove0,
  cost: { anyOf: [integer(1), { type: "object" }] },
  "cost.by": keyPart(header, `response-${header}`, RESPONSE_FIELD_PATTERN.source.slice(1, -1)),
  "cost.hold": integer(1),
  "cost.max": integer(1),
  count: { type: "object", minProperties: 1 },
  "count.status": { anyOf: [status, list(status, MATCH_LIST_MAX)] },
  "count.headers": {
    ...record(stringMatching(`^${TOKEN}+$`, RULE_NAME_MAX), oneOrList(value)),
    minProperties: 1,
  },
  missing: { enum: entries.missing.wrapped.options },
  limits: { type: "object", minProperties: 2, maxProperties: PLANS_MAX + 1, additionalProperties: limit },
  "limits.like": { anyOf: [limit, record({ pattern: "[*]" }, limit)] },
  "limits.by": keyPart("code|country|asn|host|path|method", header),
  allow: { type: "array", maxItems: ACCESS_LIST_MAX, items: value },
  deny: { type: "array", maxItems: ACCESS_LIST_MAX, items: value },
  candidate: { type: "object" },
  "candidate.limit": limitAbove0,
  "candidate.window": window,
  action: { type: "object" },
  "action.kind": { enum: ["deny", "tag"] },
  "action.status": integer(400, 599),
  "action.body": { type: "string", maxLength: BODY_MAX },
  "action.content_type": stringMatching("^[\\w.+-]+/[\\w.+-]+(; ?[\\w.-]+=[\\w.-]+)*$", 128),
  "action.header": stringMatching(`^${TOKEN}+$`, RULE_NAME_MAX),
  block_for: {
    anyOf: [duration, { type: "array", minItems: 1, maxItems: BLOCK_STEPS_MAX, items: duration }],
  },
  warn_at: { type: "number", exclusiveMinimum: 0, maximum: 1 },
  over: { enum: entries.over.wrapped.options },
  wait_max: duration,
  owners: { enum: Array.from({ length: Math.log2(OWNERS_MAX) + 1 }, (_, power) => 2 ** power) },
  on_failure: { enum: entries.on_failure.wrapped.options },
  deadline: stringMatching(`^auto$|${DURATION}`),
  align: { enum: entries.align.wrapped.options },
  strict: { anyOf: [{ type: "boolean" }, integer(1, SOURCES_MAX)] },
  spread: { enum: entries.spread.wrapped.options },
  mode: { enum: entries.mode.wrapped.options },
  usage: { type: "boolean" },
};

const NAMES = Object.keys(EXPECTED_VALUES).filter((name): name is Field => Object.hasOwn(FIELDS, name));

const getDefaultKeyword = (name: Field): Schema => {
  const entry = Object.hasOwn(entries, name) ? entries[name as keyof typeof entries] : undefined;
  const defaultValue: unknown = entry === undefined ? undefined : v.getDefault(entry);
  return defaultValue === undefined ? {} : { default: defaultValue };
};

const capitalize = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

const buildFieldSchema = (name: Field): Schema => ({
  description: [
    FIELDS[name].meaning,
    FIELDS[name].more,
    `${capitalize(EXPECTED_VALUES[name])}.`.replace(/\.\.$/, "."),
  ]
    .filter((sentence) => sentence !== undefined)
    .join(" "),
  ...getDefaultKeyword(name),
  ...SHAPES[name],
});

/**
 * Builds the schema of an object with its direct child fields. Fields whose `otherwise` is `undefined` are
 * required.
 */
function buildObjectSchema(shape: Schema, prefix: string): Schema {
  const children = NAMES.filter(
    (name) => name.startsWith(prefix) && !name.slice(prefix.length).includes("."),
  );
  const required = children.filter((name) => FIELDS[name].otherwise === undefined);
  return {
    ...(!("additionalProperties" in shape) && { additionalProperties: false }),
    ...(required.length > 0 && { required: required.map((name) => name.slice(prefix.length)) }),
    ...shape,
    properties: Object.fromEntries(
      children.map((name) => [name.slice(prefix.length), buildNestedSchema(name)]),
    ),
  };
}

function buildNestedSchema(name: Field): Schema {
  const shape = buildFieldSchema(name);
  switch (name) {
    case "match":
      return { ...shape, anyOf: [{ const: false }, buildObjectSchema({ type: "object" }, "match.")] };
    case "limits":
    case "candidate":
    case "count":
      return buildObjectSchema(shape, `${name}.`);
    case "match.not":
      return buildConditionsSchema(shape);
    case "cost":
      return { ...shape, anyOf: [integer(1), buildObjectSchema({ type: "object" }, "cost.")] };
    case "action":
      return buildActionSchema(shape);
    default:
      return shape;
  }
}

/** Builds the schema of `match.not`, which has all fields of `match` except `not`. */
function buildConditionsSchema(shape: Schema): Schema {
  const names = NAMES.filter((name) => name.startsWith("match.") && name !== "match.not");
  const fields = names.map((name) => [name.slice("match.".length), buildFieldSchema(name)]);
  return { ...shape, additionalProperties: false, properties: Object.fromEntries(fields) };
}

/**
 * Builds one variant for each `action.kind`. Fields that belong to the other kind are accepted without
 * validation.
 */
function buildActionSchema(shape: Schema): Schema {
  const names = NAMES.filter((name) => name.startsWith("action.") && name !== "action.kind");
  const variant = (kind: string, belongsToKind: (name: Field) => boolean): Schema => {
    const fields = names.map((name) => [
      name.slice("action.".length),
      belongsToKind(name) ? buildFieldSchema(name) : {},
    ]);
    const properties = {
      kind: { ...buildFieldSchema("action.kind"), enum: [kind] },
      ...Object.fromEntries(fields),
    };
    return { required: ["kind"], additionalProperties: false, properties };
  };
  const isTagField = (name: Field): boolean => name === "action.header";
  return { ...shape, anyOf: [variant("deny", (name) => !isTagField(name)), variant("tag", isTagField)] };
}

/**
 * Builds the schema of a rules file or a Wrangler configuration. In a Wrangler configuration, only the rules
 * are validated.
 */
export function buildRulesFileSchema(): Schema {
  const { required, ...fields } = buildObjectSchema({}, "") as { required: readonly string[] };
  const rule = {
    type: "object",
    ...fields,
    required: required.filter((name) => name !== "window"),
    anyOf: [{ required: ["window"] }, { required: ["hold_max"] }],
  };
  const rules = { type: "array", minItems: 1, maxItems: RULES_MAX, items: { $ref: "#/definitions/rule" } };
  const vars = {
    type: "object",
    properties: { RULES: { anyOf: [{ $ref: "#/definitions/rules" }, { type: "string" }] } },
  };
  const bundlerRule = { required: ["globs"] };
  return {
    $schema: "http://json-schema.org/draft-07/schema#",
    title: "Rules of Onecount",
    type: "object",
    properties: {
      RULES: { $ref: "#/definitions/rules" },
      rules: {
        description: "The rules; in a Worker's configuration, how its modules are bundled.",
        type: "array",
        items: { if: bundlerRule, else: { $ref: "#/definitions/rule" } },
      },
      vars: { $ref: "#/definitions/vars" },
      env: { type: "object", additionalProperties: { properties: { vars: { $ref: "#/definitions/vars" } } } },
    },
    definitions: { vars, rules, rule },
  };
}
