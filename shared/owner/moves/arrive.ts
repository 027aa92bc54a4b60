/**
 * The destination's part of a move: it merges the arriving account into its own, and becomes the home. Its own account is
 * usually empty, or is what remained when the account left. `fields.ts` says which fields take part.
 */

import { ALGORITHMS } from "../../algorithms/table.ts";
import { getCalendarAlignment } from "../../calendar.ts";
import { FOREVER } from "../../forever.ts";
import type { ActionByKind } from "../../protocol/commands.ts";
import { getEntryId } from "../../protocol/entries.ts";
import { withLimit } from "../../protocol/limit.ts";
import type { Parcel } from "../../protocol/move.ts";
import type { RulePolicy } from "../../protocol/policy.ts";
import { hashVersion } from "../../rules/ids/rule-versions.ts";
import { sumCosts } from "../../spending.ts";
import { type EpochMs, earlier, later } from "../../time.ts";
import { type Account, getParcel, type WarningRecord } from "../account.ts";
import { clearOverage } from "../billing/overage.ts";
import { getDebt } from "../credits/credits.ts";
import { findChargeEntry } from "../queue/expired-slots.ts";
import { getAlgorithm } from "../quota/algorithms.ts";
import { noteAnchor } from "../quota/anchor.ts";
import { advanceAccount, chargeAccount } from "../quota/charges.ts";
import { getLastExpiry } from "../quota/period-quota.ts";
import { activateWindow } from "../quota/plan-window.ts";
import { countUsage, getPeriodEnd, getUsedQuota } from "../quota/quota.ts";
import { rearmWarnings } from "../quota/warning-records.ts";
import { decodeRow } from "../row.ts";
import { addKeys, addPeers, describeEntries, isCopy, markOriginal, mergeEntries } from "./copies.ts";
import { countAlike, pickFields } from "./fields.ts";
import { ADOPTED_COUNT, ARRIVED, listNotes, markSeen, readAmount, writeNotes } from "./notes.ts";
import { depositCredits, mergeCreditPeriods, mergeTopUps, takeNewTopUps } from "./purchases.ts";

const getCountId = (hash: string): string => hashVersion(`count.${hash}`);

/** Does nothing if the parcel has arrived before. Returns `cannot-move` if it is void, or if a newer release has packed it. */
export function arrive(
  account: Account,
  { parcel, isFinal }: ActionByKind<"arrive">,
  now: EpochMs,
): "cannot-move" | undefined {
  const { at, until, from } = parcel;
  if (readAmount(account, from.hash, now) >= at) {
    return undefined;
  }
  const arriving = decodeRow(parcel.row);
  if (arriving === undefined || until <= now) {
    return "cannot-move";
  }
  advanceAccount(arriving, now);
  advanceAccount(account, now);

  // These steps depend on what the account had before the move.
  const isAlike = countAlike(account.policy, arriving.policy);
  if (isAlike && arriving.policy.windows && !account.policy.windows) {
    const { policy } = arriving;
    activateWindow(arriving, { policy: { ...policy, windows: undefined } }, now, policy.windows?.[1]);
  }
  const isReturn = account.away !== undefined && parcel.to.recalls === account.away.at;
  const counter = isAlike ? chooseCounter(account, arriving, isReturn, now) : { isTaken: false, added: 0 };
  const hasLatestRequest =
    arriving.away !== undefined || (account.away === undefined && account.claimedBy !== "");
  const { credits: ownCredits, autoBan: ownAutoBan } = account;
  const wasAway = account.away !== undefined;
  const topUp = takeNewTopUps(account, arriving, now);

  mergeBanAndOverride(account, arriving, parcel, isReturn, isFinal, now);
  activateWindow(account, {}, now, isAlike ? arriving.policy.calendar?.unit : undefined);
  const hasCredits = depositCredits(account, arriving, now);
  addKeys(account, arriving.idempotency ?? [], now);
  account.autoBan = ownAutoBan;
  if (!hasLatestRequest) {
    takeLimit(account, arriving, parcel, isAlike);
  }

  if (counter.isTaken) {
    takeCounter(account, arriving, isReturn, now);
  } else if (account.policy.calendar?.anchor === undefined) {
    noteAnchor(account, arriving.policy, now);
  }
  // If two accounts have crossed, this one still has to deliver its own parcel, and to fetch it back. Its entries are
  // no copies of that parcel's, because the same ones may just have returned.
  const ownParcel = getParcel(account, now);
  account.away = ownParcel && account.away;
  account.parcel = ownParcel && { ...ownParcel, entryIds: [] };
  if (counter.added > 0) {
    chargeAccount(account, { at: now, cost: counter.added }, now, false);
  }

  const merge = { ownCredits, isAlike, isTaken: counter.isTaken };
  mergeCreditPeriods(account, hasCredits ? arriving : undefined, merge, now);
  mergeTopUps(account, arriving, topUp, parcel.to.place, merge, now);
  // An address that was left has only outdated records, except about the credits that have waited there.
  if (arriving.away === undefined || hasCredits) {
    mergeWarnings(account, arriving, { wasAway, isAlike, isTaken: counter.isTaken }, now);
  }

  // A refund in a later period of this account must not cancel the overage of a longer window.
  const overageEnd = isAlike ? FOREVER : getPeriodEnd(account.policy, now);
  for (const record of (counter.isTaken ? arriving.overage : clearOverage(arriving)) ?? []) {
    account.overage = [...(account.overage ?? []), { ...record, end: earlier(record.end, overageEnd) }];
  }

  // The rule may have been renamed since this address was last used.
  activateWindow(account, { policy: { ...account.policy, name: parcel.to.policy.name } }, now);
  account.claimedBy ||= arriving.claimedBy;
  account.commandedAt = later(account.commandedAt, arriving.commandedAt);
  addPeers(account, [{ ...from, movedAt: at }]);
  writeNotes(account, [[from.hash, ARRIVED, at, until]], now);
  if (isAlike) {
    noteCounter(account, arriving, now);
  }
  return undefined;
}

function mergeBanAndOverride(
  account: Account,
  arriving: Account,
  { from, to }: Parcel,
  isReturn: boolean,
  isFinal: boolean | undefined,
  now: EpochMs,
): void {
  // A peer's copy says nothing that this account does not know better.
  const entries = describeEntries(arriving, now);
  const isPeer = account.away === undefined && account.peers?.some(({ hash }) => hash === from.hash);
  const omitCopy = <Entry extends { readonly until: EpochMs }>(
    entry: Entry | undefined,
  ): Entry | undefined =>
    entry && (isPeer || arriving.away !== undefined) && isCopy(entry) ? undefined : entry;
  const originals = { ban: omitCopy(entries.ban), override: omitCopy(entries.override) };
  const hasOmitted = originals.ban !== entries.ban || originals.override !== entries.override;

  // The absence of an omitted copy must not look like a lift.
  const seen = hasOmitted ? [] : entries.seen;
  const replacesCopies = isReturn && arriving.away === undefined;
  mergeEntries(
    account,
    { entries: { ...entries, ...originals, seen }, group: to.place, isFinal, replacesCopies },
    now,
  );
  markOriginal(account, {}, now);
}

/** A move repeats no warning. Under a rule that counts differently, the periods of the arriving records end now. */
function mergeWarnings(
  account: Account,
  arriving: Account,
  { wasAway, isAlike, isTaken }: Record<"wasAway" | "isAlike" | "isTaken", boolean>,
  now: EpochMs,
): void {
  // Purchases at the other address may have outdated this account's records.
  account.warned = account.warned.filter(({ limit }) => !wasAway || (limit > 0 && !isTaken));
  if ((arriving.credits ?? arriving.topUp) !== undefined) {
    rearmWarnings(account, now);
  }

  const ended = (record: WarningRecord): WarningRecord =>
    isAlike || record.limit === 0 ? record : { ...record, until: now };
  account.warned = [...account.warned, ...arriving.warned.map(ended)];
  account.warnedUnder = arriving.warnedUnder;
  account.purchase = arriving.purchase ?? account.purchase;
}

interface CounterChoice {
  /** True if the arriving counter replaces the account's own. */
  readonly isTaken: boolean;
  /** The cost that only the other of the two counters has. */
  readonly added: number;
}

const isUsedOnlySince = ({ usage }: Account, since: EpochMs, now: EpochMs): boolean =>
  usage.length > 0 && usage.every(({ at, spanMs = 0 }) => at - spanMs >= since && at <= now);

const countForAllPlans = (account: Account, now: EpochMs): number =>
  account.policy.windows
    ? sumCosts(account.usage.filter(({ at }) => getLastExpiry(account.policy, at) > now))
    : countUsage(account, [], now);

/** No usage may count twice. Where the overlap of two counters is unknown, the larger one therefore stands for both. */
function chooseCounter(account: Account, arriving: Account, isReturn: boolean, now: EpochMs): CounterChoice {
  const [ownCount, arrivingCount] = [countForAllPlans(account, now), countForAllPlans(arriving, now)];
  if (arriving.away !== undefined) {
    return { isTaken: false, added: Math.min(arrivingCount, arriving.away.added) };
  }
  if (isReturn) {
    return { isTaken: true, added: Math.min(ownCount, account.away?.added ?? 0) };
  }

  // One command resets several addresses, each at another time. It forgives nothing that was used afterwards.
  const resetGap = arriving.forgivenUntil - account.forgivenUntil;
  const [resetFirst, resetLast] = resetGap < 0 ? [arriving, account] : [account, arriving];
  const resetOrder = isUsedOnlySince(resetFirst, resetLast.forgivenUntil, now) ? 0 : resetGap;
  const mayOverlap =
    (account.away ?? account.handedOver) !== undefined ||
    listNotes(account, ADOPTED_COUNT, now).length > 0 ||
    readAmount(arriving, getCountId(account.key), now) > 0;
  if (mayOverlap || resetOrder < 0) {
    return { isTaken: (resetOrder || arrivingCount - ownCount) >= 0, added: 0 };
  }
  // An empty counter, as after an erasure, would only replace the billing day and the warnings of an account in use.
  const isEmpty = arrivingCount === 0 && arriving.autoBan === undefined;
  const isTaken = !isEmpty || (ownCount === 0 && account.claimedBy === "");
  return { isTaken, added: isTaken ? ownCount : 0 };
}

/** Takes the plan and the limit of the client's latest request, for the commands that do not state them. */
function takeLimit(account: Account, arriving: Account, { to }: Parcel, isAlike: boolean): void {
  const { version, name, grid, calendar, startsOnRequest } = account.policy;
  const { plan } = arriving.policy;
  const limit = to.planLimits?.find(([planName]) => planName === (plan ?? ""))?.[1];
  if (isAlike) {
    account.policy = { ...arriving.policy, version, name, grid, calendar, startsOnRequest };
  } else if (limit !== undefined) {
    account.policy = { ...withLimit(account.policy, limit, grid.lengthMs), plan };
  }

  account.lastRequest = arriving.lastRequest;
  if (account.override === undefined || account.override.byCode) {
    account.override = arriving.override?.byCode ? arriving.override : undefined;
  }
  if (arriving.policy.version === version) {
    account.change = arriving.change;
  }
}

function takeCounter(account: Account, arriving: Account, isReturn: boolean, now: EpochMs): void {
  const { autoBan, policy } = account;
  Object.assign(account, pickFields(arriving, "counter"), { grantRun: undefined });
  if (!isReturn && autoBan !== undefined && autoBan.until > (account.autoBan?.until ?? now)) {
    account.autoBan = autoBan;
  }

  account.policy = takeWindow(policy, arriving.policy, now);
  const end = getPeriodEnd(arriving.policy, now);
  if (ALGORITHMS[policy.algorithm].hasFixedWindows && getPeriodEnd(account.policy, now) !== end) {
    shiftUsage(account, arriving, end, now);
  }
}

/** Returns the policy with the arriving account's anchor, or with the window that its first request has started. */
function takeWindow(policy: RulePolicy, arriving: RulePolicy, now: EpochMs): RulePolicy {
  if (policy.startsOnRequest === true) {
    return { ...policy, grid: { ...policy.grid, offsetMs: arriving.grid.offsetMs } };
  }
  if (policy.calendar === undefined || arriving.calendar === undefined) {
    return policy;
  }

  // An anchor is a local time. In another zone, the next call has to correct it, whatever came before.
  const { unit, timeZone } = policy.calendar;
  const { anchor, timeZone: earlierZone } = arriving.calendar;
  const calendar = { ...(timeZone === earlierZone ? arriving.calendar : { anchor }), unit, timeZone };
  return { ...policy, calendar, grid: getCalendarAlignment(calendar, now) };
}

/** Dates the usage and each installment of a debt to this account's windows, because the source's end at other times. */
function shiftUsage(account: Account, arriving: Account, sourceEnd: EpochMs, now: EpochMs): void {
  const { policy } = account;
  const amount = countUsage(arriving, [], now) - getDebt(arriving, now);
  const installments = arriving.usage.filter(({ at }) => at >= sourceEnd).map(({ cost }) => cost);

  const { queue } = account.leases;
  const isCounted = (at: EpochMs): boolean =>
    findChargeEntry(arriving, at) >= 0 && getPeriodEnd(arriving.policy, at) === sourceEnd;
  queue.expired = queue.expired.map((slot) => (isCounted(slot.at) ? { ...slot, at: now } : slot));

  account.usage = arriving.usage.filter(
    ({ at }) => policy.windows && later(getPeriodEnd(policy, at), getPeriodEnd(arriving.policy, at)) <= now,
  );
  let at = now;
  for (const cost of [amount, ...installments]) {
    if (cost > 0) {
      getAlgorithm(policy).add(account.usage, { at, cost }, policy, now);
    }
    at = getPeriodEnd(policy, at);
  }

  const { carried } = arriving;
  const until = carried && carried.amount + carried.topUp > 0 ? carried.until : sourceEnd;
  const topUp = arriving.topUp?.amount ?? 0;
  account.carried = until === getPeriodEnd(policy, now) ? undefined : { amount, topUp, at: now, until };
}

/** Keeps a later move from adding the source's count and automatic ban again. */
function noteCounter(account: Account, arriving: Account, now: EpochMs): void {
  const { cost, resetAt } = getUsedQuota(arriving, now);
  if (cost > 0) {
    writeNotes(account, [[getCountId(arriving.key), ADOPTED_COUNT, cost, resetAt]], now);
  }
  if (arriving.autoBan !== undefined && arriving.autoBan.until > now) {
    markSeen(account, [getEntryId("auto-ban", arriving.autoBan)], now);
  }
}
