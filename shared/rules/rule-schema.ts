/**
 * The fields of a rule in `[[vars.RULES]]`, with their limits and defaults. `rule.ts` reads rules with this
 * schema.
 */
import * as v from "valibot";
import { CALENDAR_UNITS, isTimeZone } from "../calendar.ts";
import { readKeyPart } from "../request/key-parts.ts";
import { type DurationMs, durationMs, formatDuration, parseDuration } from "../time.ts";
import { ALGORITHM_NAMES } from "./algorithm-names.ts";
import { readIpRange } from "./ip-ranges.ts";
import { patternProblem, RULE_PATH_MAX } from "./path-pattern.ts";
import { isPattern, patternOf } from "./value-pattern.ts";

/** Isolates that an owner lists individually for one client. */
export const SOURCES_MAX = 512;

/**
 * Rules in one deployment. Every request is matched against all of them, and a variable of 5 KB holds about
 * 40.
 */
export const RULES_MAX = 64;
/** The name appears in two headers of every response. */
export const RULE_NAME_MAX = 64;
/** A shorter window would end before an announcement has reached all isolates. */
export const WINDOW_MIN: DurationMs = durationMs(1_000);
/** With a longer window, a client's objects and rows would be kept for months. */
export const WINDOW_MAX: DurationMs = durationMs(30 * 86_400_000);
/** Isolates count in 32 bits, and an entry may hold twice the limit. */
export const LIMIT_MAX = 1_000_000_000;
/**
 * Owners compute `2 × limit × window` and `(limit + burst) × window` (in ms) with whole numbers, which are
 * exact below 2^53. The rest is headroom.
 */
export const LIMIT_TIMES_WINDOW_MAX = 2 ** 51;
/** The longest time in which an empty bucket may fill. Its row is kept that long. */
export const REFILL_MAX: DurationMs = durationMs(90 * 86_400_000);
/** A shorter block would end before an announcement has reached all isolates. */
export const BLOCK_FOR_MIN: DurationMs = durationMs(1_000);
/** With a longer block, objects and rows of clients that have left would be kept for months. */
export const BLOCK_FOR_MAX: DurationMs = durationMs(30 * 86_400_000);
/** Lengths of blocks that grow. A client's row is kept until it has come down all the steps. */
export const BLOCK_STEPS_MAX = 5;
/** Callers give up long before this, and each request that waits calls its owner every few seconds. */
export const WAIT_FOR_MAX: DurationMs = durationMs(60_000);
/** Shared owner objects of one rule. With more of them, sharing saves nothing. */
export const OWNERS_MAX = 4_096;
/** Owners on other continents cannot answer faster than this. */
export const DEADLINE_MIN: DurationMs = durationMs(10);
/** Clients give up after about this time. */
export const DEADLINE_MAX: DurationMs = durationMs(10_000);
/** The default threshold. A lower limit reduces it. */
export const THRESHOLD_DEFAULT = 4;
/** The default excess with an automatic threshold, as a share of the limit. */
export const EXCESS_DEFAULT = 0.05;
/** The largest share of the remaining quota that may be lent at once. At least half stays for others. */
export const LEASE_MAX = 0.5;
/** Parts of one key. Each is read from every request that the rule covers. */
export const KEY_PARTS_MAX = 8;
/** Values in one list of `match`. */
export const MATCH_LIST_MAX = 256;
/** The longest value to compare headers and parameters with. */
export const MATCH_VALUE_MAX = 512;
/** Entries of an `allow` or `deny` list. Addresses are found by bisection, header values by one lookup. */
export const ACCESS_LIST_MAX = 2_000;
/** Plans of one rule. Each is counted like a separate rule. */
export const PLANS_MAX = 16;
/** Rules with all their plans and candidates. Every isolate keeps a compiled form of each. */
export const VARIANTS_MAX = 256;
/**
 * Limits of the IPv6 prefix that identifies a client. Providers assign a /48 to a /64, or a single address.
 */
export const IPV6_PREFIX_MIN = 32;
export const IPV6_PREFIX_MAX = 128;
/** The usual prefix of homes and servers. */
export const IPV6_PREFIX_DEFAULT = 64;
/** The largest body of a denial, in bytes. Rules have to fit into a variable of 5 KB. */
export const BODY_MAX = 4_096;
/** The field in `limits` that selects the plan. All other fields are plans. */
export const PLAN_PART = "by";
/** The field in `limits` for plans whose names are patterns. */
export const PLANS_ALIKE = "like";

const ALGORITHMS = [...ALGORITHM_NAMES, "concurrent"] as const;
const ON_FAILURE = ["local", "open", "closed"] as const;
const ALIGN = ["key", "clock"] as const;
const SPREAD = ["auto", "off"] as const;
const MODES = ["enforce", "shadow"] as const;
const OVER = ["deny", "wait"] as const;
const MISSING = ["ip", "skip", "deny"] as const;
const ACTIONS = ["deny", "tag"] as const;

/** A token (RFC 9110 §5.6.2). Tokens need no escapes in a string of RFC 9651. */
const TOKEN = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;

const listed = (values: readonly string[]): string => {
  const quoted = values.map((value) => `"${value}"`);
  return quoted.length === 1 ? `${quoted[0]}` : `${quoted.slice(0, -1).join(", ")} or ${quoted.at(-1)}`;
};
const span = (min: DurationMs, max: DurationMs, examples: string): string =>
  `a duration from "${formatDuration(min)}" to "${formatDuration(max)}", such as ${examples}`;

const accessList = (which: string): string =>
  `a list of at most ${ACCESS_LIST_MAX} addresses, ranges such as "192.0.2.0/24" or "2001:db8::/32", and "header:NAME=VALUE", ${which}`;

const valueTable = (what: string): string =>
  `a table of ${what} names and the value each must have, or a list of values, or "*" for any, or { like = "acme-*" }`;

const CALENDAR_WINDOW = `${span(WINDOW_MIN, WINDOW_MAX, '"10s", "1m" or "1.5h"')}; or "day" or "month", which begin at midnight`;

/** Every field by its dotted path, with its allowed values in words. */
export const ALLOWED = {
  name: `a token of 1 to ${RULE_NAME_MAX} characters (letters, digits, !#$%&'*+-.^_\`|~), for it goes into headers`,
  match:
    'a table such as { path = "/login", methods = ["POST"] }, with path, methods, hosts, headers, query, country, asn and not; or false for no requests, only callers by name',
  "match.path": `a path from "/" on, at most ${RULE_PATH_MAX} characters, as URLPattern has it: "*" for any characters, ":name" for those up to the next "/", "{…}?" for what may be left out, "\\" before what is meant as it stands; written plainly (no %, # or dot segments), without regular expressions "(…)" and groups that repeat, and without a query, which belongs in match.query`,
  "match.methods": "a list of methods in upper case, without repetition; left out, all methods",
  "match.hosts": `a list of 1 to ${MATCH_LIST_MAX} host names in lower case without a port, such as "example.com", or "*.example.com" for all below it`,
  "match.headers": valueTable("header"),
  "match.query": valueTable("parameter"),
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
  algorithm: listed(ALGORITHMS),
  hold_max: `${span(WINDOW_MIN, WINDOW_MAX, '"30s" or "10m"')}, only with algorithm = "concurrent"`,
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
  missing: listed(MISSING),
  limits: `a table such as { by = "header:x-plan", free = 100, pro = 1000 }, with 1 to ${PLANS_MAX} plans`,
  "limits.like": 'a table such as { "acme-*" = 500 }',
  "limits.by":
    '"code", "header:NAME", "country", "asn", "host", "path" or "method": what a client writes at will, a cookie or a parameter, may not choose its limit',
  allow: accessList("that the rule does not cover"),
  deny: accessList("that are refused"),
  candidate:
    'a table such as { limit = 10, window = "1m" }: another limit that is counted beside the rule\'s own and denies nothing',
  "candidate.limit": `a whole number from 1 to ${LIMIT_MAX}`,
  "candidate.window": CALENDAR_WINDOW,
  action:
    'a table such as { kind = "deny", status = 429, body = "…", content_type = "text/plain" } or { kind = "tag", header = "x-over-limit" }',
  "action.kind": listed(ACTIONS),
  "action.status": 'a whole number from 400 to 599, with kind = "deny"',
  "action.body": `a text of at most ${BODY_MAX} characters, with kind = "deny"`,
  "action.content_type": 'a media type such as "text/html", with kind = "deny" and a body',
  "action.header": 'the name of a header, with kind = "tag"; it is taken off requests that come with it',
  block_for: `${span(BLOCK_FOR_MIN, BLOCK_FOR_MAX, '"30s" or "10m"')}; or a list of 1 to ${BLOCK_STEPS_MAX} of them`,
  warn_at: "a share of the limit above 0 and up to 1",
  over: listed(OVER),
  wait_max: span(WINDOW_MIN, WAIT_FOR_MAX, '"10s"'),
  owners: `a power of two from 1 to ${OWNERS_MAX}; left out, an owner for each key`,
  on_failure: listed(ON_FAILURE),
  deadline: `"auto", or ${span(DEADLINE_MIN, DEADLINE_MAX, '"250ms" or "1s"')}`,
  align: listed(ALIGN),
  strict: `true, false, or how many isolates from 1 to ${SOURCES_MAX}: all mean threshold = 1; not with algorithm = "token-bucket", not with threshold = "auto"`,
  spread: listed(SPREAD),
  mode: listed(MODES),
  usage: "true or false",
} as const;

/** The dotted path of a field. */
export type Field = keyof typeof ALLOWED;

/** True for a TOML table. */
export const isTable = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Date);

const positive = v.pipe(v.number(), v.safeInteger(), v.minValue(1));

const isPowerOfTwo = (value: number): boolean => (value & (value - 1)) === 0;

const isPathPattern = (path: string): boolean => patternProblem(path) === undefined;

export const duration = (min: DurationMs, max: DurationMs) =>
  v.pipe(
    v.string(),
    v.transform(parseDuration),
    v.check((length) => length !== undefined && length >= min && length <= max),
    // The check above excludes `undefined`, but the type checker does not know that.
    v.transform((length) => length ?? min),
  );

/** A list of 1 to `max` different items. */
const distinct = <const S extends v.GenericSchema>(item: S, max: number) =>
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
    v.transform((one) => [one]),
  ),
  distinct(value, MATCH_LIST_MAX),
]);

/** Accepted values of a header or parameter: plain ones, or `{ like = "acme-*" }`. */
const wantedValues = v.union([
  values,
  v.pipe(
    v.strictObject({ like: values }),
    v.transform(({ like }) => like.map(patternOf)),
    v.check((patterns) => patterns.every(isPattern)),
  ),
]);

/** Checked first, because valibot's object() would also accept a list or a date. */
const table = v.custom<Record<string, unknown>>(isTable);

/**
 * A table whose field names are chosen by people. valibot's own record type ignores `constructor` and
 * `__proto__`, and a rule without its condition would cover everything.
 */
const tableOf = <N extends v.GenericSchema<unknown, string>, V extends v.GenericSchema>(
  name: N,
  valueNamed: (name: string) => V,
) =>
  v.pipe(
    table,
    v.rawTransform(({ dataset: { value: written }, addIssue, NEVER }) => {
      const read: [string, v.InferOutput<V>][] = [];
      for (const [key, value] of Object.entries(written)) {
        const named = v.safeParse(name, key);
        const parsed = v.safeParse(valueNamed(key), value);
        // If two spellings gave the same name, one value would be lost.
        const isNamed = named.success && !read.some(([other]) => other === named.output);
        if (isNamed && parsed.success) read.push([named.output, parsed.output]);
        else
          addIssue({
            path: [{ type: "object", origin: isNamed ? "value" : "key", input: written, key, value }],
          });
      }
      return read.length === Object.keys(written).length ? Object.fromEntries(read) : NEVER;
    }),
  );

const conditions = {
  path: v.optional(
    v.union([
      v.pipe(
        path,
        v.transform((one) => [one]),
      ),
      distinct(path, MATCH_LIST_MAX),
    ]),
  ),
  methods: v.optional(distinct(method, MATCH_LIST_MAX)),
  hosts: v.optional(distinct(host, MATCH_LIST_MAX)),
  headers: v.optional(tableOf(headerName, () => wantedValues)),
  query: v.optional(tableOf(v.pipe(v.string(), v.minLength(1), v.maxLength(128)), () => wantedValues)),
  country: v.optional(distinct(v.pipe(v.string(), v.regex(/^[A-Z][A-Z0-9]$/)), MATCH_LIST_MAX)),
  asn: v.optional(
    distinct(v.pipe(v.number(), v.safeInteger(), v.minValue(1), v.maxValue(2 ** 32 - 1)), MATCH_LIST_MAX),
  ),
};

/** A part of a key, in canonical form. */
const keyPart = v.pipe(
  v.string(),
  v.check((written) => readKeyPart(written) !== undefined),
  v.transform((written) => {
    const part = readKeyPart(written);
    return part === undefined ? written : part.text;
  }),
);

const key = v.pipe(
  distinct(keyPart, KEY_PARTS_MAX),
  v.check((parts) => new Set(parts).size === parts.length && (parts.length === 1 || !parts.includes("all"))),
);

const headerPart = v.pipe(
  keyPart,
  v.check((part) => part.startsWith("header:")),
);
const RESPONSE = "response-";
/** Begins the name of a field in a JSON response. */
export const RESPONSE_JSON = `${RESPONSE}json:`;
/** `response-json:usage.total_tokens`: the path to a field in nested objects. */
export const ANSWER_FIELD = /^response-json:[^.\s"\\]{1,64}(\.[^.\s"\\]{1,64}){0,7}$/;
/** `header:NAME` of the request, or `response-header:NAME` of its response, with the name in lower case. */
const costPart = v.union([
  headerPart,
  v.pipe(
    v.string(),
    v.startsWith(RESPONSE),
    v.transform((written) => written.slice(RESPONSE.length)),
    headerPart,
    v.transform((part) => `${RESPONSE}${part}`),
  ),
  v.pipe(v.string(), v.regex(ANSWER_FIELD)),
]);
/** Selects a plan. Clients must not be able to choose the value freely. */
const planPart = v.union([
  v.literal("code"),
  v.pipe(
    keyPart,
    v.check(
      (part) => part.startsWith("header:") || ["country", "asn", "host", "path", "method"].includes(part),
    ),
  ),
]);

/** `192.0.2.7`, `2001:db8::/32`, `header:x-api-key=secret`. */
const access = v.pipe(
  v.string(),
  v.maxLength(MATCH_VALUE_MAX),
  v.check((written) => readIpRange(written) !== undefined || readHeaderValue(written) !== undefined),
);
const accessListOf = v.pipe(v.array(access), v.maxLength(ACCESS_LIST_MAX));

/** Reads `header:NAME=VALUE` and puts the name in lower case; `undefined` for anything else. */
export function readHeaderValue(
  written: string,
): { readonly name: string; readonly value: string } | undefined {
  const equals = written.indexOf("=");
  const part = readKeyPart(written.slice(0, Math.max(0, equals)));
  const wanted = written.slice(equals + 1);
  return part?.kind === "header" && wanted !== "" ? { name: part.name, value: wanted } : undefined;
}

const limit = v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(LIMIT_MAX));
const limitAbove0 = v.pipe(positive, v.maxValue(LIMIT_MAX));

type Plans = Readonly<Record<string, number>>;

/** Plans whose names are patterns, in the form of value-pattern.ts. */
const alike = tableOf(v.pipe(v.string(), v.transform(patternOf), v.check(isPattern)), () => limit);

/**
 * Plans, and the part of a request that selects them. A plan can have any name except `by`, and except `like`
 * if that is a table.
 */
const limits = v.pipe(
  tableOf(v.string(), (name): v.GenericSchema<unknown, string | number | Plans> => {
    if (name === PLAN_PART) return planPart;
    return name === PLANS_ALIKE ? v.union([limit, alike]) : limit;
  }),
  v.check(({ by }) => by !== undefined),
  v.transform(({ by, like, ...named }) => {
    // The first matching plan applies, so patterns come after exact names.
    const more = typeof like === "object" ? like : like === undefined ? {} : { like };
    return { by: by as string, plans: { ...named, ...more } as Plans };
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
    v.transform((written) => Number(written[0])),
  ),
]);

/**
 * The responses that a rule charges. At least one condition is needed, as without any the field would have no
 * effect.
 */
const answers = v.pipe(
  table,
  v.object({
    status: v.optional(
      v.union([
        v.pipe(
          status,
          v.transform((one) => [one]),
        ),
        distinct(status, MATCH_LIST_MAX),
      ]),
    ),
    headers: v.optional(
      v.pipe(
        tableOf(headerName, () => values),
        v.check((wanted) => Object.keys(wanted).length > 0),
      ),
    ),
  }),
  v.check((test) => test.status !== undefined || test.headers !== undefined),
);

const block = duration(BLOCK_FOR_MIN, BLOCK_FOR_MAX);

const window = v.union([duration(WINDOW_MIN, WINDOW_MAX), v.picklist(CALENDAR_UNITS)]);

/**
 * A rule as written, with fields in snake_case. Unknown fields pass here, and `rule.ts` reports all of them
 * together.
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
  algorithm: v.optional(v.picklist(ALGORITHMS), "sliding-window"),
  hold_max: v.optional(duration(WINDOW_MIN, WINDOW_MAX)),
  burst: v.optional(limitAbove0),
  cost: v.optional(
    v.union([positive, v.pipe(table, v.object({ by: costPart, max: positive, hold: v.optional(positive) }))]),
    1,
  ),
  count: v.optional(answers),
  block_for: v.optional(
    v.union([block, v.pipe(v.array(block), v.minLength(1), v.maxLength(BLOCK_STEPS_MAX))]),
  ),
  warn_at: v.optional(v.pipe(v.number(), v.gtValue(0), v.maxValue(1))),
  over: v.optional(v.picklist(OVER), "deny"),
  wait_max: v.optional(duration(WINDOW_MIN, WAIT_FOR_MAX), "10s"),
  owners: v.optional(v.pipe(positive, v.maxValue(OWNERS_MAX), v.check(isPowerOfTwo))),
  on_failure: v.optional(v.picklist(ON_FAILURE), "local"),
  deadline: v.optional(v.union([v.literal("auto"), duration(DEADLINE_MIN, DEADLINE_MAX)]), "auto"),
  align: v.optional(v.picklist(ALIGN), "key"),
  strict: v.optional(v.union([v.boolean(), v.pipe(positive, v.maxValue(SOURCES_MAX))]), false),
  spread: v.optional(v.picklist(SPREAD), "off"),
  mode: v.optional(v.picklist(MODES), "enforce"),
  usage: v.optional(v.boolean(), false),
  allow: v.optional(accessListOf, []),
  deny: v.optional(accessListOf, []),
  candidate: v.optional(v.pipe(table, v.object({ limit: limitAbove0, window }))),
  action: v.optional(action, { kind: "deny" }),
});

/** The result of `ruleSchema`: defaults are filled in, durations are in milliseconds. */
export type WrittenRule = v.InferOutput<typeof ruleSchema>;

/** The conditions in `match`, or in its `not`. */
export type WrittenConditions = Omit<WrittenRule["match"], "not">;
