/**
 * Texts of the rate limit response: the headers of draft-ietf-httpapi-ratelimit-headers-10 and -12,
 * Retry-After (RFC 9110), and problem details (RFC 9457). The caller chooses the status and sends them.
 *
 * Rule names are tokens, which rule.ts ensures, so they need no escapes in quotes.
 */
import { calendarGrid } from "./calendar.ts";
import { capacity } from "./rules/capacity.ts";
import type { Rule } from "./rules/rule.ts";
import { type EpochMs, NEVER, secondsUntil } from "./time.ts";

/** The draft's problem type for an exceeded quota. */
export const QUOTA_EXCEEDED = "https://iana.org/assignments/http-problem-types#quota-exceeded";
export const PROBLEM_TYPE = "application/problem+json";

type Policy = Pick<Rule, "name" | "toldAs" | "limit" | "window" | "atOnce" | "calendar">;

/** The name shown to clients. Names are unique in a deployment, regardless of case. */
export const toldName = ({ name, toldAs = name }: Pick<Rule, "name" | "toldAs">): string => toldAs;

/** The limit of one client under a rule, which a person may have changed. */
export interface ClientLimit {
  readonly rule: Policy;
  readonly limit: number;
}

/** The policy text of each rule, reused for all clients with the rule's own limit. */
const policies = new WeakMap<Policy, string>();

function policyOf({ rule, limit }: ClientLimit, now: EpochMs): string {
  if (rule.calendar !== undefined || limit !== rule.limit) return policyText(rule, limit, now);
  const known = policies.get(rule);
  if (known !== undefined) return known;
  const policy = policyText(rule, limit, now);
  policies.set(rule, policy);
  return policy;
}

const policyText = (rule: Policy, limit: number, now: EpochMs): string =>
  `"${toldName(rule)}";q=${limit};${
    rule.atOnce === true ? 'qu="concurrent-requests"' : `w=${windowSeconds(rule, now)}`
  }`;

/** In whole seconds, rounded up. */
const windowSeconds = ({ window, calendar }: Policy, now: EpochMs): number =>
  Math.ceil((calendar === undefined ? window : calendarGrid(calendar, now).lengthMs) / 1000);

/**
 * The `RateLimit-Policy` header, `"login";q=20;w=60`, with one item for each rule. Windows are in whole
 * seconds, rounded up. For calendar windows, it is the length of the current one.
 */
export const rateLimitPolicy = (quotas: readonly ClientLimit[], now: EpochMs = NEVER): string =>
  list(quotas, policyOf, now);

/** Joins list members as in RFC 9651. `write` must not be a closure, because this runs for every request. */
function list<T>(items: readonly T[], write: (item: T, now: EpochMs) => string, now: EpochMs): string {
  let text = "";
  for (const item of items) text += text === "" ? write(item, now) : `, ${write(item, now)}`;
  return text;
}

/** The remaining quota under one rule. */
export interface Remaining {
  readonly rule: Pick<Rule, "name" | "toldAs" | "atOnce">;
  /** Remaining cost. Negative numbers are shown as 0. */
  readonly remaining: number;
  /** When quota comes back. Sent in seconds, rounded up, so that clients do not return too early. */
  readonly resetAt: EpochMs;
}

/** The `RateLimit` header, `"login";r=0;t=37`, with one item for each rule. */
export const rateLimit = (left: readonly Remaining[], now: EpochMs): string => list(left, remainingText, now);

const remainingText = ({ rule, remaining, resetAt }: Remaining, now: EpochMs): string =>
  `"${toldName(rule)}";r=${Math.max(0, Math.floor(remaining))}${untilText("t", rule, resetAt, now)}`;

/** Rules for concurrent requests have no time: a place is free as soon as a request ends. */
const untilText = (name: "t" | "w", { atOnce }: Remaining["rule"], at: EpochMs, now: EpochMs): string =>
  atOnce === true ? "" : `;${name}=${secondsUntil(at, now)}`;

/** The same in the form of draft-12: `"login";a=0;w=37`. */
export const rateLimit12 = (left: readonly Remaining[], now: EpochMs): string =>
  list(left, availableText, now);

const availableText = ({ rule, remaining, resetAt }: Remaining, now: EpochMs): string =>
  `"${toldName(rule)}";a=${Math.max(0, Math.floor(remaining))}${untilText("w", rule, resetAt, now)}`;

/**
 * The headers in use before the draft, as express-rate-limit and GitHub send them: `X-RateLimit-Limit`,
 * `-Remaining` and `-Reset` (in seconds since 1970), for the quota with the least left.
 */
export function legacyHeaders(quotas: readonly ToldQuota[]): Record<string, string> {
  const scarcest = scarcestOf(quotas);
  if (scarcest === undefined) return {};
  return {
    "X-RateLimit-Limit": `${scarcest.limit}`,
    "X-RateLimit-Remaining": leftOf(scarcest),
    "X-RateLimit-Reset": `${Math.ceil(scarcest.resetAt / 1000)}`,
  };
}

/** Everything that a client is told about one rule. */
export type ToldQuota = ClientLimit & Remaining;

/** The quota with the least left. */
export function scarcestOf<T extends Pick<ToldQuota, "remaining">>(quotas: readonly T[]): T | undefined {
  let [scarcest] = quotas;
  for (const quota of quotas) if (quota.remaining < (scarcest as T).remaining) scarcest = quota;
  return scarcest;
}

/** True once half of a quota is used: of the limit, of a bucket's burst, or of a limit that the client has for itself. */
export const isNear = ({ rule, limit, remaining }: ToldQuota & { readonly rule: Rule }): boolean =>
  2 * remaining <= (limit === rule.limit ? capacity(rule) : limit);

const leftOf = ({ remaining }: ToldQuota): string => `${Math.max(0, Math.floor(remaining))}`;

/**
 * The headers of draft-ietf-httpapi-ratelimit-headers-06 and -07, for the quota with the least left:
 * `RateLimit-Limit: 20` and two more, or `RateLimit: limit=20, remaining=0, reset=37`. They cannot express
 * rules for concurrent requests.
 */
export function olderHeaders(
  quotas: readonly ToldQuota[],
  now: EpochMs,
  isSixth: boolean,
): Record<string, string> {
  const scarcest = scarcestOf(quotas.filter(({ rule }) => rule.atOnce !== true));
  if (scarcest === undefined) return {};
  const { rule, limit, resetAt } = scarcest;
  const [left, reset] = [leftOf(scarcest), `${secondsUntil(resetAt, now)}`];
  return {
    "RateLimit-Policy": `${limit};w=${windowSeconds(rule, now)}`,
    ...(isSixth
      ? { "RateLimit-Limit": `${limit}`, "RateLimit-Remaining": left, "RateLimit-Reset": reset }
      : { RateLimit: `limit=${limit}, remaining=${left}, reset=${reset}` }),
  };
}

/**
 * The `Retry-After` header, in whole seconds. The latest time counts, so it is never before any rule's `t`.
 * At least 1, because 0 would invite an immediate retry.
 */
export function retryAfter(...seconds: readonly number[]): string {
  let last = 1;
  for (const one of seconds) last = Math.max(last, Math.ceil(one));
  return `${last}`;
}

/**
 * The body of a denial.
 * @param problem its `violated` has the names of the rules that denied
 */
export const problemBody = (problem: {
  title: string;
  status: number;
  detail: string;
  violated: readonly string[];
}): string =>
  JSON.stringify({
    type: QUOTA_EXCEEDED,
    title: problem.title,
    status: problem.status,
    detail: problem.detail,
    "violated-policies": problem.violated,
  });

/** The body of a 503: the owner could not be reached, and the rule has `on_failure = "closed"`. */
export const unavailableBody = (detail: string): string =>
  // With `about:blank`, the title has to be the status's standard phrase (RFC 9457 §4.2.1).
  JSON.stringify({ type: "about:blank", title: "Service Unavailable", status: 503, detail });

/** The body of a 403: the client is on the rule's `deny` list. */
export const refusedBody = (detail: string): string =>
  JSON.stringify({ type: "about:blank", title: "Forbidden", status: 403, detail });

/**
 * The quota headers to send: one of the IETF drafts, the older headers (`legacy`), those together with
 * draft-10 (`both`), draft-10 for clients that are near a limit or denied (`near`), or none.
 */
export const HEADER_STYLES = [
  "draft-10",
  "draft-12",
  "draft-7",
  "draft-6",
  "legacy",
  "both",
  "near",
  "none",
] as const;
export type HeaderStyle = (typeof HEADER_STYLES)[number];

/** The `x-onecount` header, which says how the request was decided. Without a matching rule it names none. */
export const debugHeader = (debug: { decision: string; pop: string; rule?: string }): string =>
  `decision=${debug.decision}; pop=${debug.pop}${debug.rule === undefined ? "" : `; rule=${debug.rule}`}`;

/** An entry of the `Server-Timing` header (W3C): how the request was decided, and how many ms that took. */
export const serverTiming = (decision: string, ms: number): string =>
  `onecount;desc="${decision}";dur=${Math.round(ms * 10) / 10}`;
