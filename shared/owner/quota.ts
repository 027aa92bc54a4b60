/** A client's quota: the limit that holds for it now, how much of it is used, and when a cost fits. */
import { type LimitValue, resolveLimit } from "../protocol/limit.ts";
import { ONCE_LIFE } from "../protocol/messages.ts";
import { capacity } from "../rules/capacity.ts";
import type { Spending } from "../spending.ts";
import type { DurationMs, EpochMs } from "../time.ts";
import { after, durationMs, earlier, epochMs, later, NEVER, soonest } from "../time.ts";
import type { Account } from "./account.ts";
import { algorithmOf, type ClientQuota } from "./algorithms.ts";

/** So many limits that held before are known; what came before them is taken for one. */
const FORMER_MAX = 16;

/** Places that are held now may be given back at any moment: a request that lacks one is to come again after this. */
export const OPEN_RETRY: DurationMs = durationMs(1_000);

/** The policy with the limit that is in force. */
export function quotaOf({ policy, override, change, former }: Account): ClientQuota {
  const quota = former.length === 0 ? policy : { ...policy, former };
  if (override === undefined && change?.limit === undefined) return quota;
  const own = override && { [override.byCode === true ? "fromCode" : "override"]: readLimit(override) };
  const resolved = resolveLimit(quota, policy.grid.lengthMs, { ...own, change: change?.limit });
  return override === undefined ? { ...resolved, isChanged: true } : resolved;
}

const readLimit = ({ limit, none }: Pick<ClientQuota, "limit" | "none">): number =>
  none === true ? 0 : limit;

/** The limit of the account's latest request, regardless of manual overrides and temporary changes. */
export const getRequestLimit = ({ policy, override }: Pick<Account, "policy" | "override">): number =>
  readLimit(override?.byCode === true ? override : policy);

/** The limit in force, as messages carry it. */
export function getLimitValue(account: Account): LimitValue {
  const quota = quotaOf(account);
  return { limit: readLimit(quota), capacity: capacity(quota) };
}

/** Notes that the limit of now has held until then. */
export function keepFormer(account: Account, at: EpochMs): void {
  const { former } = account;
  const quota = quotaOf(account);
  // In windows all counts until its time is over, whatever the limit was.
  const { limit, burst = limit } = quota;
  if (algorithmOf(quota).isFlow && (former.at(-1)?.until ?? NEVER) < at)
    account.former = [...former, { limit, burst, until: at }].slice(-FORMER_MAX);
}

/** When the client's override or the rule's change ends, whichever is first; NEVER if there is neither. */
const nextEnd = ({ override, change }: Account): EpochMs =>
  soonest(override?.until ?? NEVER, change?.until ?? NEVER);

/** Ends an override and a change whose time is over, each as of that time. Of the change its `id` stays, so that no older one returns. */
export function endOverride(account: Account, now: EpochMs): void {
  for (let until = nextEnd(account); until !== NEVER && until <= now; until = nextEnd(account)) {
    keepFormer(account, until);
    if (account.change?.until === until) account.change = { id: account.change.id, until: NEVER };
    else account.override = undefined;
  }
}

/** The account as it is then if nobody does anything until then. */
export function asOf(account: Account, then: EpochMs): Account {
  const later = { ...account };
  endOverride(later, then);
  return later;
}

/** Cost that counts now of what isolates have reported, and of `others`. */
export function countedOf(account: Account, others: readonly Spending[], now: EpochMs): number {
  const quota = quotaOf(account);
  return algorithmOf(quota).counted(account.slots, others, quota, now);
}

/**
 * The used part of the quota, as isolates, callers and people are told it. Loans do not count: they come back when somebody needs them.
 * @param except an isolate that knows itself what it has spent of its share
 */
export function usedOf(account: Account, now: EpochMs, except?: string): { cost: number; overAt: EpochMs } {
  const { shares, slots } = account;
  const quota = quotaOf(account);
  const others = [...shares.gone(now, true, except), ...shares.turns.spent(now)];
  const overAt = algorithmOf(quota).fallsTo(0, slots, others, quota, now);
  return { cost: countedOf(account, others, now), overAt };
}

/** Slots have the end of a grant that nobody reported, which keeps the bound. A denial has to go by its beginning. */
function atEarliest(slots: readonly Spending[]): readonly Spending[] {
  if (!slots.some(({ spanMs }) => spanMs === ONCE_LIFE)) return slots;
  return slots
    .map((one) => (one.spanMs === ONCE_LIFE ? { ...one, at: epochMs(one.at - ONCE_LIFE) } : one))
    .sort((a, b) => a.at - b.at);
}

/**
 * When a cost fits at the earliest, if nobody spends anything more and all that others hold comes back. Never before a bar ends.
 * @param paid cost that is spent before it
 */
export function fitsFrom(account: Account, cost: number, paid: number, now: EpochMs): EpochMs {
  const { policy, shares, barredUntil } = account;
  const slots = atEarliest(account.slots);
  const others = shares.gone(now);
  if (paid > 0) others.push({ at: now, cost: paid });
  const fitsIn = (quota: ClientQuota, from: EpochMs): EpochMs =>
    algorithmOf(quota).fallsTo(capacity(quota) - cost, slots, others, quota, from);
  const quota = quotaOf(account);
  const isNever = cost > capacity(quota);
  let fitsAt = fitsIn(quota, now);
  // If it does not fit while an override or a change lasts, the limit that follows decides.
  let then = account;
  for (let end = nextEnd(then); end !== NEVER; end = nextEnd(then)) {
    if (fitsAt <= end && cost <= capacity(quotaOf(then))) break;
    then = asOf(then, end);
    fitsAt = fitsIn(quotaOf(then), end);
  }
  if (isNever && then === account) fitsAt = later(fitsAt, after(now, policy.grid.lengthMs));
  // Places are given back long before they have to be.
  else if (!isNever && policy.atOnce === true) fitsAt = earlier(fitsAt, after(now, OPEN_RETRY));
  return later(barredUntil, fitsAt);
}

/** Until when not even a cost of 1 fits, because the limit is spent; NEVER if one does. */
export function fullUntil(account: Account, now: EpochMs): EpochMs {
  const until = fitsFrom({ ...account, barredUntil: NEVER }, 1, 0, now);
  return until > now ? until : NEVER;
}
