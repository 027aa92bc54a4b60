/**
 * The ranges and the value validators that the fields in rule-fields.ts are built from. The generator of the JSON Schema
 * cannot translate a check or a transformation, so scripts/schema/keywords.ts has their keywords.
 */

import * as v from "valibot";
import { CALENDAR_UNITS } from "../../calendar.ts";
import { TOKEN } from "../../request/header-value.ts";
import {
  findPartTraits,
  KEY_PART_KINDS,
  KEY_PART_TRAITS,
  type KeyPartKind,
} from "../../request/key-part-kinds.ts";
import { parseKeyPart } from "../../request/key-parts.ts";
import { isTable } from "../../table.ts";
import { type DurationMs, durationMs, parseDuration } from "../../time.ts";
import { decodeLimit } from "../../unlimited.ts";
import { LIMIT_MAX, LIMIT_TIMES_WINDOW_MAX } from "../bounds/limit-max.ts";
import { parseIpRange } from "../lists/ip-ranges.ts";
import { findPatternError } from "../matching/path-pattern.ts";
import { isPattern, parseValuePattern } from "../matching/value-pattern.ts";

export { isTable };

/** The maximum number of isolates that an owner tracks individually for one client. */
export const SOURCES_MAX = 512;

/**
 * The maximum number of rules in one deployment. Every request is matched against all of them, and a 5 KB
 * variable holds about 40.
 */
export const RULES_MAX = 64;
/** The name appears in two headers of every response. */
export const RULE_NAME_MAX = 64;
/** A shorter window would end before an announcement has reached all isolates. */
export const WINDOW_MIN: DurationMs = durationMs(1_000);
/** A leap year. A client's row is kept for up to three windows. */
export const WINDOW_MAX: DurationMs = durationMs(366 * 86_400_000);
export { LIMIT_MAX, LIMIT_TIMES_WINDOW_MAX };
/** The longest time that an empty token bucket may take to refill. Its row is stored that long. */
export const REFILL_MAX: DurationMs = durationMs(90 * 86_400_000);
/** A shorter ban would end before its announcement has reached all isolates. */
export const BLOCK_FOR_MIN: DurationMs = durationMs(1_000);
/** With a longer ban, the objects and rows of inactive clients would be kept for months. */
export const BLOCK_FOR_MAX: DurationMs = durationMs(30 * 86_400_000);
/**
 * The maximum number of steps of an escalating ban. A client's row is stored until the client has dropped
 * back through all steps.
 */
export const BLOCK_STEPS_MAX = 5;
/**
 * The upper limit of `wait_max`. Callers time out long before this, and each queued request calls its owner
 * every few seconds.
 */
export const WAIT_FOR_MAX: DurationMs = durationMs(60_000);
/** The maximum number of shared owners for one rule. With more of them, sharing saves nothing. */
export const OWNERS_MAX = 4_096;
/** An owner on another continent cannot reply faster than this. */
export const DEADLINE_MIN: DurationMs = durationMs(10);
/** Clients time out after about this long. */
export const DEADLINE_MAX: DurationMs = durationMs(10_000);
/** The default threshold. A lower limit reduces it. */
export const THRESHOLD_DEFAULT = 4;
/**
 * The default `excess_max`: the overshoot that an automatic threshold accepts, as a fraction of the limit.
 */
export const EXCESS_DEFAULT = 0.05;
/**
 * The largest fraction of the remaining quota that may be leased at once. At least half stays available to
 * other isolates.
 */
export const LEASE_MAX = 0.5;
/** The maximum number of parts in one key. Each part is read from every request that the rule covers. */
export const KEY_PARTS_MAX = 8;
/** The maximum number of values in one list of `match`. */
export const MATCH_LIST_MAX = 256;
/** The longest value to compare headers and parameters with. */
export const MATCH_VALUE_MAX = 512;
/**
 * The maximum number of entries in an `allow` or `deny` list. IP addresses are found by binary search, and
 * header values by one lookup.
 */
export const ACCESS_LIST_MAX = 2_000;
/** The maximum number of plans in one rule. Each plan is compiled as a separate rule. */
export const PLANS_MAX = 16;
/**
 * The maximum number of rules, counting all their plans and candidates. Every isolate keeps a compiled form
 * of each.
 */
export const VARIANTS_MAX = 256;
/**
 * The range of the IPv6 prefix length that identifies a client. Providers assign between a /48 and a /64, or
 * a single address.
 */
export const IPV6_PREFIX_MIN = 32;
export const IPV6_PREFIX_MAX = 128;
/** No provider has a larger IPv4 network. */
export const IPV4_PREFIX_MIN = 8;
/** A whole IPv4 address, which is also the default. */
export const IPV4_PREFIX_MAX = 32;
/** The maximum number of items in `match.not`. A request is compared with each of them. */
export const EXCEPTIONS_MAX = 32;
/** The maximum length of `action.body`, in characters. Rules have to fit into a 5 KB variable. */
export const BODY_MAX = 4_096;
/** The field in `limits` that selects the plan. All other fields are plans. */
export const PLAN_SELECTOR_FIELD = "by";
/** The field in `limits` for plans whose names are patterns. */
export const PLAN_PATTERNS_FIELD = "like";

export const integer = (min: number, max: number) =>
  v.pipe(v.number(), v.safeInteger(), v.minValue(min), v.maxValue(max));

export const positiveSchema = v.pipe(v.number(), v.safeInteger(), v.minValue(1));
export const fractionSchema = v.pipe(v.number(), v.gtValue(0), v.maxValue(1));

export const autoOr = <const S extends v.GenericSchema>(schema: S) => v.union([v.literal("auto"), schema]);

export const durationSchema = (min: DurationMs, max: DurationMs) =>
  v.pipe(
    v.string(),
    v.transform(parseDuration),
    v.check((length) => length !== undefined && length >= min && length <= max),
    // The check above excludes `undefined`, but the type checker does not know that.
    v.transform((length) => length ?? min),
  );

export const hasUniqueItems = <Item>(list: Item[]): boolean => new Set(list).size === list.length;

/** A list of 1 to `max` unique items. */
export const uniqueList = <Item>(item: v.GenericSchema<unknown, Item>, max: number) =>
  v.pipe(v.array(item), v.minLength(1), v.maxLength(max), v.check(hasUniqueItems<Item>));

/** One item or a list of unique items. The result is always a list. */
export const oneOrList = <Item>(item: v.GenericSchema<unknown, Item>) =>
  v.union([
    v.pipe(
      item,
      v.transform((parsed) => [parsed]),
    ),
    uniqueList(item, MATCH_LIST_MAX),
  ]);

export const tokenSchema = v.pipe(v.string(), v.maxLength(RULE_NAME_MAX), v.regex(TOKEN));
/** A token without lower-case letters. */
export const methodSchema = v.pipe(
  v.string(),
  v.maxLength(RULE_NAME_MAX),
  v.regex(/^[!#$%&'*+\-.^_`|~0-9A-Z]+$/),
);
export const pathSchema = v.pipe(
  v.string(),
  v.check((path) => findPatternError(path) === undefined),
);
/** A host in the form of `URL.hostname`: `example.com`, `*.example.com`, `127.0.0.1`, `[::1]`. */
export const hostSchema = v.pipe(
  v.string(),
  v.maxLength(255),
  v.regex(/^(\*\.)?[a-z0-9._-]+$|^\[[0-9a-f:.]+\]$/),
);
export const headerNameSchema = v.pipe(
  tokenSchema,
  v.transform((name) => name.toLowerCase()),
);
const valueSchema = v.pipe(v.string(), v.maxLength(MATCH_VALUE_MAX));
export const valuesSchema = oneOrList(valueSchema);
/** A separate validator, because its JSON Schema requires a wildcard. */
export const likeValueSchema = v.pipe(valueSchema);

/**
 * The accepted values of a header or query parameter: literal values, or patterns such as
 * `{ like = "acme-*" }`.
 */
export const valueConditionSchema = v.union([
  valuesSchema,
  v.pipe(
    v.strictObject({ like: oneOrList(likeValueSchema) }),
    v.transform(({ like }) => like.map(parseValuePattern)),
    v.check((patterns) => patterns.every(isPattern)),
  ),
]);

/** Checked first, because `v.object` would also accept a list or a date. */
export const anyTableSchema = v.custom<Record<string, unknown>>(isTable);

/** A table with the given fields. */
export const table = <const F extends v.ObjectEntries>(fields: F) => v.pipe(anyTableSchema, v.object(fields));

/**
 * Returns the path to the invalid value. valibot nests the issues of a union's options, so this follows the first
 * option that has a path. Where a list or a single item is allowed, the result leads to the item in the list.
 */
export function getIssuePath({ path, issues }: v.BaseIssue<unknown>): readonly v.IssuePathItem[] {
  const nested = issues?.map(getIssuePath).find(({ length }) => length > 0);
  return [...(path ?? []), ...(nested ?? [])];
}

/**
 * A table with user-defined field names. `v.record` is not used, because it silently drops
 * `constructor` and `__proto__`. A rule that lost its condition in that way would cover every request.
 */
export const record = <N extends v.GenericSchema<unknown, string>, V extends v.GenericSchema>(
  name: N,
  getValueSchema: (name: string) => V,
) =>
  v.pipe(
    anyTableSchema,
    v.rawTransform(({ dataset: { value: raw }, addIssue }) => {
      const entries: [string, v.InferOutput<V>][] = [];
      for (const [key, value] of Object.entries(raw)) {
        const parsedName = v.safeParse(name, key);
        const parsed = v.safeParse(getValueSchema(key), value);
        // Reject two spellings that normalise to the same name, because one value would be lost.
        const isValidName = parsedName.success && !entries.some(([other]) => other === parsedName.output);
        if (isValidName && parsed.success) {
          entries.push([parsedName.output, parsed.output]);
        } else {
          // The error message displays this value, so it is the name if the name is invalid.
          const found = isValidName || value === undefined ? value : key;
          const inner = isValidName && isTable(value) && parsed.issues ? getIssuePath(parsed.issues[0]) : [];
          // For an invalid name in a nested table, the message describes that table.
          const rest = inner.some((item) => item.value === item.key) ? [] : inner;
          addIssue({ path: [{ type: "object", origin: "value", input: raw, key, value: found }, ...rest] });
        }
      }
      return Object.fromEntries(entries);
    }),
    v.metadata({ name, getValueSchema }),
  );

/** A part of a key, in canonical form. */
export const keyPart = v.pipe(
  v.string(),
  v.check((raw) => parseKeyPart(raw) !== undefined),
  v.transform((raw) => {
    const part = parseKeyPart(raw);
    return part === undefined ? raw : part.text;
  }),
);

export const keySchema = v.pipe(
  uniqueList(keyPart, KEY_PARTS_MAX),
  v.check((parts) => hasUniqueItems(parts) && (parts.length === 1 || !parts.includes("all"))),
);

export const headerPart = v.pipe(
  keyPart,
  v.check((part) => part.startsWith("header:")),
);
export const RESPONSE_PREFIX = "response-";
/** The prefix of a `cost.by` that names a field in a JSON response. */
export const RESPONSE_JSON_PREFIX = `${RESPONSE_PREFIX}json:`;
/** `response-json:usage.total_tokens`: the path to a field in nested objects. */
const RESPONSE_FIELD_PATTERN = /^response-json:[^.\s"\\]{1,64}(\.[^.\s"\\]{1,64}){0,7}$/;
export const responseHeaderPart = v.pipe(
  v.string(),
  v.check((raw) => raw.startsWith(RESPONSE_PREFIX)),
  v.transform((raw) => raw.slice(RESPONSE_PREFIX.length)),
  headerPart,
  v.transform((part) => `${RESPONSE_PREFIX}${part}`),
);
/** `header:NAME` of the request, or `response-header:NAME` of its response, with the name in lower case. */
export const costPartSchema = v.union([
  headerPart,
  responseHeaderPart,
  v.pipe(v.string(), v.regex(RESPONSE_FIELD_PATTERN)),
]);
export const PLAN_KINDS: readonly KeyPartKind[] = KEY_PART_KINDS.filter(
  (kind) => KEY_PART_TRAITS[kind].selectsPlans,
);
export const planPart = v.pipe(
  keyPart,
  v.check((part) => findPartTraits(part)?.selectsPlans === true),
);
/** The part of a request that selects a plan. Clients must not be able to choose its value freely. */
export const planPartSchema = v.union([v.literal("code"), planPart]);

/** An entry of `allow` or `deny`, such as `192.0.2.7`, `2001:db8::/32` or `header:x-api-key=secret`. */
const accessEntry = v.pipe(
  v.string(),
  v.maxLength(MATCH_VALUE_MAX),
  v.check((raw) => parseIpRange(raw) !== undefined || parseHeaderEntry(raw) !== undefined),
);
export const accessListSchema = v.pipe(v.array(accessEntry), v.maxLength(ACCESS_LIST_MAX));

/** Parses `header:NAME=VALUE` and lower-cases the name. Returns `undefined` for anything else. */
export function parseHeaderEntry(raw: string): { readonly name: string; readonly value: string } | undefined {
  const equals = raw.indexOf("=");
  const part = parseKeyPart(raw.slice(0, Math.max(0, equals)));
  const headerValue = raw.slice(equals + 1);
  return part?.kind === "header" && headerValue !== "" ? { name: part.name, value: headerValue } : undefined;
}

export const limitSchema = integer(0, LIMIT_MAX);

export const planLimitSchema = v.pipe(
  v.union([limitSchema, v.literal("unlimited")]),
  v.transform(decodeLimit),
);

const planWithWindowSchema = v.strictObject({ limit: planLimitSchema, window: v.picklist(CALENDAR_UNITS) });

/** A plan's limit, or its limit and its own window. */
const planSchema = v.union([planLimitSchema, planWithWindowSchema]);

type Plan = v.InferOutput<typeof planSchema>;
type Plans = Readonly<Record<string, Plan>>;

/** Plans whose names are patterns, in the form of value-pattern.ts. */
export const patternPlansSchema = record(
  v.pipe(v.string(), v.transform(parseValuePattern), v.check(isPattern)),
  () => planSchema,
);

/**
 * Plans, and the part of a request that selects them. A plan can have any name except `by`, and except `like`
 * if that is a table.
 */
export const plansSchema = (fields: {
  readonly by: v.GenericSchema<unknown, string>;
  readonly like: { readonly wrapped: v.GenericSchema<unknown, number | Plans> };
}) =>
  v.pipe(
    record(v.string(), (name): v.GenericSchema<unknown, string | Plan | Plans> => {
      if (name === PLAN_SELECTOR_FIELD) {
        return fields.by;
      }
      return name === PLAN_PATTERNS_FIELD ? fields.like.wrapped : planSchema;
    }),
    v.check(({ by }) => by !== undefined),
    v.transform(({ by, like, ...exactPlans }) => {
      // The first matching plan applies, so patterns come after exact names.
      const likePlans = typeof like === "object" ? like : like === undefined ? {} : { like };
      return { by: by as string, plans: { ...exactPlans, ...likePlans } as Plans };
    }),
    v.check(({ plans }) => {
      const { length } = Object.keys(plans);
      return length >= 1 && length <= PLANS_MAX;
    }),
  );

export const statusSchema = v.union([
  integer(200, 599),
  v.pipe(
    v.string(),
    v.regex(/^[2-5][xX][xX]$/),
    v.transform((raw) => Number(raw[0])),
  ),
]);

export const windowSchema = v.union([durationSchema(WINDOW_MIN, WINDOW_MAX), v.picklist(CALENDAR_UNITS)]);
