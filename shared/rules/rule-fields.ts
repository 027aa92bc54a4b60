/**
 * The only description of the fields of a rule. The validator and its error messages read this file at
 * runtime. `npm run schema` generates the rest from it: the type `RuleOption`, the JSON Schema, and the table
 * in docs/reference/rules.md.
 *
 * To add a field:
 * 1. Define it with `field`, and list it in `RULE_FIELDS` or in the table that contains it.
 * 2. Run `npm run schema`.
 * 3. Add it to `Rule` in rule-types.ts and to `buildRule` in rule.ts. If a change of the field should reset the
 *    counters of projects without RULE_IDS, also add it to `getOptionalHashFields`.
 *
 * A field's doc comment is its documentation for users:
 * - The first paragraph states what the field means.
 * - `@remarks` holds details that editors show and the manual's table omits.
 * - `@default` describes the default. It is needed only if the validator does not fill in that value.
 * - `@example` is required, and is written in TOML.
 * - `{@link NAME}` and `{@duration NAME}` insert a constant of rule-schema.ts. `{@maxLimit 1h}` inserts the
 *   highest limit for that window.
 *
 * Each field is a statement of its own, because bundlers drop the comments before statements. They keep the
 * comments inside an object literal unless they minify.
 */
import * as v from "valibot";
import { CONFIGURED_ALGORITHM_NAMES, DEFAULT_ALGORITHM } from "../algorithms/table.ts";
import { isTimeZone } from "../calendar.ts";
import { type DurationMs, formatDuration } from "../time.ts";
import { choiceField, type FieldPath, field, formatChoices, jsonSchema, listFields } from "./field.ts";
import { RULE_PATH_MAX } from "./path-pattern.ts";
import {
  ACCESS_LIST_MAX,
  accessListSchema,
  anyTableSchema,
  autoOr,
  BLOCK_FOR_MAX,
  BLOCK_FOR_MIN,
  BLOCK_STEPS_MAX,
  BODY_MAX,
  costPartSchema,
  DEADLINE_MAX,
  DEADLINE_MIN,
  durationSchema,
  fractionSchema,
  headerNameSchema,
  hostSchema,
  IPV6_PREFIX_DEFAULT,
  IPV6_PREFIX_MAX,
  IPV6_PREFIX_MIN,
  integer,
  KEY_PARTS_MAX,
  keySchema,
  LEASE_MAX,
  LIMIT_MAX,
  limitSchema,
  MATCH_LIST_MAX,
  MATCH_VALUE_MAX,
  methodSchema,
  OWNERS_MAX,
  oneOrList,
  PLANS_MAX,
  pathSchema,
  patternPlansSchema,
  planPartSchema,
  plansSchema,
  positiveSchema,
  RULE_NAME_MAX,
  record,
  SOURCES_MAX,
  statusSchema,
  table,
  tokenSchema,
  uniqueList,
  valueConditionSchema,
  valuesSchema,
  WAIT_FOR_MAX,
  WINDOW_MAX,
  WINDOW_MIN,
  windowSchema,
} from "./rule-schema.ts";

const describeDurationRange = (min: DurationMs, max: DurationMs, examples: string): string =>
  `a duration from "${formatDuration(min)}" to "${formatDuration(max)}", such as ${examples}`;

const describeAccessList = (effect: string): string =>
  `a list of at most ${ACCESS_LIST_MAX} addresses, ranges such as "192.0.2.0/24" or "2001:db8::/32", and "header:NAME=VALUE", ${effect}`;

const describeValueTable = (noun: string): string =>
  `a table of ${noun} names and the value each must have, or a list of values, or "*" for any, or { like = "acme-*" }`;

const CALENDAR_WINDOW = `${describeDurationRange(WINDOW_MIN, WINDOW_MAX, '"10s", "1m" or "1.5h"')}; or "day" or "month", which begin at midnight`;

/**
 * The rule's name in headers, metrics and the API.
 * @remarks Of two rules that say the same, the first keeps its counts if you rename one.
 * @example name = "login"
 */
export const name = field(
  tokenSchema,
  `a token of 1 to ${RULE_NAME_MAX} characters (letters, digits, !#$%&'*+-.^_\`|~), for it goes into headers`,
);

/**
 * One or more paths. Case, escapes, and doubled or trailing slashes are ignored.
 * @example match.path = ["/api/**", "/login"]
 */
export const matchPath = field(
  v.optional(oneOrList(pathSchema)),
  `a path from "/" on, at most ${RULE_PATH_MAX} characters, as URLPattern has it: "*" for any characters, ":name" for those up to the next "/", "{…}?" for what may be left out, "\\" before what is meant as it stands; written plainly (no %, # or dot segments), without regular expressions "(…)" and groups that repeat, and without a query, which belongs in match.query`,
);

/**
 * The method. GET does not cover HEAD.
 * @example match.methods = ["POST", "PUT"]
 */
export const matchMethods = field(
  v.optional(uniqueList(methodSchema, MATCH_LIST_MAX)),
  "a list of methods in upper case, without repetition; left out, all methods",
);

/**
 * The requested host.
 * @example match.hosts = ["example.com", "*.example.com"]
 */
export const matchHosts = field(
  v.optional(uniqueList(hostSchema, MATCH_LIST_MAX)),
  `a list of 1 to ${MATCH_LIST_MAX} host names in lower case without a port, such as "example.com", or "*.example.com" for all below it`,
);

/**
 * Headers that must all be there. `"*"` is any value, and `like` a pattern that ignores case.
 * @example match.headers = { accept = ["text/html", "application/json"], user-agent = { like = "*bot*" } }
 */
export const matchHeaders = field(
  v.optional(record(headerNameSchema, () => valueConditionSchema)),
  describeValueTable("header"),
);

/**
 * Query parameters, written like headers.
 * @example match.query = { action = "search" }
 */
export const matchQuery = field(
  v.optional(record(v.pipe(v.string(), v.minLength(1), v.maxLength(128)), () => valueConditionSchema)),
  describeValueTable("parameter"),
);

/**
 * The client's country by ISO 3166-1 (GB, not UK); T1 is Tor, XX unknown.
 * @example match.country = ["DE", "FR"]
 */
export const matchCountry = field(
  v.optional(uniqueList(v.pipe(v.string(), v.regex(/^[A-Z][A-Z0-9]$/)), MATCH_LIST_MAX)),
  `a list of 1 to ${MATCH_LIST_MAX} countries, two upper-case letters each, such as ["DE", "FR"]`,
);

/**
 * The number of the client's network.
 * @example match.asn = [13335]
 */
export const matchAsn = field(
  v.optional(uniqueList(integer(1, 2 ** 32 - 1), MATCH_LIST_MAX)),
  `a list of 1 to ${MATCH_LIST_MAX} network numbers, such as [13335]`,
);

const CONDITION_FIELDS = {
  path: matchPath,
  methods: matchMethods,
  hosts: matchHosts,
  headers: matchHeaders,
  query: matchQuery,
  country: matchCountry,
  asn: matchAsn,
};

/**
 * Exceptions: requests that have all of this.
 * @remarks A path is excepted only if every reading of it is.
 * @example match.not = { path = "/api/health" }
 */
export const matchNot = field(
  v.optional(table(CONDITION_FIELDS)),
  "a table of the same fields: requests that it matches are not covered",
  { fields: CONDITION_FIELDS },
);

// `parseRule` handles `match = false` before the validator runs.
const MATCH_FIELDS = { ...CONDITION_FIELDS, not: matchNot };

/**
 * What a request must have to be covered. With false only API calls count.
 * @example match = { path = "/login", methods = ["POST"] }
 */
export const match = field(
  v.optional(v.pipe(table(MATCH_FIELDS), jsonSchema({ anyOf: [{ const: false }, table(MATCH_FIELDS)] })), {}),
  'a table such as { path = "/login", methods = ["POST"] }, with path, methods, hosts, headers, query, country, asn and not; or false for no requests, only callers by name',
  { fields: MATCH_FIELDS, onInvalid: "skip-rule" },
);

/**
 * What a client is known by.
 * @remarks Two different values under one name are none, but headers that are lists or texts, such as
 * user-agent, may have commas.
 * @example key = ["header:x-api-key", "path"]
 */
export const key = field(
  v.optional(keySchema, ["ip"]),
  `a list of 1 to ${KEY_PARTS_MAX} different parts: "ip", "header:NAME", "cookie:NAME", "query:NAME", "path", "host", "method", "country", "asn" or, alone, "all"`,
  { onInvalid: "skip-rule" },
);

/**
 * Whether a request that lacks part of its key counts by address, passes uncounted, or gets 403.
 * @example missing = "deny"
 */
export const missing = choiceField(["ip", "skip", "deny"], "ip");

/**
 * So many leading bits of an IPv6 address are one client.
 * @example ipv6_prefix = 56
 */
export const ipv6_prefix = field(
  v.optional(integer(IPV6_PREFIX_MIN, IPV6_PREFIX_MAX), IPV6_PREFIX_DEFAULT),
  `a whole number from ${IPV6_PREFIX_MIN} to ${IPV6_PREFIX_MAX}`,
);

/**
 * The cost that a window admits worldwide, or adds to a token bucket.
 * @remarks Long windows allow less, also for `burst`, `limits` and `candidate`: {@maxLimit 1h} with a window
 * of 1h, {@maxLimit 30d} with a window of 30d; not those of the calendar.
 * @example limit = 20
 */
export const limit = field(limitSchema, `a whole number up to ${LIMIT_MAX}; 0 denies every request`, {
  onInvalid: "skip-rule",
});

/**
 * The part that names the plan, or `"code"`.
 * @remarks Code names it with `customerOf`, or with `plan` in a call. A request of none of the plans has
 * `limit`.
 * @example limits = { by = "country", DE = 100 }
 */
export const limitsBy = field(
  planPartSchema,
  '"code", "header:NAME", "country", "asn", "host", "path" or "method": what a client writes at will, a cookie or a parameter, may not choose its limit',
);

/**
 * Plans by patterns that ignore case.
 * @remarks A plan of the value's own name comes first, then the first of these that fits.
 * @example limits = { by = "header:x-tenant", like = { "acme-*" = 500 } }
 */
export const limitsLike = field(
  v.optional(v.union([limitSchema, patternPlansSchema])),
  'a table such as { "acme-*" = 500 }',
);

const LIMITS_FIELDS = { by: limitsBy, like: limitsLike };

/**
 * Other limits, by plan.
 * @remarks With RULE_IDS, a client keeps its counter when its plan changes. Plans have separate counters
 * without RULE_IDS, if `by` is "host", "path" or "method", or while the rule's entry in RULE_IDS lists them. If
 * a plan's limit is below the threshold, that limit is its threshold.
 * @default one limit
 * @example limits = { by = "header:x-plan", free = 100, pro = 1000 }
 */
export const limits = field(
  v.optional(plansSchema(LIMITS_FIELDS)),
  `a table such as { by = "header:x-plan", free = 100, pro = 1000 }, with 1 to ${PLANS_MAX} plans`,
  { fields: LIMITS_FIELDS, allowsOtherNames: true, onInvalid: "skip-rule" },
);

/**
 * A duration, or a `"day"` or `"month"` of the calendar.
 * @example window = "1m"
 */
export const window = field(windowSchema, CALENDAR_WINDOW, { onInvalid: "skip-rule" });

/**
 * Whose midnight begins a day or a month.
 * @example
 * window = "month"
 * time_zone = "Europe/Berlin"
 */
export const time_zone = field(
  v.optional(
    v.pipe(v.string(), v.check(isTimeZone), jsonSchema({ maxLength: 64, pattern: "^[A-Za-z0-9_+:/-]+$" })),
    "UTC",
  ),
  'a time zone such as "Europe/Berlin", only with window = "day" or "month"',
  { onInvalid: "skip-rule" },
);

/**
 * The cost at which an isolate asks the client's owner; it admits less by itself. `"auto"` is as high as
 * `excess_max` allows.
 * @remarks That is for as many isolates as see a busy client of the rule, which owners tell isolates.
 * @default {@link THRESHOLD_DEFAULT}, or a lower limit or burst
 * @example threshold = 4
 */
export const threshold = field(
  v.optional(autoOr(positiveSchema)),
  '"auto", or a whole number from 1 to the limit',
);

/**
 * What an automatic threshold may admit beyond the limit, as a share of it.
 * @remarks For k isolates threshold and grace are together 1 + excess_max × limit / (k − 1), rounded down (k
 * for a token bucket); isolates begin with k = 4.
 * @default {@link EXCESS_DEFAULT}
 * @example
 * threshold = "auto"
 * excess_max = 0.02
 */
export const excess_max = field(
  v.optional(fractionSchema),
  'a share of the limit above 0 and up to 1, only with threshold = "auto"',
);

/**
 * The share of what is left that owners may lend ahead, so that busy clients need not wait. `"auto"` lends up
 * to a quarter of the limit, in windows over two minutes a sixteenth.
 * @default `"auto"`; 0 for a token bucket
 * @example lease = 0
 */
export const lease = field(
  v.optional(autoOr(v.pipe(v.number(), v.minValue(0), v.maxValue(LEASE_MAX))), "auto"),
  `"auto", 0, or a share of what is left, up to ${LEASE_MAX}; 0 with algorithm = "token-bucket"`,
);

/**
 * Cost that an isolate may admit beyond `threshold - 1` until its first question is answered. `"auto"` is
 * half the threshold.
 * @remarks It adds to the bound as the threshold does. With an automatic threshold it is half of what
 * `excess_max` allows.
 * @default `"auto"`
 * @example grace = 0
 */
export const grace = field(
  v.optional(autoOr(integer(0, LIMIT_MAX))),
  '"auto", or a whole number from 0 to what is left of the limit above threshold - 1',
);

/**
 * When cost stops counting: at the window's end, a window after its admission, steadily, or when its answer
 * ends.
 * @example algorithm = "token-bucket"
 */
export const algorithm = choiceField(CONFIGURED_ALGORITHM_NAMES, DEFAULT_ALGORITHM);

/**
 * How long a request holds its place at most.
 * @default needed with `concurrent`
 * @example hold_max = "2m"
 */
export const hold_max = field(
  v.optional(durationSchema(WINDOW_MIN, WINDOW_MAX)),
  `${describeDurationRange(WINDOW_MIN, WINDOW_MAX, '"30s" or "10m"')}, only with algorithm = "concurrent"`,
);

/**
 * What a full token bucket holds.
 * @remarks An empty one has to be full within {@duration REFILL_MAX}: at most limit × {@duration REFILL_MAX}
 * ÷ window.
 * @default the limit
 * @example burst = 50
 */
export const burst = field(
  v.optional(integer(1, LIMIT_MAX)),
  `a whole number from 1 to ${LIMIT_MAX}, only with algorithm = "token-bucket"`,
);

/**
 * The header or the answer's field that says the cost.
 * @remarks Of a request what is no whole number from 1 on counts as a missing header does; of an answer it
 * costs `max`. In streams the last event that has the field counts. A response without a body costs what it
 * held. Under `response-header:content-length` it costs nothing.
 * @example cost = { by = "header:x-cost", max = 10 }
 */
export const costBy = field(
  costPartSchema,
  '"header:NAME", or for what only the answer says "response-header:NAME" or "response-json:NAME", such as "response-json:usage.total_tokens"',
);

/**
 * The most that a request can cost.
 * @example cost = { by = "header:x-cost", max = 10 }
 */
export const costMax = field(
  positiveSchema,
  "a whole number from 1 to the limit, or to the burst of a token bucket; of what the answer says, to 100 times the limit",
);

/**
 * What a request holds until its answer says the cost.
 * @default 1
 * @example cost = { by = "response-header:x-tokens", hold = 2, max = 10 }
 */
export const costHold = field(
  v.optional(positiveSchema),
  "a whole number from 1 to max, only with a cost that the answer says",
);

const COST_FIELDS = { by: costBy, max: costMax, hold: costHold };

/**
 * What a request counts as, granted whole or not at all.
 * @example cost = 2
 */
export const cost = field(
  v.optional(v.union([positiveSchema, table(COST_FIELDS)]), 1),
  'a whole number from 1 to the limit, or to the burst of a token bucket; or a table such as { by = "header:x-cost", max = 10 }',
  { fields: COST_FIELDS },
);

/**
 * The answer's status.
 * @example count = { status = [401, "5xx"] }
 */
export const countStatus = field(
  v.optional(oneOrList(statusSchema)),
  `a status from 200 to 599, a class such as "4xx", or a list of 1 to ${MATCH_LIST_MAX} of them`,
);

/**
 * Headers that the answer must all have.
 * @example count = { headers = { x-login = "failed" } }
 */
export const countHeaders = field(
  v.optional(
    v.pipe(
      record(headerNameSchema, () => valuesSchema),
      v.check((headers) => Object.keys(headers).length > 0),
      jsonSchema({ minProperties: 1 }),
    ),
  ),
  `a table of headers and what each has to be, a text of at most ${MATCH_VALUE_MAX} characters or a list of them; "*" for any value`,
);

const COUNT_FIELDS = { status: countStatus, headers: countHeaders };

/**
 * Which answers are charged.
 * @remarks If its answer takes over two minutes, a request is charged before, and what the answer costs more
 * when it comes. In a shorter window its cost is free after the window until the answer comes; a token bucket
 * charges it then.
 * @default every answer
 * @example count = { status = [401, 403] }
 */
export const count = field(
  v.optional(
    v.pipe(
      table(COUNT_FIELDS),
      // Without a condition, the field would have no effect.
      v.check(({ status, headers }) => status !== undefined || headers !== undefined),
      jsonSchema({ minProperties: 1 }),
    ),
  ),
  'a table such as { status = [401, 403] } or { headers = { x-login = "failed" } }: what an answer has to be, with one of them at least',
  // Without the whole `count`, a misspelled name would make the rule charge every response.
  { fields: COUNT_FIELDS, onInvalid: "remove-unknown" },
);

const banSchema = durationSchema(BLOCK_FOR_MIN, BLOCK_FOR_MAX);

/**
 * How long a client stays blocked after its first denial. A list makes blocks grow.
 * @remarks After a block, each quiet spell as long as the longest of them takes one step back.
 * @default while out of quota
 * @example block_for = ["1m", "10m", "1h"]
 */
export const block_for = field(
  v.optional(v.union([banSchema, v.pipe(v.array(banSchema), v.minLength(1), v.maxLength(BLOCK_STEPS_MAX))])),
  `${describeDurationRange(BLOCK_FOR_MIN, BLOCK_FOR_MAX, '"30s" or "10m"')}; or a list of 1 to ${BLOCK_STEPS_MAX} of them`,
);

/**
 * The share of its limit at which you are warned of a client.
 * @remarks The warning goes to WARN_URL and WARN_QUEUE, and the site gets the header x-near-limit.
 * @example warn_at = 0.8
 */
export const warn_at = field(v.optional(fractionSchema), "a share of the limit above 0 and up to 1");

/**
 * Whether a request beyond the limit waits for its turn.
 * @remarks With wait, threshold is 1 and lease is 0 by default.
 * @example over = "wait"
 */
export const over = choiceField(["deny", "wait"], "deny");

/**
 * How long it may wait, up to a minute.
 * @example wait_max = "5s"
 */
export const wait_max = field(
  v.optional(durationSchema(WINDOW_MIN, WAIT_FOR_MAX), "10s"),
  describeDurationRange(WINDOW_MIN, WAIT_FOR_MAX, '"10s"'),
);

/**
 * How many objects the rule's clients share, against floods of clients.
 * @default one a client
 * @example owners = 64
 */
export const owners = field(
  v.optional(v.picklist(Array.from({ length: Math.log2(OWNERS_MAX) + 1 }, (_, power) => 2 ** power))),
  `a power of two from 1 to ${OWNERS_MAX}; left out, an owner for each key`,
);

/**
 * Whether isolates limit alone, admit everything, or answer 503 while an owner is out of reach.
 * @example on_failure = "closed"
 */
export const on_failure = choiceField(["local", "open", "closed"], "local");

/**
 * How long a request waits for the owner. `auto` follows the distance.
 * @example deadline = "500ms"
 */
export const deadline = field(
  v.optional(autoOr(durationSchema(DEADLINE_MIN, DEADLINE_MAX)), "auto"),
  `"auto", or ${describeDurationRange(DEADLINE_MIN, DEADLINE_MAX, '"250ms" or "1s"')}`,
);

/**
 * Whether windows begin at each client's own moment, or by the clock.
 * @example align = "clock"
 */
export const align = choiceField(["key", "clock"], "key");

/**
 * The older way to write `threshold = 1`.
 * @example strict = true
 */
export const strict = field(
  v.optional(v.union([v.boolean(), integer(1, SOURCES_MAX)]), false),
  `true, false, or how many isolates from 1 to ${SOURCES_MAX}: all mean threshold = 1; not with algorithm = "token-bucket", not with threshold = "auto"`,
);

/**
 * Whether to look for clients that reach the threshold nowhere.
 * @remarks Some of what is admitted silently is reported by chance.
 * @example spread = "auto"
 */
export const spread = choiceField(["auto", "off"], "off");

/**
 * Whether the rule denies, or only counts.
 * @example mode = "shadow"
 */
export const mode = choiceField(["enforce", "shadow"], "enforce", { onInvalid: "skip-rule" });

/**
 * Whether each client's use is kept, by the hour.
 * @example usage = true
 */
export const usage = field(v.optional(v.boolean(), false), "true or false");

/**
 * Clients that pass uncounted.
 * @example allow = ["192.0.2.0/24", "header:x-api-key=a1b2c3"]
 */
export const allow = field(
  v.optional(accessListSchema, []),
  describeAccessList("that the rule does not cover"),
  { onInvalid: "remove-item" },
);

/**
 * Clients that always get 403.
 * @example deny = ["198.51.100.7", "2001:db8::/32"]
 */
export const deny = field(v.optional(accessListSchema, []), describeAccessList("that are refused"), {
  onInvalid: "remove-item",
});

/**
 * The candidate's limit.
 * @example candidate = { limit = 10, window = "1m" }
 */
export const candidateLimit = field(integer(1, LIMIT_MAX), `a whole number from 1 to ${LIMIT_MAX}`);

/**
 * The candidate's window.
 * @example candidate = { limit = 10, window = "1m" }
 */
export const candidateWindow = field(windowSchema, CALENDAR_WINDOW);

const CANDIDATE_FIELDS = { limit: candidateLimit, window: candidateWindow };

/**
 * A limit on trial: `x-onecount` and the metrics say, under `NAME.candidate`, what it would have decided.
 * @example candidate = { limit = 10, window = "1m" }
 */
export const candidate = field(
  v.optional(table(CANDIDATE_FIELDS)),
  'a table such as { limit = 10, window = "1m" }: another limit that is counted beside the rule\'s own and denies nothing',
  { fields: CANDIDATE_FIELDS },
);

const ACTIONS = ["deny", "tag"] as const;

/**
 * Whether to deny it, or pass it on with a header.
 * @example action = { kind = "tag" }
 */
export const actionKind = field(v.picklist(ACTIONS), formatChoices(ACTIONS));

/**
 * The status of the denial.
 * @example action = { kind = "deny", status = 503 }
 */
export const actionStatus = field(
  v.optional(integer(400, 599), 429),
  'a whole number from 400 to 599, with kind = "deny"',
);

/**
 * The body of the denial.
 * @default problem details in JSON
 * @example action = { kind = "deny", body = "Slow down." }
 */
export const actionBody = field(
  v.optional(v.pipe(v.string(), v.maxLength(BODY_MAX))),
  `a text of at most ${BODY_MAX} characters, with kind = "deny"`,
);

/**
 * The body's media type.
 * @default `text/plain; charset=utf-8`
 * @example action = { kind = "deny", body = "<p>Slow down.", content_type = "text/html" }
 */
export const actionContentType = field(
  v.optional(v.pipe(v.string(), v.maxLength(128), v.regex(/^[\w.+-]+\/[\w.+-]+(; ?[\w.-]+=[\w.-]+)*$/))),
  'a media type such as "text/html", with kind = "deny" and a body',
);

/**
 * The header that is added, with the rule's name.
 * @example action = { kind = "tag", header = "x-suspect" }
 */
export const actionHeader = field(
  v.optional(headerNameSchema, "x-over-limit"),
  'the name of a header, with kind = "tag"; it is taken off requests that come with it',
);

const DENY_FIELDS = { status: actionStatus, body: actionBody, content_type: actionContentType };
const TAG_FIELDS = { header: actionHeader };

/**
 * What becomes of a request over the limit.
 * @default 429
 * @example action = { kind = "deny", status = 503 }
 */
export const action = field(
  v.optional(
    v.pipe(
      anyTableSchema,
      v.variant("kind", [
        v.object({ kind: v.literal("deny"), ...DENY_FIELDS }),
        v.object({ kind: v.literal("tag"), ...TAG_FIELDS }),
      ]),
    ),
    { kind: "deny" },
  ),
  'a table such as { kind = "deny", status = 429, body = "…", content_type = "text/plain" } or { kind = "tag", header = "x-over-limit" }',
  { fields: { kind: actionKind, ...DENY_FIELDS, ...TAG_FIELDS }, onInvalid: "remove-item" },
);

/** All fields of a rule. Invalid values are reported in this order, and the manual lists the fields in it. */
export const RULE_FIELDS = {
  name,
  match,
  key,
  missing,
  ipv6_prefix,
  limit,
  limits,
  window,
  time_zone,
  threshold,
  excess_max,
  lease,
  grace,
  algorithm,
  hold_max,
  burst,
  cost,
  count,
  block_for,
  warn_at,
  over,
  wait_max,
  owners,
  on_failure,
  deadline,
  align,
  strict,
  spread,
  mode,
  usage,
  allow,
  deny,
  candidate,
  action,
};

/** A rule as configured. This schema ignores unknown fields, and `findUnknownFields` reports them. */
export const ruleSchema = v.object(RULE_FIELDS);

/** The result of `ruleSchema`: defaults are filled in, durations are in milliseconds. */
export type RuleConfig = v.InferOutput<typeof ruleSchema>;

/** The conditions in `match`, or in its `not`. */
export type ConditionsConfig = Omit<RuleConfig["match"], "not">;

/** The dotted path of a field. The fields of `match.not` are listed only under `match`. */
export type Field = Exclude<FieldPath<typeof RULE_FIELDS>, `match.not.${string}`>;

/** A description of each field's valid values, by the field's dotted path. */
export const EXPECTED_VALUES = Object.fromEntries(
  Array.from(listFields(RULE_FIELDS), ([{ expected }, path]) => [path, expected]),
) as Readonly<Record<Field, string>>;
