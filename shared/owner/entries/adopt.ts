/**
 * Merges the entries of a client's account in another group into this one. A merge can be repeated, and can arrive late.
 *
 * Invariant: an account never adopts a ban or an override that it has seen before, so a lifted one does not return.
 */

import { toMirrored } from "../../entries/copies.ts";
import { scaleOverride } from "../../entries/override-rate.ts";
import type { ActionByKind } from "../../protocol/commands.ts";
import { getEntryId, type SharedEntries } from "../../protocol/entries.ts";
import type { Stamp } from "../../protocol/list-entries.ts";
import type { EpochMs } from "../../time.ts";
import type { Account, ManualBan, Override } from "../account.ts";
import { applyOverride, liftBans } from "../bans/manual-changes.ts";
import { adoptKeys, adoptTopUps, adoptUsage } from "./adopt-quota.ts";
import { deleteNote, listSeen, markSeen } from "./notes.ts";
import { addLinks, getManualBan, getManualOverride, listOwnIds } from "./share.ts";

type Adoption = ActionByKind<"adopt">;
type Entry = ManualBan | Override;

const getSetAt = ({ stamp }: Entry): number => stamp?.at ?? 0;

/** All accounts have to agree on which of two entries wins. */
const WINS: Readonly<Record<"ban" | "override", (one: Entry, other: Entry) => boolean>> = {
  ban: (one, other) => (one.until - other.until || getSetAt(one) - getSetAt(other)) > 0,
  override: (one, other) => (getSetAt(one) - getSetAt(other) || one.until - other.until) > 0,
};

/** Returns the ban or the override that the account has after the merge, and notes it. */
function mergeEntry<Item extends Entry>(
  account: Account,
  kind: "ban" | "override",
  [own, arriving]: readonly [Item | undefined, Item | undefined],
  { entries, group }: Adoption,
  now: EpochMs,
): Item | undefined {
  const seen = listSeen(account, now);
  const [ownId = "", arrivingId = ""] = [own, arriving].map((entry) => entry && getEntryId(kind, entry));
  if (seen.includes(arrivingId)) {
    return own;
  }

  const isLifted = ownId !== arrivingId && seen.includes(ownId) && entries.seen.includes(ownId);
  const kept = isLifted ? undefined : own;
  if (arriving === undefined || arriving.until <= now) {
    return kept;
  }
  if (kept !== undefined && !WINS[kind](arriving, kept)) {
    markSeen(account, ownId === arrivingId ? [ownId] : [], now);
    return kept;
  }

  // An entry that has only lost against another one has not been lifted.
  if (kept !== undefined) {
    deleteNote(account, ownId);
  }
  markSeen(account, [arrivingId], now);
  const { stamp } = arriving;
  return { ...arriving, stamp: stamp && { ...stamp, ...group, isCopied: false, copiedFrom: stamp.hashId } };
}

function setOverride(account: Account, override: Override | undefined, now: EpochMs): void {
  if (override !== getManualOverride(account, now)) {
    applyOverride(account, { kind: "override", ...(override ?? { limit: null }) }, now);
  }
}

function adoptAutoBan(account: Account, { autoBan }: SharedEntries, now: EpochMs): void {
  if (autoBan === undefined || !markSeen(account, [getEntryId("auto-ban", autoBan)], now)) {
    return;
  }
  if (autoBan.until > (account.autoBan?.until ?? now)) {
    account.autoBan = autoBan;
  }
}

/** After the source has retired, this account's entries are no copies. */
const omitOrigin = <Item extends Entry>(entry: Item): Item => {
  const { isCopied: _, copiedFrom: __, ...stamp } = entry.stamp ?? ({} as Stamp);
  return entry.stamp ? { ...entry, stamp } : entry;
};

export function adoptEntries(account: Account, adoption: Adoption, now: EpochMs): void {
  const { entries, source, isFinal } = adoption;

  const ban = getManualBan(account, now);
  const mergedBan = mergeEntry(account, "ban", [ban, entries.ban], adoption, now);
  account.manualBan = mergedBan && isFinal ? omitOrigin(mergedBan) : mergedBan;

  const arriving = entries.override && scaleOverride(entries.override, account.policy);
  const override = mergeEntry(
    account,
    "override",
    [getManualOverride(account, now), arriving],
    adoption,
    now,
  );
  setOverride(account, override && isFinal ? omitOrigin(override) : override, now);

  if (isFinal) {
    account.handedOver = undefined;
  }
  if (!isFinal && (entries.ban ?? entries.autoBan ?? arriving) !== undefined) {
    addLinks(account, [source]);
  }

  adoptUsage(account, adoption, now);
  adoptTopUps(account, adoption, now);
  adoptKeys(account, entries, now);
  // This comes last, because a higher limit lifts an automatic ban. The client has earned this one under that limit.
  adoptAutoBan(account, entries, now);
}

export function mirrorEntry(
  account: Account,
  { entry, entries }: ActionByKind<"mirror">,
  now: EpochMs,
): void {
  const [ban, override] = [getManualBan(account, now), getManualOverride(account, now)];
  const hasAutoBan = account.autoBan !== undefined && account.autoBan.until > now;
  if (entry === "ban" ? ban === undefined && !hasAutoBan : override === undefined) {
    return;
  }

  markSeen(account, listOwnIds(account, now), now);
  if (entry === "ban") {
    liftBans(account, now);
    account.manualBan = ban && entries.ban && toMirrored(entries.ban, ban);
  } else {
    const scaled = entries.override && scaleOverride(entries.override, account.policy);
    setOverride(account, scaled && toMirrored(scaled, override as Override), now);
  }
  markSeen(account, listOwnIds(account, now), now);
}
