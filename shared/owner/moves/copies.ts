/**
 * A client's manual ban and override at its other addresses. An address keeps copies of them when its account leaves, so that
 * they still apply if the account is unreachable, and after a rollback.
 *
 * Invariant: an account never takes a ban or an override that it has seen before, so a lifted one does not return.
 */

import { getCountingId } from "../../entries/counting-id.ts";
import { listEntryIds } from "../../entries/entry-ids.ts";
import { getRate, scaleOverride } from "../../entries/override-rate.ts";
import type { ActionByKind } from "../../protocol/commands.ts";
import { getEntryId, NO_ENTRIES, type Peer, type SharedEntries } from "../../protocol/entries.ts";
import type { Stamp } from "../../protocol/list-entries.ts";
import type { EpochMs } from "../../time.ts";
import { type Account, getParcel, type ManualBan, type Override } from "../account.ts";
import { applyOverride, liftBans } from "../bans/manual-changes.ts";
import { getManualState } from "../bans/manual-state.ts";
import { getMovedId, listRecords } from "../commands/idempotency.ts";
import { deleteNote, listSeen, markSeen } from "./notes.ts";

type Entry = ManualBan | Override;
type EntryKind = "ban" | "override";

/** The most peers that one account names. The oldest are dropped first. */
const PEERS_MAX = 64;

const getManualBan = ({ manualBan }: Account, now: EpochMs): ManualBan | undefined =>
  manualBan !== undefined && manualBan.until > now ? manualBan : undefined;

const getManualOverride = ({ override }: Account, now: EpochMs): Override | undefined =>
  override !== undefined && override.until > now && override.byCode !== true ? override : undefined;

export function addPeers(account: Account, added: readonly Peer[]): void {
  const byHash = new Map((account.peers ?? []).map((peer) => [peer.hash, peer]));
  for (const { version, hash, owners, movedAt = byHash.get(hash)?.movedAt } of added) {
    byHash.set(hash, { version, hash, owners, movedAt });
  }
  account.peers = [...byHash.values()].slice(-PEERS_MAX);
}

export function describeEntries(account: Account | undefined, now: EpochMs): SharedEntries {
  if (account === undefined) {
    return NO_ENTRIES;
  }

  const { policy, handedOver, away, peers = [] } = account;
  const override = getManualOverride(account, now);
  return {
    ban: getManualBan(account, now),
    override: override && { ...override, rate: getRate(override, policy) },
    seen: listSeen(account, now),
    topUps: [],
    keys: listRecords(account, now).map(([id, type, amount, until]) => [id, type, amount, until]),
    links: peers,
    handedOver,
    countingId: getCountingId(policy),
    movedTo: away && { hash: away.to.hash, at: away.at, isConfirmed: getParcel(account, now) === undefined },
  };
}

/** Notes the account's ban and override, so that their absence later proves a lift. */
export const noteOwnEntries = (account: Account, now: EpochMs): boolean =>
  markSeen(
    account,
    listEntryIds({ ban: getManualBan(account, now), override: getManualOverride(account, now) }),
    now,
  );

/** Replaces the ban and the override with what `update` returns for each. */
function updateEntries(
  account: Account,
  update: <Item extends Entry>(entry: Item | undefined, kind: EntryKind) => Item | undefined,
  now: EpochMs,
): void {
  account.manualBan = update(getManualBan(account, now), "ban");
  const before = getManualOverride(account, now);
  const override = update(before, "override");
  if (override !== before) {
    applyOverride(account, { kind: "override", ...(override ?? { limit: null }) }, now);
  }
}

const restamp = <Item extends Entry>(entry: Item, fields: Partial<Stamp>): Item =>
  entry.stamp ? { ...entry, stamp: { ...entry.stamp, ...fields } } : entry;

/** An entry without a stamp cannot be marked, so it counts as a copy wherever one is expected. */
export const isCopy = ({ stamp }: Entry): boolean => stamp === undefined || stamp.isCopied === true;

/** Returns an arriving ban, or an arriving override under the account's window. */
const getArriving = <Item extends Entry>(
  { policy }: Account,
  { ban, override }: SharedEntries,
  kind: EntryKind,
) => (kind === "ban" ? ban : override && scaleOverride(override, policy)) as Item | undefined;

const getSetAt = ({ stamp }: Entry): number => stamp?.at ?? 0;

/** All accounts have to agree on which of two entries wins: the longer ban, and the newer override. */
const WINS: Readonly<Record<EntryKind, (one: Entry, other: Entry) => boolean>> = {
  ban: (one, other) => (one.until - other.until || getSetAt(one) - getSetAt(other)) > 0,
  override: (one, other) => (getSetAt(one) - getSetAt(other) || one.until - other.until) > 0,
};

export interface EntryMerge extends Pick<ActionByKind<"adopt">, "entries" | "group" | "isFinal"> {
  /** The account has come back, so its entries replace the copies. */
  readonly replacesCopies?: boolean;
}

export function mergeEntries(
  account: Account,
  { entries, group, isFinal, replacesCopies }: EntryMerge,
  now: EpochMs,
): void {
  const merge = <Item extends Entry>(own: Item | undefined, kind: EntryKind): Item | undefined => {
    const arriving = getArriving<Item>(account, entries, kind);
    const [ownId = "", arrivingId = ""] = [own, arriving].map((entry) => entry && getEntryId(kind, entry));
    const seen = listSeen(account, now);
    const isReplaced = replacesCopies === true && (own === undefined || isCopy(own));
    if (!isReplaced && ownId !== arrivingId && seen.includes(arrivingId)) {
      return own;
    }

    const isLifted = ownId !== arrivingId && seen.includes(ownId) && entries.seen.includes(ownId);
    const kept = isReplaced || isLifted ? undefined : own;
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
    const { hashId, owners, keyId } = group;
    return restamp(arriving, { hashId, owners, keyId, isCopied: false, copiedFrom: arriving.stamp?.hashId });
  };

  updateEntries(account, merge, now);
  // The source keeps no copies, so nothing here refers to one.
  if (isFinal) {
    markOriginal(account, { copiedFrom: undefined }, now);
  }
}

/** Says in the stamps that the entries here are the ones in force. */
export function markOriginal(account: Account, fields: Partial<Stamp>, now: EpochMs): void {
  account.handedOver = undefined;
  updateEntries(account, (entry) => entry && restamp(entry, { isCopied: undefined, ...fields }), now);
}

export function deleteCopies(account: Account, now: EpochMs): void {
  updateEntries(account, (entry) => (entry && isCopy(entry) ? undefined : entry), now);
}

/** Returns the keys as records of changes that another address has had, so that a repeat is a duplicate. */
export const toMovedKeys = (keys: readonly (readonly [string, string, number, EpochMs, ...unknown[]])[]) =>
  keys.map(
    ([id, type, amount, until]) =>
      [type === "moved" ? id : getMovedId(id, type), "moved", amount, until] as const,
  );

/** Adds idempotency records. A record of the change itself replaces one that only points to another address. */
export function addKeys(account: Account, added: NonNullable<Account["idempotency"]>, now: EpochMs): void {
  const byId = new Map([...added, ...listRecords(account, now)].map((record) => [record[0], record]));
  for (const [id, type] of byId.values()) {
    byId.delete(getMovedId(id, type));
  }
  const records = [...byId.values()].filter((record) => record[3] > now).sort((a, b) => a[3] - b[3]);
  account.idempotency = records.length > 0 ? records : undefined;
}

export function adoptEntries(account: Account, adoption: ActionByKind<"adopt">, now: EpochMs): void {
  const { entries, source, isFinal } = adoption;
  mergeEntries(account, adoption, now);
  addKeys(account, toMovedKeys(entries.keys), now);
  if (!isFinal && (entries.ban ?? entries.override) !== undefined) {
    addPeers(account, [source]);
  }
}

/** Marks these entries as copies, or with `retires` deletes them. An entry that has changed since it was shared stays. */
export function handOver(
  account: Account,
  { ids, targets, retires }: Omit<ActionByKind<"hand-over">, "kind">,
  now: EpochMs,
): void {
  const update = <Item extends Entry>(entry: Item | undefined, kind: EntryKind): Item | undefined => {
    if (entry === undefined || !ids.includes(getEntryId(kind, entry))) {
      return entry;
    }
    return retires ? undefined : restamp(entry, { isCopied: true });
  };
  updateEntries(account, update, now);

  account.handedOver = retires ? "retired" : "copied";
  if (!retires) {
    addPeers(account, targets);
    return;
  }
  // With its note, a retired entry would look like a lifted one.
  for (const id of ids) {
    deleteNote(account, id);
  }
  // No erasure can find the account once it has left the lists.
  account.label = getManualState(account, now) && account.label;
}

/** Repeats what a command has done to the ban or the override at a peer. An address without that kind of entry stays as it is. */
export function mirrorEntry(
  account: Account,
  { entry, entries }: ActionByKind<"mirror">,
  now: EpochMs,
): void {
  const own = entry === "ban" ? getManualBan(account, now) : getManualOverride(account, now);
  const hasAutoBan = entry === "ban" && account.autoBan !== undefined && account.autoBan.until > now;
  if (own === undefined && !hasAutoBan) {
    return;
  }

  noteOwnEntries(account, now);
  if (entry === "ban") {
    liftBans(account, now);
  }
  const update = <Item extends Entry>(current: Item | undefined, kind: EntryKind): Item | undefined => {
    if (kind !== entry) {
      return current;
    }
    // The copy keeps the fields of its stamp that name this group.
    const { hashId = "", owners = 0, keyId } = own?.stamp ?? {};
    const arriving = own && getArriving<Item>(account, entries, kind);
    return (
      arriving &&
      (own?.stamp
        ? restamp(arriving, { hashId, owners, keyId, isCopied: true })
        : { ...arriving, stamp: undefined })
    );
  };
  updateEntries(account, update, now);
  noteOwnEntries(account, now);
}
