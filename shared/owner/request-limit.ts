/**
 * Applies the limit that an Ask or a command brings to its account (see `protocol/limit.ts`).
 *
 * The account stores the limit of its latest request: the rule or plan in `policy`, and a number from code in `override`, marked
 * `byCode`. The number is kept so that the API and requests whose callback failed go by it, and because releases up to `a346ff38` read it
 * there. It is never announced.
 *
 * A token bucket keeps no history of these limits. Each request sees the bucket as if its own limit had always applied.
 */
import type { Override } from "../protocol/commands.ts";
import type { Ask } from "../protocol/messages.ts";
import type { RulePolicy } from "../protocol/policy.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";
import type { Account } from "./account.ts";
import { adopt } from "./change.ts";
import { exceedsPenalty, isPenalty } from "./penalty.ts";
import { endOverride, getRequestLimit } from "./quota.ts";

const HOUR: DurationMs = durationMs(3_600_000);
/** Twice the longest window or ban, and well below how long a row may be kept. */
const NUMBER_LIFE_MAX: DurationMs = durationMs(62 * 24 * HOUR);
/** A number is renewed when less than this share of its life is left. */
const RENEW_BELOW = 3 / 4;

/** The fields of an Ask or a command that state its limit. */
export type StatedLimit = Pick<Ask, "rule" | "change" | "codeLimit" | "keepsLimit">;

/** Applies a request's policy and limit. Returns true if the limit or a penalty changed, so that the row must be stored. */
export function applyRequestLimit(account: Account, request: StatedLimit, now: EpochMs): boolean {
  const isSamePlan = request.rule.plan === account.policy.plan;
  const isAdopted = isSamePlan && adopt(account, request.change, now);
  endOverride(account, now);
  if (request.keepsLimit === true) return isAdopted;
  // A temporary change belongs to one plan, so another plan comes with its own change.
  if (!isSamePlan) account.change = request.change;
  endOverride(account, now);
  const changes = findChanges(account, request, now);
  Object.assign(account, changes, { policy: request.rule });
  return isAdopted || changes !== undefined;
}

/** Returns the account as a request sees it, without changing the account. For the latest request this is the account itself. */
export function viewAccount(account: Account, request: StatedLimit, now: EpochMs): Account {
  if (request.keepsLimit === true) return account;
  // During a gradual deploy, policies with the same limit may still differ in their mode or their bans.
  if (request.rule === account.policy && findChanges(account, request, now) === undefined) return account;
  const view = { ...account };
  applyRequestLimit(view, request, now);
  return view;
}

/** Returns what changes besides the policy; `undefined` if the request has the account's limit and changes nothing. */
function findChanges(account: Account, request: StatedLimit, now: EpochMs): Partial<Account> | undefined {
  const { rule: policy } = request;
  const override = chooseOverride(account.override, request, now);
  const isPardoned = pardons(account, policy, override);
  if (!isPardoned && override === account.override && hasSameLimit(account.policy, policy)) return undefined;
  if (!isPardoned) return { override };
  if (!isPenalty(account)) return { override, penalty: undefined };
  // After a restart the account does not remember that it announced the ban, but isolates do, so its end has to be announced.
  const { barredUntil } = account;
  const announced = barredUntil > now ? { ...account.announced, barredUntil } : account.announced;
  return { override, penalty: undefined, barredUntil: NEVER, announced };
}

const hasSameLimit = (a: RulePolicy, b: RulePolicy): boolean =>
  a.limit === b.limit && a.burst === b.burst && Boolean(a.none) === Boolean(b.none) && a.plan === b.plan;

function chooseOverride(
  current: Override | undefined,
  { rule, codeLimit }: StatedLimit,
  now: EpochMs,
): Override | undefined {
  const isManual = current !== undefined && current.byCode !== true;
  if (isManual || codeLimit === undefined) return current;
  if (codeLimit === null) return undefined;
  const lifeMs = getNumberLife(rule);
  const isFresh = current !== undefined && between(now, current.until) > RENEW_BELOW * lifeMs;
  if (isFresh && getRequestLimit({ policy: rule, override: current }) === codeLimit) return current;
  const limit = { limit: Math.max(1, codeLimit), ...(codeLimit === 0 && { none: true }) };
  return { ...limit, until: after(now, lifeMs), byCode: true, unannounced: true };
}

/**
 * How long the owner keeps a number from code. It has to cover a window, or `Retry-After` would be computed with another limit. It also has
 * to cover an escalating ban, which a request under the rule's higher limit would otherwise lift.
 */
function getNumberLife({ grid, blockForMs = durationMs(0), blockAgainMs = [] }: RulePolicy): DurationMs {
  const penaltyMs = (1 + blockAgainMs.length) * Math.max(blockForMs, ...blockAgainMs);
  return durationMs(Math.min(NUMBER_LIFE_MAX, Math.max(HOUR, 2 * grid.lengthMs, 2 * penaltyMs)));
}

/** A penalty ends when the client's limit rises, and when it was earned under a rule that rejected nobody and now does. */
function pardons(account: Account, policy: RulePolicy, override: Override | undefined): boolean {
  const { penalty, change } = account;
  if (penalty === undefined) return false;
  if (penalty.shadow === true && policy.shadow !== true) return true;
  if (override !== undefined && override.byCode !== true) return false;
  if (getRequestLimit({ policy, override }) > penalty.limit) return true;
  // Within one plan, `adopt` decides whether a change lifts the penalty.
  const changedLimit =
    policy.plan === account.policy.plan || override !== undefined ? undefined : change?.limit;
  return changedLimit !== undefined && exceedsPenalty(account, changedLimit);
}
