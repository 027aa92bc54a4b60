/**
 * The source's part of a move. An account is at one address, its home. When another address asks for it, it leaves in one write:
 *
 *     home ── depart ──▶ away, with a parcel ── confirm-move ──▶ away ── arrive, or stay ──▶ home
 *
 * Credits, top-ups, overage and reservations leave. The counter, the ban and the override are copied, so that the source still limits
 * the client if it cannot fetch the account back.
 *
 * Invariant: a credit is in one balance, or in one outgoing transfer that its destination has not received. The parcel names
 * that transfer, and the target reads the credits from it.
 */

import { listEntryIds } from "../../entries/entry-ids.ts";
import { scaleOverride } from "../../entries/override-rate.ts";
import { type ActionByKind, IDEMPOTENCY_TTL } from "../../protocol/commands.ts";
import type { SharedEntries } from "../../protocol/entries.ts";
import type { Destination, Place } from "../../protocol/move.ts";
import {
  after,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  epochMs,
  later,
  NEVER,
} from "../../time.ts";
import { Account, getParcel, getUsedAt } from "../account.ts";
import { notePrepaid } from "../billing/payments.ts";
import { chargeUnreported } from "../commands/adjustments.ts";
import { listRecords } from "../commands/idempotency.ts";
import { chargeCredits, getCreditsExpiry } from "../credits/credits.ts";
import { addHeldCredits } from "../credits/holds.ts";
import { encodePurchases } from "../credits/purchase-records.ts";
import { isCreditRecord } from "../credits/transfer.ts";
import { listOrigins, updateTransferLog } from "../credits/transfer-log.ts";
import { getAccountExpiry } from "../leases/lease-requests.ts";
import { LeaseTable } from "../leases/leases.ts";
import { getLateSettlementEnd } from "../queue/expired-slots.ts";
import { advanceAccount } from "../quota/charges.ts";
import { getPeriodEnd } from "../quota/quota.ts";
import { encodeRow } from "../row.ts";
import {
  addPeers,
  deleteCopies,
  describeEntries,
  handOver,
  isCopy,
  markOriginal,
  noteOwnEntries,
  toMovedKeys,
} from "./copies.ts";
import { countAlike, getWindowLength, pickFields, takesPurchases } from "./fields.ts";
import { ADOPTED_SUM, ADOPTED_TOP_UP } from "./notes.ts";

/** Isolates look for the count of a window of at least this length at its earlier address. */
const LONG_WINDOW_MS = 86_400_000;

/** Even the parcel of an account that is about to expire has time to arrive. */
const PARCEL_TTL_MIN: DurationMs = durationMs(60_000);

const getTransferId = ({ key }: Account, at: EpochMs): string => `${key}.${at}`;

/** Returns the ban and the override that apply at the destination. A number of slots says nothing about a window. */
function listLeavingEntries(
  account: Account,
  { policy }: Destination,
  now: EpochMs,
): Pick<SharedEntries, "ban" | "override"> {
  const { ban, override } = describeEntries(account, now);
  return { ban, override: override && scaleOverride(override, policy) && override };
}

/** Returns `cannot-move` if the credits have to wait for an earlier transfer, because the log holds only one. */
export function depart(
  account: Account,
  { from, to, retires }: ActionByKind<"depart">,
  now: EpochMs,
): "cannot-move" | undefined {
  if (getParcel(account, now) !== undefined) {
    return undefined;
  }
  const { away, credits, topUp, transfers, policy } = account;
  if (transfers?.outgoing !== undefined) {
    return "cannot-move";
  }

  // An address that has been left sends only what has reached it since.
  const entries = listLeavingEntries(account, to, now);
  const takesCredits = credits !== undefined && takesPurchases(to.policy) && transfers?.copy === undefined;
  const takesTopUp = topUp !== undefined && takesPurchases(to.policy);
  const hasOriginal = [entries.ban, entries.override].some((entry) => entry && !isCopy(entry));
  if (away !== undefined && !takesCredits && !takesTopUp && !hasOriginal) {
    if (retires) {
      retire(account, listEntryIds(entries), now);
    }
    return undefined;
  }

  const at = epochMs(Math.max(now, ...(account.peers ?? []).map(({ movedAt = 0 }) => movedAt + 1)));
  const until = earlier(
    getAccountExpiry(account, now),
    later(after(now, IDEMPOTENCY_TTL), getPeriodEnd(policy, now)),
  );
  const isAlike = countAlike(policy, to.policy);

  // Otherwise isolates could spend the same quota here and at the destination.
  account.leases.revoke("", now);
  const moving = pack(account, credits === undefined ? isAlike : takesCredits, now);
  if (takesCredits) {
    withdrawCredits(account, moving, to.place, at, now);
  } else {
    moving.credits = undefined;
  }
  if (takesTopUp) {
    account.topUp = undefined;
    account.carried &&= { ...account.carried, topUp: 0 };
    account.notes = account.notes?.filter(([, type]) => type !== ADOPTED_TOP_UP && type !== ADOPTED_SUM);
  } else {
    moving.topUp = undefined;
    moving.carried &&= { ...moving.carried, topUp: 0 };
  }
  account.idempotency = account.idempotency && toMovedKeys(listRecords(account, now));

  // An address that a late settlement has emptied may be the only one that isolates still know.
  const creditsUntil = to.recalls === undefined ? NEVER : getCreditsExpiry(moving);
  const isNeeded = takesCredits || takesTopUp || (isAlike && getWindowLength(policy) >= LONG_WINDOW_MS);
  account.away = {
    at,
    from,
    to: to.place,
    until: later(creditsUntil, getLateSettlementEnd(moving)),
    isNeeded,
    added: 0,
  };
  account.parcel = {
    at,
    until: later(until, after(now, PARCEL_TTL_MIN)),
    from,
    to,
    entryIds: listEntryIds(entries),
    row: encodeRow(moving, now),
  };
  addPeers(account, [{ ...to.place, movedAt: at }]);
  return undefined;
}

/** Returns a copy of the account without what stays at its address. */
function pack(account: Account, takesReservations: boolean, now: EpochMs): Account {
  // The copy has no leases, so its log needs the usage that only they show.
  advanceAccount(account, now);
  chargeUnreported(account, Number.POSITIVE_INFINITY, now);
  notePrepaid(account, now);
  noteOwnEntries(account, now);

  const empty = new Account({ rule: account.policy, key: account.key });
  const moving = Object.assign(empty, pickFields(account, "counter", "merged"), { leases: new LeaseTable() });
  // The account expires as long after its last request or claim as it would have here.
  moving.commandedAt = later(getUsedAt(account), earlier(account.announced.claimedUntil, now));
  account.overage = undefined;
  if (takesReservations) {
    const { queue } = account.leases;
    moving.leases.queue.all = queue.all.filter(({ isNotified }) => isNotified);
    moving.leases.queue.expired = queue.expired;
    queue.all = queue.all.filter(({ isNotified }) => !isNotified);
    queue.expired = [];
  }

  // This returns the credits that have stood in for unused leases.
  chargeCredits(moving, now);
  return moving;
}

/** Turns the whole balance, including reserved credits, into an outgoing transfer, which both accounts record. */
function withdrawCredits(account: Account, moving: Account, to: Place, at: EpochMs, now: EpochMs): void {
  const credits = moving.credits as NonNullable<Account["credits"]>;
  const { version, hash, hashId, owners, keyId } = to;
  const outgoing = {
    id: getTransferId(account, at),
    to: {
      ruleVersion: version,
      key: hash,
      stamp: { by: "code", at, ...credits.stamp, hashId, owners, keyId },
    },
    ...addHeldCredits(moving, credits, now),
    origins: listOrigins(moving),
    purchases: encodePurchases(listRecords(moving, now).filter(isCreditRecord)),
  };

  updateTransferLog(account, { outgoing }, now);
  moving.transfers = account.transfers;
  account.credits = undefined;
  account.purchase = undefined;
}

export function confirmMove(
  account: Account,
  { at, retires, leavesCredits }: ActionByKind<"confirm-move">,
  now: EpochMs,
): void {
  const { parcel, away, transfers } = account;
  if (parcel?.at !== at) {
    return;
  }

  account.parcel = undefined;
  if (transfers?.outgoing?.id === getTransferId(account, at) && !leavesCredits) {
    updateTransferLog(account, { outgoing: undefined }, now);
  }

  // The account may have come back meanwhile.
  if (away?.at === at && retires) {
    retire(account, parcel.entryIds, now);
  } else if (away?.at === at) {
    handOver(account, { ids: parcel.entryIds, targets: [] }, now);
  }
}

/** Takes an address that no deployment uses any more off the lists. */
function retire(account: Account, ids: readonly string[], now: EpochMs): void {
  handOver(account, { ids, targets: [], retires: true }, now);
  account.away &&= { ...account.away, until: earlier(account.away.until, after(now, IDEMPOTENCY_TTL)) };
}

export function stay(account: Account, { at, isGone }: ActionByKind<"stay">, now: EpochMs): void {
  if (account.away?.at !== at) {
    return;
  }

  account.away = undefined;
  // An account with a ban or an override would not have expired.
  if (isGone) {
    deleteCopies(account, now);
    markOriginal(account, {}, now);
  }
}
