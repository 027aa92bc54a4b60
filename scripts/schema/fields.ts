/** The documentation of each rule field: its meaning, its default and an example. */
import {
  EXCESS_DEFAULT,
  type Field,
  IPV6_PREFIX_DEFAULT,
  LIMIT_TIMES_WINDOW_MAX,
  REFILL_MAX,
  THRESHOLD_DEFAULT,
} from "../../shared/rules/rule-schema.ts";
import { type DurationMs, durationMs, formatDuration } from "../../shared/time.ts";

/** Describes the highest limit, burst or plan limit that a window allows. */
const formatMaxLimit = (window: DurationMs): string =>
  `${Math.floor(LIMIT_TIMES_WINDOW_MAX / window)} with a window of ${formatDuration(window)}`;
const HOUR = durationMs(3_600_000);
const MONTH = durationMs(30 * 86_400_000);

export interface FieldDoc {
  readonly meaning: string;
  /** Details that few users need. Editors show them, but the manual's table omits them. */
  readonly more?: string;
  /** The default: "" if there is none, and `undefined` if the field is required. */
  readonly otherwise: string | undefined;
  /** An example in TOML. */
  readonly example: string;
}

/** The fields appear in the documentation in this order. */
export const FIELDS: Readonly<Record<Field, FieldDoc>> = {
  name: {
    meaning: "The rule's name in headers, metrics and the API.",
    more: "Of two rules that say the same, the first keeps its counts if you rename one.",
    otherwise: undefined,
    example: 'name = "login"',
  },
  match: {
    meaning: "What a request must have to be covered. With false only API calls count.",
    otherwise: "",
    example: 'match = { path = "/login", methods = ["POST"] }',
  },
  "match.path": {
    meaning: "One or more paths. Case, escapes, and doubled or trailing slashes are ignored.",
    otherwise: "",
    example: 'match.path = ["/api/**", "/login"]',
  },
  "match.methods": {
    meaning: "The method. GET does not cover HEAD.",
    otherwise: "",
    example: 'match.methods = ["POST", "PUT"]',
  },
  "match.hosts": {
    meaning: "The requested host.",
    otherwise: "",
    example: 'match.hosts = ["example.com", "*.example.com"]',
  },
  "match.headers": {
    meaning: 'Headers that must all be there. `"*"` is any value, and `like` a pattern that ignores case.',
    otherwise: "",
    example: 'match.headers = { accept = ["text/html", "*/*"], user-agent = { like = "*bot*" } }',
  },
  "match.query": {
    meaning: "Query parameters, written like headers.",
    otherwise: "",
    example: 'match.query = { action = "search" }',
  },
  "match.country": {
    meaning: "The client's country by ISO 3166-1 (GB, not UK); T1 is Tor, XX unknown.",
    otherwise: "",
    example: 'match.country = ["DE", "FR"]',
  },
  "match.asn": {
    meaning: "The number of the client's network.",
    otherwise: "",
    example: "match.asn = [13335]",
  },
  "match.not": {
    meaning: "Exceptions: requests that have all of this.",
    more: "A path is excepted only if every reading of it is.",
    otherwise: "",
    example: 'match.not = { path = "/api/health" }',
  },
  key: {
    meaning: "What a client is known by.",
    more: "Two different values under one name are none, but headers that are lists or texts, such as user-agent, may have commas.",
    otherwise: '`["ip"]`',
    example: 'key = ["header:x-api-key", "path"]',
  },
  missing: {
    meaning: "Whether a request that lacks part of its key counts by address, passes uncounted, or gets 403.",
    otherwise: '`"ip"`',
    example: 'missing = "deny"',
  },
  ipv6_prefix: {
    meaning: "So many leading bits of an IPv6 address are one client.",
    otherwise: `${IPV6_PREFIX_DEFAULT}`,
    example: "ipv6_prefix = 56",
  },
  limit: {
    meaning: "The cost that a window admits worldwide, or adds to a token bucket.",
    more: `Long windows allow less, also for \`burst\`, \`limits\` and \`candidate\`: ${formatMaxLimit(HOUR)}, ${formatMaxLimit(MONTH)}; not those of the calendar.`,
    otherwise: undefined,
    example: "limit = 20",
  },
  window: {
    meaning: 'A duration, or a `"day"` or `"month"` of the calendar.',
    otherwise: undefined,
    example: 'window = "1m"',
  },
  time_zone: {
    meaning: "Whose midnight begins a day or a month.",
    otherwise: '`"UTC"`',
    example: 'window = "month"\ntime_zone = "Europe/Berlin"',
  },
  threshold: {
    meaning:
      'The cost at which an isolate asks the client\'s owner; it admits less by itself. `"auto"` is as high as `excess_max` allows.',
    more: "That is for as many isolates as see a busy client of the rule, which owners tell isolates.",
    otherwise: `${THRESHOLD_DEFAULT}, or a lower limit or burst`,
    example: "threshold = 4",
  },
  excess_max: {
    meaning: "What an automatic threshold may admit beyond the limit, as a share of it.",
    more: "For k isolates threshold and grace are together 1 + excess_max × limit / (k − 1), rounded down (k for a token bucket); isolates begin with k = 4.",
    otherwise: `${EXCESS_DEFAULT}`,
    example: 'threshold = "auto"\nexcess_max = 0.02',
  },
  lease: {
    meaning:
      'The share of what is left that owners may lend ahead, so that busy clients need not wait. `"auto"` lends up to a quarter of the limit, in windows over two minutes a sixteenth.',
    otherwise: '`"auto"`; 0 for a token bucket',
    example: "lease = 0",
  },
  grace: {
    meaning:
      'Cost that an isolate may admit beyond `threshold - 1` until its first question is answered. `"auto"` is half the threshold.',
    more: "It adds to the bound as the threshold does. With an automatic threshold it is half of what `excess_max` allows.",
    otherwise: '`"auto"`',
    example: "grace = 0",
  },
  algorithm: {
    meaning:
      "When cost stops counting: at the window's end, a window after its admission, steadily, or when its answer ends.",
    otherwise: '`"sliding-window"`',
    example: 'algorithm = "token-bucket"',
  },
  hold_max: {
    meaning: "How long a request holds its place at most.",
    otherwise: "needed with `concurrent`",
    example: 'hold_max = "2m"',
  },
  burst: {
    meaning: "What a full token bucket holds.",
    more: `An empty one has to be full within ${formatDuration(REFILL_MAX)}: at most limit × ${formatDuration(REFILL_MAX)} ÷ window.`,
    otherwise: "the limit",
    example: "burst = 50",
  },
  cost: {
    meaning: "What a request counts as, granted whole or not at all.",
    otherwise: "1",
    example: "cost = 2",
  },
  "cost.by": {
    meaning: "The header or the answer's field that says the cost.",
    more: "Of a request what is no whole number from 1 on counts as a missing header does; of an answer it costs `max`. In streams the last event that has the field counts. A response without a body costs what it held. Under `response-header:content-length` it costs nothing.",
    otherwise: undefined,
    example: 'cost = { by = "header:x-cost", max = 10 }',
  },
  "cost.hold": {
    meaning: "What a request holds until its answer says the cost.",
    otherwise: "1",
    example: 'cost = { by = "response-header:x-tokens", hold = 2, max = 10 }',
  },
  "cost.max": {
    meaning: "The most that a request can cost.",
    otherwise: undefined,
    example: 'cost = { by = "header:x-cost", max = 10 }',
  },
  count: {
    meaning: "Which answers are charged.",
    more: "If its answer takes over two minutes, a request is charged before, and what the answer costs more when it comes. In a shorter window its cost is free after the window until the answer comes; a token bucket charges it then.",
    otherwise: "every answer",
    example: "count = { status = [401, 403] }",
  },
  "count.status": {
    meaning: "The answer's status.",
    otherwise: "",
    example: 'count = { status = [401, "5xx"] }',
  },
  "count.headers": {
    meaning: "Headers that the answer must all have.",
    otherwise: "",
    example: 'count = { headers = { x-login = "failed" } }',
  },
  limits: {
    meaning: "Other limits, by plan.",
    more: "Plans count apart, and a plan below the threshold has its own limit as threshold.",
    otherwise: "one limit",
    example: 'limits = { by = "header:x-plan", free = 100, pro = 1000 }',
  },
  "limits.like": {
    meaning: "Plans by patterns that ignore case.",
    more: "A plan of the value's own name comes first, then the first of these that fits.",
    otherwise: "",
    example: 'limits = { by = "header:x-tenant", like = { "acme-*" = 500 } }',
  },
  "limits.by": {
    meaning: 'The part that names the plan, or `"code"`.',
    more: "Code names it with `customerOf`, or with `plan` in a call. A request of none of the plans has `limit`.",
    otherwise: undefined,
    example: 'limits = { by = "country", DE = 100 }',
  },
  allow: {
    meaning: "Clients that pass uncounted.",
    otherwise: "",
    example: 'allow = ["192.0.2.0/24", "header:x-api-key=a1b2c3"]',
  },
  deny: {
    meaning: "Clients that always get 403.",
    otherwise: "",
    example: 'deny = ["198.51.100.7", "2001:db8::/32"]',
  },
  candidate: {
    meaning:
      "A limit on trial: `x-onecount` and the metrics say, under `NAME.candidate`, what it would have decided.",
    otherwise: "",
    example: 'candidate = { limit = 10, window = "1m" }',
  },
  "candidate.limit": {
    meaning: "The candidate's limit.",
    otherwise: undefined,
    example: 'candidate = { limit = 10, window = "1m" }',
  },
  "candidate.window": {
    meaning: "The candidate's window.",
    otherwise: undefined,
    example: 'candidate = { limit = 10, window = "1m" }',
  },
  action: {
    meaning: "What becomes of a request over the limit.",
    otherwise: "429",
    example: 'action = { kind = "deny", status = 503 }',
  },
  "action.kind": {
    meaning: "Whether to deny it, or pass it on with a header.",
    otherwise: undefined,
    example: 'action = { kind = "tag" }',
  },
  "action.status": {
    meaning: "The status of the denial.",
    otherwise: "429",
    example: 'action = { kind = "deny", status = 503 }',
  },
  "action.body": {
    meaning: "The body of the denial.",
    otherwise: "problem details in JSON",
    example: 'action = { kind = "deny", body = "Slow down." }',
  },
  "action.content_type": {
    meaning: "The body's media type.",
    otherwise: "`text/plain; charset=utf-8`",
    example: 'action = { kind = "deny", body = "<p>Slow down.", content_type = "text/html" }',
  },
  "action.header": {
    meaning: "The header that is added, with the rule's name.",
    otherwise: "`x-over-limit`",
    example: 'action = { kind = "tag", header = "x-suspect" }',
  },
  block_for: {
    meaning: "How long a client stays blocked after its first denial. A list makes blocks grow.",
    more: "After a block, each quiet spell as long as the longest of them takes one step back.",
    otherwise: "while out of quota",
    example: 'block_for = ["1m", "10m", "1h"]',
  },
  warn_at: {
    meaning: "The share of its limit at which you are warned of a client.",
    more: "The warning goes to WARN_URL and WARN_QUEUE, and the site gets the header x-near-limit.",
    otherwise: "",
    example: "warn_at = 0.8",
  },
  over: {
    meaning: "Whether a request beyond the limit waits for its turn.",
    more: "With wait, threshold is 1 and lease is 0 by default.",
    otherwise: '`"deny"`',
    example: 'over = "wait"',
  },
  wait_max: {
    meaning: "How long it may wait, up to a minute.",
    otherwise: '`"10s"`',
    example: 'wait_max = "5s"',
  },
  owners: {
    meaning: "How many objects the rule's clients share, against floods of clients.",
    otherwise: "one a client",
    example: "owners = 64",
  },
  on_failure: {
    meaning: "Whether isolates limit alone, admit everything, or answer 503 while an owner is out of reach.",
    otherwise: '`"local"`',
    example: 'on_failure = "closed"',
  },
  deadline: {
    meaning: "How long a request waits for the owner. `auto` follows the distance.",
    otherwise: '`"auto"`',
    example: 'deadline = "500ms"',
  },
  align: {
    meaning: "Whether windows begin at each client's own moment, or by the clock.",
    otherwise: '`"key"`',
    example: 'align = "clock"',
  },
  strict: {
    meaning: "The older way to write `threshold = 1`.",
    otherwise: "`false`",
    example: "strict = true",
  },
  spread: {
    meaning: "Whether to look for clients that reach the threshold nowhere.",
    more: "Some of what is admitted silently is reported by chance.",
    otherwise: '`"off"`',
    example: 'spread = "auto"',
  },
  usage: {
    meaning: "Whether each client's use is kept, by the hour.",
    otherwise: "`false`",
    example: "usage = true",
  },
  mode: {
    meaning: "Whether the rule denies, or only counts.",
    otherwise: '`"enforce"`',
    example: 'mode = "shadow"',
  },
};
