/**
 * Formats the quota headers of draft-ietf-httpapi-ratelimit-headers-10 and -12, and of the older formats.
 * `rejection.ts` has the other parts of a rejection.
 *
 * Rule names are validated as tokens, so they need no escaping inside quotes.
 */
import { type ClientCalendar, getCalendarAlignment } from "../../calendar.ts";
import { withLimit } from "../../protocol/limit.ts";
import { getCapacity } from "../../rules/bounds/capacity.ts";
import { isContentLengthCost } from "../../rules/costs/response-cost.ts";
import type { Rule } from "../../rules/rule-types.ts";
import { type EpochMs, NEVER, secondsUntil } from "../../time.ts";

type Policy = Pick<
  Rule,
  "name" | "displayName" | "limit" | "window" | "atOnce" | "calendar" | "costBy" | "costAfter"
> &
  Partial<Pick<Rule, "burst">>;

/** Returns the policy name that clients see. Names are unique in a deployment, regardless of case. */
export const getPolicyName = (rule: Pick<Rule, "name" | "displayName" | "baseRuleName">): string =>
  rule.displayName ?? rule.baseRuleName ?? rule.name;

/**
 * One client's limit under a rule. It can differ from the rule's limit, for example after a manual override.
 */
export interface ClientLimit {
  readonly rule: Policy;
  readonly limit: number;
  /** The client's calendar, if it has an anchor. */
  readonly calendar?: ClientCalendar;
}

/** True under the window "forever". No header can state its length or its end. */
export const neverResets = ({
  rule,
  calendar = rule.calendar,
}: Pick<RemainingQuota, "rule" | "calendar">): boolean => calendar?.unit === "forever";

/** Caches each rule's policy item, which is the same for all clients with the rule's own limit. */
const policies = new WeakMap<Policy, string>();

function getPolicyItem({ rule, limit, calendar }: ClientLimit, now: EpochMs): string {
  if (calendar !== undefined) {
    return formatPolicyItem({ ...rule, calendar }, limit, now);
  }
  if (rule.calendar !== undefined || limit !== rule.limit) {
    return formatPolicyItem(rule, limit, now);
  }
  const cached = policies.get(rule);
  if (cached !== undefined) {
    return cached;
  }
  const policy = formatPolicyItem(rule, limit, now);
  policies.set(rule, policy);
  return policy;
}

const countsBytes = ({ costBy, costAfter }: Policy): boolean =>
  costAfter === undefined ? costBy?.header === "content-length" : isContentLengthCost(costAfter);

function formatPolicyItem(rule: Policy, limit: number, now: EpochMs): string {
  const quota = `"${getPolicyName(rule)}";q=${limit}`;
  if (rule.atOnce === true) {
    return `${quota};qu="concurrent-requests"`;
  }
  const unit = countsBytes(rule) ? ';qu="content-bytes"' : "";
  return neverResets({ rule }) ? quota + unit : `${quota}${unit};w=${getWindowSeconds(rule, now)}`;
}

/** In whole seconds, rounded up. */
const getWindowSeconds = (rule: Policy, now: EpochMs, calendar = rule.calendar): number =>
  Math.ceil((calendar === undefined ? rule.window : getCalendarAlignment(calendar, now).lengthMs) / 1000);

/**
 * Formats the `RateLimit-Policy` header, `"login";q=20;w=60`, with one item per rule. Windows are in whole
 * seconds, rounded up. For a calendar rule, `w` is the length of the current window.
 */
export const formatPolicyHeader = (quotas: readonly ClientLimit[], now: EpochMs = NEVER): string =>
  joinList(quotas, getPolicyItem, now);

/** Joins list members as in RFC 9651. `format` must not be a closure, because this runs for every request. */
function joinList<T>(items: readonly T[], format: (item: T, now: EpochMs) => string, now: EpochMs): string {
  let text = "";
  for (const item of items) {
    text += text === "" ? format(item, now) : `, ${format(item, now)}`;
  }
  return text;
}

/** The remaining quota under one rule. */
export interface RemainingQuota {
  readonly rule: Pick<Rule, "name" | "displayName" | "atOnce" | "calendar">;
  readonly calendar?: ClientCalendar | undefined;
  /** Remaining cost. Negative numbers are shown as 0. */
  readonly remaining: number;
  readonly resetAt: EpochMs;
  /** When more quota is available. The default is `resetAt`. */
  readonly refillAt?: EpochMs | undefined;
  /** The retry time, if this rule has rejected the request. */
  readonly retryAt?: EpochMs | undefined;
}

/**
 * Every format reports when more quota is available. Drafts 10 and 12 define the time that way, and the older formats
 * do not promise the full quota at a reset. It is sent in seconds, rounded up, so that clients do not retry too early.
 */
const getReportedTime = ({ resetAt, refillAt }: RemainingQuota): EpochMs => refillAt ?? resetAt;

/** A rejection states the same wait as `Retry-After`, which holds even if the clocks of isolate and owner differ. */
const getReportedSeconds = (quota: RemainingQuota, now: EpochMs): number =>
  secondsUntil(quota.retryAt ?? getReportedTime(quota), now);

/** The `RateLimit` header, `"login";r=0;t=37`, with one item for each rule. */
export const formatRateLimitHeader = (quotas: readonly RemainingQuota[], now: EpochMs): string =>
  joinList(quotas, formatDraft10Item, now);

const formatDraft10Item = (quota: RemainingQuota, now: EpochMs): string =>
  `"${getPolicyName(quota.rule)}";r=${formatRemaining(quota)}${formatResetParam("t", quota, now)}`;

/** Concurrency limits have no reset time: a slot is free as soon as a request ends. */
const formatResetParam = (name: "t" | "w", quota: RemainingQuota, now: EpochMs): string =>
  quota.rule.atOnce === true || neverResets(quota) ? "" : `;${name}=${getReportedSeconds(quota, now)}`;

/** The `RateLimit` header in the format of draft-12: `"login";a=0;w=37`. */
export const formatDraft12Header = (quotas: readonly RemainingQuota[], now: EpochMs): string =>
  joinList(quotas, formatDraft12Item, now);

const formatDraft12Item = (quota: RemainingQuota, now: EpochMs): string =>
  `"${getPolicyName(quota.rule)}";a=${formatRemaining(quota)}${formatResetParam("w", quota, now)}`;

/**
 * Builds the pre-draft headers that express-rate-limit and GitHub send: `X-RateLimit-Limit`, `-Remaining` and
 * `-Reset` (Unix time in seconds). They describe the rule with the lowest remaining quota.
 */
export function buildLegacyHeaders(quotas: readonly HeaderQuota[]): Record<string, string> {
  const lowest = findBindingQuota(quotas);
  if (lowest === undefined) {
    return {};
  }
  return {
    "X-RateLimit-Limit": `${getReportedLimit(lowest)}`,
    "X-RateLimit-Remaining": formatRemaining(lowest),
    ...(!neverResets(lowest) && { "X-RateLimit-Reset": `${Math.ceil(getReportedTime(lowest) / 1000)}` }),
  };
}

/**
 * Returns the limit for the formats that hold one quota. Clients subtract the remaining quota from it, so a token bucket
 * reports its burst if that is above its rate.
 */
function getReportedLimit({ rule, limit }: ClientLimit): number {
  const { burst = limit } = limit === rule.limit ? rule : withLimit(rule, limit, rule.window);
  return limit === 0 ? 0 : Math.max(limit, burst);
}

/** Everything that the headers report about one rule. */
export type HeaderQuota = ClientLimit & RemainingQuota;

/** Returns the quota with the lowest `remaining`. */
export function findLowestQuota<T extends Pick<HeaderQuota, "remaining">>(
  quotas: readonly T[],
): T | undefined {
  let [lowest] = quotas;
  for (const quota of quotas) {
    if (quota.remaining < (lowest as T).remaining) {
      lowest = quota;
    }
  }
  return lowest;
}

/** Like `findLowestQuota`. If several quotas are used up, the client has to wait for the last one to refill. */
function findBindingQuota(quotas: readonly HeaderQuota[]): HeaderQuota | undefined {
  let binding = findLowestQuota(quotas);
  for (const quota of quotas) {
    if (
      quota.remaining < 1 &&
      !quota.rule.atOnce &&
      getReportedTime(quota) > getReportedTime(binding as HeaderQuota)
    ) {
      binding = quota;
    }
  }
  return binding;
}

/**
 * Returns true once half of the quota is used. The quota is the rule's limit, a token bucket's burst, or the
 * client's own limit.
 */
export const isNearLimit = ({ rule, limit, remaining }: HeaderQuota & { readonly rule: Rule }): boolean =>
  2 * remaining <= getFullQuota(rule, limit);

/** Returns the most that a client with this limit can have left. A token bucket's burst scales with the limit. */
export const getFullQuota = (rule: Rule, limit: number): number =>
  getCapacity(limit === rule.limit ? rule : withLimit(rule, limit, rule.window));

const formatRemaining = ({ remaining }: RemainingQuota): string => `${Math.max(0, Math.floor(remaining))}`;

/**
 * Builds the headers of draft-ietf-httpapi-ratelimit-headers-06 and -07 for the rule with the lowest
 * remaining quota: `RateLimit-Limit: 20` and two more, or `RateLimit: limit=20, remaining=0, reset=37`. These
 * drafts cannot express concurrency limits, or a quota that never resets.
 */
export function buildOlderDraftHeaders(
  quotas: readonly HeaderQuota[],
  now: EpochMs,
  isDraft6: boolean,
): Record<string, string> {
  const lowest = findBindingQuota(
    quotas.filter((quota) => quota.rule.atOnce !== true && !neverResets(quota)),
  );
  if (lowest === undefined) {
    return {};
  }
  const limit = getReportedLimit(lowest);
  const [remaining, reset] = [formatRemaining(lowest), `${getReportedSeconds(lowest, now)}`];
  return {
    "RateLimit-Policy": `${lowest.limit};w=${getWindowSeconds(lowest.rule, now, lowest.calendar)}`,
    ...(isDraft6
      ? { "RateLimit-Limit": `${limit}`, "RateLimit-Remaining": remaining, "RateLimit-Reset": reset }
      : { RateLimit: `limit=${limit}, remaining=${remaining}, reset=${reset}` }),
  };
}

/**
 * Formats the `x-onecount` header, which reports how the request was decided. `rule` is omitted if no rule
 * matched.
 */
export const formatDebugHeader = (debug: { decision: string; pop: string; rule?: string }): string =>
  `decision=${debug.decision}; pop=${debug.pop}${debug.rule === undefined ? "" : `; rule=${debug.rule}`}`;

/** An entry of the `Server-Timing` header (W3C): how the request was decided, and how many ms that took. */
export const formatServerTiming = (decision: string, ms: number): string =>
  `onecount;desc="${decision}";dur=${Math.round(ms * 10) / 10}`;
