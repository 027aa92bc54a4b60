/**
 * The fields of a rule in `[[vars.RULES]]`, with their ranges and defaults. `rule.ts` parses rules with this
 * schema.
 */

import * as v from "valibot";
import { CONFIGURED_ALGORITHM_NAMES, DEFAULT_ALGORITHM } from "../algorithms/table.ts";
import { CALENDAR_UNITS, isTimeZone } from "../calendar.ts";
import { parseKeyPart } from "../request/key-parts.ts";
import { type DurationMs, durationMs, formatDuration, parseDuration } from "../time.ts";
import { parseIpRange } from "./ip-ranges.ts";
import { findPatternError, RULE_PATH_MAX } from "./path-pattern.ts";
import { isPattern, parseValuePattern } from "./value-pattern.ts";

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
/** With a longer window, a client's objects and rows would be kept for months. */
export const WINDOW_MAX: DurationMs = durationMs(30 * 86_400_000);
/** Isolates use 32-bit counters, and an entry may hold twice the limit. */
export const LIMIT_MAX = 1_000_000_000;
/**
 * Owners compute `2 × limit × window` and `(limit + burst) × window` (in ms) with integers, which are exact
 * below 2^53. The rest is headroom.
 */
export const LIMIT_TIMES_WINDOW_MAX = 2 ** 51;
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
/** The usual prefix length for a home or a server. */
export const IPV6_PREFIX_DEFAULT = 64;
/** The maximum length of `action.body`, in characters. Rules have to fit into a 5 KB variable. */
export const BODY_MAX = 4_096;
/** The field in `limits` that selects the plan. All other fields are plans. */
export const PLAN_SELECTOR_FIELD = "by";
/** The field in `limits` for plans whose names are patterns. */
export const PLAN_PATTERNS_FIELD = "like";

const ON_FAILURE = ["local", "open", "closed"] as const;
const ALIGN = ["key", "clock"] as const;
const SPREAD = ["auto", "off"] as const;
const MODES = ["enforce", "shadow"] as const;
const OVER = ["deny", "wait"] as const;
const MISSING = ["ip", "skip", "deny"] as const;
const ACTIONS = ["deny", "tag"] as const;

/** A token (RFC 9110 §5.6.2). Tokens need no escapes in a string of RFC 9651. */
const TOKEN = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;

const formatChoices = (values: readonly string[]): string => {
  const quoted = values.map((value) => `"${value}"`);
  return quoted.length === 1 ? `${quoted[0]}` : `${quoted.slice(0, -1).join(", ")} or ${quoted.at(-1)}`;
};
const describeDurationRange = (min: DurationMs, max: DurationMs, examples: string): string =>
  `a duration from "${formatDuration(min)}" to "${formatDuration(max)}", such as ${examples}`;

const describeAccessList = (effect: string): string =>
  `a list of at most ${ACCESS_LIST_MAX} addresses, ranges such as "192.0.2.0/24" or "2001:db8::/32", and "header:NAME=VALUE", ${effect}`;

const describeValueTable = (noun: string): string =>
  `a table of ${noun} names and the value each must have, or a list of values, or "*" for any, or { like = "acme-*" }`;

const CALENDAR_WINDOW = `${describeDurationRange(WINDOW_MIN, WINDOW_MAX, '"10s", "1m" or "1.5h"')}; or "day" or "month", which begin at midnight`;

/**
 * A description of each field's valid values, by the field's dotted path. Error messages and the JSON Schema
 * use these texts.
 */
export const EXPECTED_VALUES = {
  name: `a token of 1 to ${RULE_NAME_MAX} characters (letters, digits, !#$%&'*+-.^_\`|~), for it goes into headers`,
  match:
    'a table such as { path = "/login", methods = ["POST"] }, with path, methods, hosts, headers, query, country, asn and not; or false for no requests, only callers by name',
  "match.path": `a path from "/" on, at most ${RULE_PATH_MAX} characters, as URLPattern has it: "*" for any characters, ":name" for those up to the next "/", "{…}?" for what may be left out, "\\" before what is meant as it stands; written plainly (no %, # or dot segments), without regular expressions "(…)" and groups that repeat, and without a query, which belongs in match.query`,
  "match.methods": "a list of methods in upper case, without repetition; left out, all methods",
  "match.hosts": `a list of 1 to ${MATCH_LIST_MAX} host names in lower case without a port, such as "example.com", or "*.example.com" for all below it`,
  "match.headers": describeValueTable("header"),
  "match.query": describeValueTable("parameter"),
  "match.country": `a list of 1 to ${MATCH_LIST_MAX} countries, two upper-case letters each, such as ["DE", "FR"]`,
  "match.asn": `a list of 1 to ${MATCH_LIST_MAX} network numbers, such as [13335]`,
  "match.not": "a table of the same fields: requests that it matches are not covered",
  key: `a list of 1 to ${KEY_PARTS_MAX} different parts: "ip", "header:NAME", "cookie:NAME", "query:NAME", "path", "host", "method", "country", "asn" or, alone, "all"`,
  ipv6_prefix: `a whole number from ${IPV6_PREFIX_MIN} to ${IPV6_PREFIX_MAX}`,
  limit: `a whole number up to ${LIMIT_MAX}; 0 denies every request`,
  window: CALENDAR_WINDOW,
  time_zone: 'a time zone such as "Europe/Berlin", only with window = "day" or "month"',
  threshold: '"auto", or a whole number from 1 to the limit',
  excess_max: 'a share of the limit above 0 and up to 1, only with threshold = "auto"',
  lease: `"auto", 0, or a share of what is left, up to ${LEASE_MAX}; 0 with algorithm = "token-bucket"`,
  grace: '"auto", or a whole number from 0 to what is left of the limit above threshold - 1',
  algorithm: formatChoices(CONFIGURED_ALGORITHM_NAMES),
  hold_max: `${describeDurationRange(WINDOW_MIN, WINDOW_MAX, '"30s" or "10m"')}, only with algorithm = "concurrent"`,
  burst: `a whole number from 1 to ${LIMIT_MAX}, only with algorithm = "token-bucket"`,
  cost: 'a whole number from 1 to the limit, or to the burst of a token bucket; or a table such as { by = "header:x-cost", max = 10 }',
  "cost.by":
    '"header:NAME", or for what only the answer says "response-header:NAME" or "response-json:NAME", such as "response-json:usage.total_tokens"',
  "cost.max":
    "a whole number from 1 to the limit, or to the burst of a token bucket; of what the answer says, to 100 times the limit",
  "cost.hold": "a whole number from 1 to max, only with a cost that the answer says",
  count:
    'a table such as { status = [401, 403] } or { headers = { x-login = "failed" } }: what an answer has to be, with one of them at least',
  "count.status": `a status from 200 to 599, a class such as "4xx", or a list of 1 to ${MATCH_LIST_MAX} of them`,
  "count.headers": `a table of headers and what each has to be, a text of at most ${MATCH_VALUE_MAX} characters or a list of them; "*" for any value`,
  missing: formatChoices(MISSING),
  limits: `a table such as { by = "header:x-plan", free = 100, pro = 1000 }, with 1 to ${PLANS_MAX} plans`,
  "limits.like": 'a table such as { "acme-*" = 500 }',
  "limits.by":
    '"code", "header:NAME", "country", "asn", "host", "path" or "method": what a client writes at will, a cookie or a parameter, may not choose its limit',
  allow: describeAccessList("that the rule does not cover"),
  deny: describeAccessList("that are refused"),
  candidate:
    'a table such as { limit = 10, window = "1m" }: another limit that is counted beside the rule\'s own and denies nothing',
  "candidate.limit": `a whole number from 1 to ${LIMIT_MAX}`,
  "candidate.window": CALENDAR_WINDOW,
  action:
    'a table such as { kind = "deny", status = 429, body = "…", content_type = "text/plain" } or { kind = "tag", header = "x-over-limit" }',
  "action.kind": formatChoices(ACTIONS),
  "action.status": 'a whole number from 400 to 599, with kind = "deny"',
  "action.body": `a text of at most ${BODY_MAX} characters, with kind = "deny"`,
  "action.content_type": 'a media type such as "text/html", with kind = "deny" and a body',
  "action.header": 'the name of a header, with kind = "tag"; it is taken off requests that come with it',
  block_for: `${describeDurationRange(BLOCK_FOR_MIN, BLOCK_FOR_MAX, '"30s" or "10m"')}; or a list of 1 to ${BLOCK_STEPS_MAX} of them`,
  warn_at: "a share of the limit above 0 and up to 1",
  over: formatChoices(OVER),
  wait_max: describeDurationRange(WINDOW_MIN, WAIT_FOR_MAX, '"10s"'),
  owners: `a power of two from 1 to ${OWNERS_MAX}; left out, an owner for each key`,
  on_failure: formatChoices(ON_FAILURE),
  deadline: `"auto", or ${describeDurationRange(DEADLINE_MIN, DEADLINE_MAX, '"250ms" or "1s"')}`,
  align: formatChoices(ALIGN),
  strict: `true, false, or how many isolates from 1 to ${SOURCES_MAX}: all mean threshold = 1; not with algorithm = "token-bucket", not with threshold = "auto"`,
  spread: formatChoices(SPREAD),
  mode: formatChoices(MODES),
  usage: "true or false",
} as const;

/** The dotted path of a field. */
export type Field = keyof typeof EXPECTED_VALUES;

/** True for a TOML table. */
export const isTable = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Date);

const positive = v.pipe(v.number(), v.safeInteger(), v.minValue(1));

const isPowerOfTwo = (value: number): boolean => (value & (value - 1)) === 0;

const isPathPattern = (path: string): boolean => findPatternError(path) === undefined;

export const durationSchema = (min: DurationMs, max: DurationMs) =>
  v.pipe(
    v.string(),
    v.transform(parseDuration),
    v.check((length) => length !== undefined && length >= min && length <= max),
    // The check above excludes `undefined`, but the type checker does not know that.
    v.transform((length) => length ?? min),
  );

/** A list of 1 to `max` unique items. */
const uniqueList = <const S extends v.GenericSchema>(item: S, max: number) =>
  v.pipe(
    v.array(item),
    v.minLength(1),
    v.maxLength(max),
    v.check((list) => new Set(list).size === list.length),
  );

const method = v.pipe(v.string(), v.maxLength(RULE_NAME_MAX), v.regex(TOKEN), v.regex(/^[^a-z]+$/));
const path = v.pipe(v.string(), v.check(isPathPattern));
/** A host in the form of `URL.hostname`: `example.com`, `*.example.com`, `127.0.0.1`, `[::1]`. */
const host = v.pipe(v.string(), v.maxLength(255), v.regex(/^(\*\.)?[a-z0-9._-]+$|^\[[0-9a-f:.]+\]$/));
const headerName = v.pipe(
  v.string(),
  v.maxLength(RULE_NAME_MAX),
  v.regex(TOKEN),
  v.transform((name) => name.toLowerCase()),
);
const value = v.pipe(v.string(), v.maxLength(MATCH_VALUE_MAX));
const values = v.union([
  v.pipe(
    value,
    v.transform((item) => [item]),
  ),
  uniqueList(value, MATCH_LIST_MAX),
]);

/**
 * The accepted values of a header or query parameter: literal values, or patterns such as
 * `{ like = "acme-*" }`.
 */
const valueCondition = v.union([
  values,
  v.pipe(
    v.strictObject({ like: values }),
    v.transform(({ like }) => like.map(parseValuePattern)),
    v.check((patterns) => patterns.every(isPattern)),
  ),
]);

/** Checked first, because valibot's object() would also accept a list or a date. */
const table = v.custom<Record<string, unknown>>(isTable);

/**
 * A table with user-defined field names. valibot's `record` is not used, because it silently drops
 * `constructor` and `__proto__`. A rule that lost its condition in that way would cover every request.
 */
const record = <N extends v.GenericSchema<unknown, string>, V extends v.GenericSchema>(
  name: N,
  getValueSchema: (name: string) => V,
) =>
  v.pipe(
    table,
    v.rawTransform(({ dataset: { value: raw }, addIssue, NEVER }) => {
      const entries: [string, v.InferOutput<V>][] = [];
      for (const [key, value] of Object.entries(raw)) {
        const parsedName = v.safeParse(name, key);
        const parsed = v.safeParse(getValueSchema(key), value);
        // Reject two spellings that normalise to the same name, because one value would be lost.
        const isValidName = parsedName.success && !entries.some(([other]) => other === parsedName.output);
        if (isValidName && parsed.success) entries.push([parsedName.output, parsed.output]);
        else
          addIssue({
            path: [{ type: "object", origin: isValidName ? "value" : "key", input: raw, key, value }],
          });
      }
      return entries.length === Object.keys(raw).length ? Object.fromEntries(entries) : NEVER;
    }),
  );

const conditions = {
  path: v.optional(
    v.union([
      v.pipe(
        path,
        v.transform((item) => [item]),
      ),
      uniqueList(path, MATCH_LIST_MAX),
    ]),
  ),
  methods: v.optional(uniqueList(method, MATCH_LIST_MAX)),
  hosts: v.optional(uniqueList(host, MATCH_LIST_MAX)),
  headers: v.optional(record(headerName, () => valueCondition)),
  query: v.optional(record(v.pipe(v.string(), v.minLength(1), v.maxLength(128)), () => valueCondition)),
  country: v.optional(uniqueList(v.pipe(v.string(), v.regex(/^[A-Z][A-Z0-9]$/)), MATCH_LIST_MAX)),
  asn: v.optional(
    uniqueList(v.pipe(v.number(), v.safeInteger(), v.minValue(1), v.maxValue(2 ** 32 - 1)), MATCH_LIST_MAX),
  ),
};

/** A part of a key, in canonical form. */
const keyPart = v.pipe(
  v.string(),
  v.check((raw) => parseKeyPart(raw) !== undefined),
  v.transform((raw) => {
    const part = parseKeyPart(raw);
    return part === undefined ? raw : part.text;
  }),
);

const key = v.pipe(
  uniqueList(keyPart, KEY_PARTS_MAX),
  v.check((parts) => new Set(parts).size === parts.length && (parts.length === 1 || !parts.includes("all"))),
);

const headerPart = v.pipe(
  keyPart,
  v.check((part) => part.startsWith("header:")),
);
const RESPONSE_PREFIX = "response-";
/** The prefix of a `cost.by` that names a field in a JSON response. */
export const RESPONSE_JSON_PREFIX = `${RESPONSE_PREFIX}json:`;
/** `response-json:usage.total_tokens`: the path to a field in nested objects. */
export const RESPONSE_FIELD_PATTERN = /^response-json:[^.\s"\\]{1,64}(\.[^.\s"\\]{1,64}){0,7}$/;
/** `header:NAME` of the request, or `response-header:NAME` of its response, with the name in lower case. */
const costPart = v.union([
  headerPart,
  v.pipe(
    v.string(),
    v.startsWith(RESPONSE_PREFIX),
    v.transform((raw) => raw.slice(RESPONSE_PREFIX.length)),
    headerPart,
    v.transform((part) => `${RESPONSE_PREFIX}${part}`),
  ),
  v.pipe(v.string(), v.regex(RESPONSE_FIELD_PATTERN)),
]);
/** The part of a request that selects a plan. Clients must not be able to choose its value freely. */
const planPart = v.union([
  v.literal("code"),
  v.pipe(
    keyPart,
    v.check(
      (part) => part.startsWith("header:") || ["country", "asn", "host", "path", "method"].includes(part),
    ),
  ),
]);

/** An entry of `allow` or `deny`, such as `192.0.2.7`, `2001:db8::/32` or `header:x-api-key=secret`. */
const accessEntry = v.pipe(
  v.string(),
  v.maxLength(MATCH_VALUE_MAX),
  v.check((raw) => parseIpRange(raw) !== undefined || parseHeaderEntry(raw) !== undefined),
);
const accessList = v.pipe(v.array(accessEntry), v.maxLength(ACCESS_LIST_MAX));

/** Parses `header:NAME=VALUE` and lower-cases the name. Returns `undefined` for anything else. */
export function parseHeaderEntry(raw: string): { readonly name: string; readonly value: string } | undefined {
  const equals = raw.indexOf("=");
  const part = parseKeyPart(raw.slice(0, Math.max(0, equals)));
  const headerValue = raw.slice(equals + 1);
  return part?.kind === "header" && headerValue !== "" ? { name: part.name, value: headerValue } : undefined;
}

const limit = v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(LIMIT_MAX));
const limitAbove0 = v.pipe(positive, v.maxValue(LIMIT_MAX));

type Plans = Readonly<Record<string, number>>;

/** Plans whose names are patterns, in the form of value-pattern.ts. */
const patternPlans = record(
  v.pipe(v.string(), v.transform(parseValuePattern), v.check(isPattern)),
  () => limit,
);

/**
 * Plans, and the part of a request that selects them. A plan can have any name except `by`, and except `like`
 * if that is a table.
 */
const limits = v.pipe(
  record(v.string(), (name): v.GenericSchema<unknown, string | number | Plans> => {
    if (name === PLAN_SELECTOR_FIELD) return planPart;
    return name === PLAN_PATTERNS_FIELD ? v.union([limit, patternPlans]) : limit;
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

const action = v.pipe(
  v.pipe(
    table,
    v.variant("kind", [
      v.object({
        kind: v.literal("deny"),
        status: v.optional(v.pipe(v.number(), v.safeInteger(), v.minValue(400), v.maxValue(599)), 429),
        body: v.optional(v.pipe(v.string(), v.maxLength(BODY_MAX))),
        content_type: v.optional(
          v.pipe(v.string(), v.maxLength(128), v.regex(/^[\w.+-]+\/[\w.+-]+(; ?[\w.-]+=[\w.-]+)*$/)),
        ),
      }),
      v.object({
        kind: v.literal("tag"),
        header: v.optional(headerName, "x-over-limit"),
      }),
    ]),
  ),
);

const status = v.union([
  v.pipe(v.number(), v.safeInteger(), v.minValue(200), v.maxValue(599)),
  v.pipe(
    v.string(),
    v.regex(/^[2-5]xx$/i),
    v.transform((raw) => Number(raw[0])),
  ),
]);

/**
 * The responses that a rule charges. At least one condition is required, because the field would otherwise
 * have no effect.
 */
const responseCondition = v.pipe(
  table,
  v.object({
    status: v.optional(
      v.union([
        v.pipe(
          status,
          v.transform((item) => [item]),
        ),
        uniqueList(status, MATCH_LIST_MAX),
      ]),
    ),
    headers: v.optional(
      v.pipe(
        record(headerName, () => values),
        v.check((headers) => Object.keys(headers).length > 0),
      ),
    ),
  }),
  v.check((condition) => condition.status !== undefined || condition.headers !== undefined),
);

const banDuration = durationSchema(BLOCK_FOR_MIN, BLOCK_FOR_MAX);

const window = v.union([durationSchema(WINDOW_MIN, WINDOW_MAX), v.picklist(CALENDAR_UNITS)]);

/**
 * A rule as configured, with fields in snake_case. This schema ignores unknown fields, and `rule.ts` reports
 * all of them together.
 */
export const ruleSchema = v.object({
  name: v.pipe(v.string(), v.maxLength(RULE_NAME_MAX), v.regex(TOKEN)),
  match: v.optional(
    v.pipe(table, v.object({ ...conditions, not: v.optional(v.pipe(table, v.object(conditions))) })),
    {},
  ),
  key: v.optional(key, ["ip"]),
  missing: v.optional(v.picklist(MISSING), "ip"),
  ipv6_prefix: v.optional(
    v.pipe(v.number(), v.safeInteger(), v.minValue(IPV6_PREFIX_MIN), v.maxValue(IPV6_PREFIX_MAX)),
    IPV6_PREFIX_DEFAULT,
  ),
  limit,
  limits: v.optional(limits),
  window,
  time_zone: v.optional(v.pipe(v.string(), v.check(isTimeZone)), "UTC"),
  threshold: v.optional(v.union([v.literal("auto"), positive])),
  excess_max: v.optional(v.pipe(v.number(), v.gtValue(0), v.maxValue(1))),
  lease: v.optional(
    v.union([v.literal("auto"), v.pipe(v.number(), v.minValue(0), v.maxValue(LEASE_MAX))]),
    "auto",
  ),
  grace: v.optional(
    v.union([v.literal("auto"), v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(LIMIT_MAX))]),
  ),
  algorithm: v.optional(v.picklist(CONFIGURED_ALGORITHM_NAMES), DEFAULT_ALGORITHM),
  hold_max: v.optional(durationSchema(WINDOW_MIN, WINDOW_MAX)),
  burst: v.optional(limitAbove0),
  cost: v.optional(
    v.union([positive, v.pipe(table, v.object({ by: costPart, max: positive, hold: v.optional(positive) }))]),
    1,
  ),
  count: v.optional(responseCondition),
  block_for: v.optional(
    v.union([banDuration, v.pipe(v.array(banDuration), v.minLength(1), v.maxLength(BLOCK_STEPS_MAX))]),
  ),
  warn_at: v.optional(v.pipe(v.number(), v.gtValue(0), v.maxValue(1))),
  over: v.optional(v.picklist(OVER), "deny"),
  wait_max: v.optional(durationSchema(WINDOW_MIN, WAIT_FOR_MAX), "10s"),
  owners: v.optional(v.pipe(positive, v.maxValue(OWNERS_MAX), v.check(isPowerOfTwo))),
  on_failure: v.optional(v.picklist(ON_FAILURE), "local"),
  deadline: v.optional(v.union([v.literal("auto"), durationSchema(DEADLINE_MIN, DEADLINE_MAX)]), "auto"),
  align: v.optional(v.picklist(ALIGN), "key"),
  strict: v.optional(v.union([v.boolean(), v.pipe(positive, v.maxValue(SOURCES_MAX))]), false),
  spread: v.optional(v.picklist(SPREAD), "off"),
  mode: v.optional(v.picklist(MODES), "enforce"),
  usage: v.optional(v.boolean(), false),
  allow: v.optional(accessList, []),
  deny: v.optional(accessList, []),
  candidate: v.optional(v.pipe(table, v.object({ limit: limitAbove0, window }))),
  action: v.optional(action, { kind: "deny" }),
});

/** The result of `ruleSchema`: defaults are filled in, durations are in milliseconds. */
export type RuleConfig = v.InferOutput<typeof ruleSchema>;

/** The conditions in `match`, or in its `not`. */
export type ConditionsConfig = Omit<RuleConfig["match"], "not">;
