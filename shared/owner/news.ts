/** News from an owner to all isolates: that the client is claimed, full or barred, and whose credit is wanted back. */

import type { Override } from "../protocol/commands.ts";
import type { News, Notice } from "../protocol/messages.ts";
import { capacity } from "../rules/capacity.ts";
import { isLongWindow } from "../rules/loans.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, later, NEVER } from "../time.ts";
import type { Account } from "./account.ts";
import { isPenalty } from "./penalty.ts";
import { countedOf, fullUntil, getLimitValue, quotaOf } from "./quota.ts";
import { MESSAGE_LIFE_MAX } from "./shares.ts";

/** Silent admissions matter to an owner once this part of the limit is used: before, each would cost a call for nothing. */
export const CLAIM_SHARE = 1 / 4;

export const NOTHING_ANNOUNCED = {
  claimedUntil: NEVER,
  fullUntil: NEVER,
  /** The latest end of a used-up limit that anyone was told since, also by an answer alone: its isolate denies until it hears otherwise. */
  saidFullUntil: NEVER,
  barredUntil: NEVER,
  /** Until then everyone asks first, as a hub saw the client at many isolates. */
  foundUntil: NEVER,
};
/** The latest news to everyone. */
export type Announced = Readonly<typeof NOTHING_ANNOUNCED>;

/** @param full as `fullUntil` says it */
export function noticeOf(account: Account, now: EpochMs, full: EpochMs = fullUntil(account, now)): Notice {
  const { epoch, version, barredUntil, penalty, change } = account;
  const override = getAnnouncedOverride(account);
  const askFirst = askFirstMs(account, now);
  return {
    epoch,
    version,
    quota: getLimitValue(account),
    ...(full > now && { fullMs: between(now, full) }),
    ...(barredUntil > now && { barredMs: between(now, barredUntil) }),
    ...(barredUntil > now &&
      (account.policy.blockForMs ?? change?.blockForMs) !== undefined &&
      !isPenalty(account) && { ordered: true }),
    ...(barredUntil > now &&
      penalty !== undefined &&
      isPenalty(account) && { penalty: { limit: penalty.limit, ...(penalty.shadow && { shadow: true }) } }),
    ...(askFirst > 0 && { askFirstMs: askFirst }),
    // Of one that admits nothing everybody hears that it is full.
    ...(override !== undefined && override.none !== true && { limit: override.limit }),
    ...(override !== undefined && {
      overrideMs: between(now, override.byCode === true ? now : later(now, override.until)),
    }),
    ...(change !== undefined && { changeId: change.id }),
  };
}

/** The client's override, unless it is a number that each request brings itself. */
export const getAnnouncedOverride = ({ override }: Account): Override | undefined =>
  override?.unannounced === true ? undefined : override;

/**
 * Nothing is silent under a rule that leases nothing, while a limit holds that isolates do not know, nor for a client that is
 * spread thinly: it would have silent credit at each of the many isolates that it finds.
 */
function askFirstMs(account: Account, now: EpochMs): DurationMs {
  const { policy, announced } = account;
  const override = getAnnouncedOverride(account);
  const forwarded = policy.lease === undefined ? announced.claimedUntil : NEVER;
  const until = [forwarded, announced.foundUntil, override?.until ?? NEVER].reduce(later);
  return durationMs(Math.max(0, between(now, until)));
}

/** Reasons to tell everyone. */
export interface Occasion {
  /** Somebody was denied for what was spent. */
  readonly isDenied?: boolean;
  /** Somebody who was not asked before is asked to return credit. */
  readonly isRecall?: boolean;
  /** A hub saw the client at many isolates. */
  readonly isFound?: boolean;
  /** Somebody changed the account by hand. */
  readonly command?: "releases" | "blocks" | "other";
}

/**
 * Says what everyone has to hear, if anything: that the client is claimed (so report at once), full or barred, or a recall.
 * @param full as `fullUntil` says it
 */
export function newsOf(
  account: Account,
  { isDenied = false, isRecall = false, isFound = false, command }: Occasion,
  now: EpochMs,
  full: EpochMs = fullUntil(account, now),
): News | undefined {
  const { policy, barredUntil, announced, shares } = account;
  const windowMs = policy.grid.lengthMs;
  const isMoreFull = full > announced.fullUntil && (isDenied || isExceeded(account, now));
  const isLessFull = full < announced.saidFullUntil && announced.saidFullUntil > now;
  const isClaimed = isFound || isToClaim(account, now);
  const claimEnds = after(now, windowMs);
  const isNews =
    (isClaimed && announced.claimedUntil <= claimEnds) ||
    (isFound && announced.foundUntil <= claimEnds) ||
    barredUntil !== announced.barredUntil;
  if (!isNews && !isMoreFull && !isLessFull && !isRecall && command === undefined) return undefined;
  // A quiet client whom somebody barred by hand is none that owners count.
  const isKept = command !== undefined && !isClaimed;
  const claimedUntil = isKept ? announced.claimedUntil : after(now, durationMs(2 * windowMs));
  // The limit is used up, but nobody was denied yet. Isolates deny only once that has happened, so the first denial must still be news.
  const undenied = full > now && !isMoreFull && announced.fullUntil <= now;
  account.announced = {
    claimedUntil,
    fullUntil: undenied ? NEVER : full,
    saidFullUntil: full,
    barredUntil,
    foundUntil: isFound ? claimedUntil : announced.foundUntil,
  };
  const isReleased = command === "releases";
  return {
    ...toldToAll(account, now, full),
    ...(undenied && { undenied }),
    ...(policy.tellSources === true && { sources: shares.isolates }),
    ...(isFound && announced.claimedUntil <= now && { found: true }),
    ...(isReleased && { released: true }),
    // An isolate that missed the news of a reset may put off its next report for a whole window.
    ...(!isReleased &&
      isLongWindow(windowMs) &&
      after(account.forgivenUntil, MESSAGE_LIFE_MAX) > now && { tell: true }),
    ...(command === "blocks" && { byHand: true }),
  };
}

/** The fields that all news of an account has. */
export function toldToAll(account: Account, now: EpochMs, full?: EpochMs): News {
  const { key, policy, label, claimedBy, shares, announced } = account;
  return {
    key,
    ruleVersion: policy.version,
    ...(label !== undefined && { label }),
    ...(claimedBy !== "" && { claimedBy }),
    ...noticeOf(account, now, full),
    claimedMs: between(now, later(now, announced.claimedUntil)),
    recall: shares.recalled,
  };
}

/**
 * Isolates admitted more than the limit silently. None of them has to ask, so nobody is denied who would make it known: a client
 * that is spread thinly would go on for as long as it finds new ones. Once for each time that the limit is full.
 */
export const isExceeded = (account: Account, now: EpochMs): boolean =>
  account.announced.fullUntil <= now && countedOf(account, [], now) > capacity(quotaOf(account));

/**
 * Silent admissions elsewhere matter once a part of the limit is used. Under a rule that leases nothing they end with the
 * first Ask, and with an override.
 */
function isToClaim(account: Account, now: EpochMs): boolean {
  const { policy, shares } = account;
  if (getAnnouncedOverride(account) !== undefined) return true;
  // A client that was blocked by hand before its first request is not claimed.
  if (policy.lease === undefined) return shares.all.size > 0;
  return countedOf(account, [], now) >= quotaOf(account).limit * CLAIM_SHARE;
}

/** Decisions of an owner that hold for everyone. Logged where it is decided: once, however many isolates hear of it. */
export type AccountEventName = "claim" | "block" | "release";

/** A line for the log: a client was claimed, blocked or released. */
export interface AccountEvent {
  readonly event: AccountEventName;
  /** The rule's name. */
  readonly rule: string;
  readonly key: string;
  /** The data centre whose request led to it; `undefined` for a command. */
  readonly pop: string | undefined;
  /** NEVER for a release. */
  readonly until: EpochMs;
  /** Cost that counted then. */
  readonly counted: number;
}

/**
 * Changes for everyone. A claim or a block that is prolonged is no news; nor is one that ends by itself.
 * @param before what everyone was told before something happened to the account
 */
export function eventsSince(
  before: Announced,
  account: Account,
  pop: string | undefined,
  now: EpochMs,
): readonly AccountEvent[] {
  const { announced, policy, key } = account;
  if (announced === before) return [];
  const events: AccountEvent[] = [];
  const add = (event: AccountEventName, until: EpochMs): void => {
    events.push({ event, rule: policy.name, key, pop, until, counted: countedOf(account, [], now) });
  };
  const blockedUntil = (said: Announced): EpochMs => later(said.fullUntil, said.barredUntil);
  const [wasBlocked, isBlocked] = [blockedUntil(before) > now, blockedUntil(announced) > now];
  if (announced.claimedUntil > now && before.claimedUntil <= now) add("claim", announced.claimedUntil);
  if (isBlocked && !wasBlocked) add("block", blockedUntil(announced));
  if (!isBlocked && wasBlocked) add("release", NEVER);
  return events;
}
