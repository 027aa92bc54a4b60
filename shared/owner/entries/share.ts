/** The source's part when a client's entries follow it: it describes them, and deletes them once they have been adopted. */

import { getTopUpId, listEntryIds, markCopied } from "../../entries/copies.ts";
import { getRate } from "../../entries/override-rate.ts";
import type { ActionByKind } from "../../protocol/commands.ts";
import { type AccountAddress, getEntryId, NO_ENTRIES, type SharedEntries } from "../../protocol/entries.ts";
import type { EpochMs } from "../../time.ts";
import type { Account, IdempotencyRecord, ManualBan, Override, StoredRecord } from "../account.ts";
import { applyOverride } from "../bans/manual-changes.ts";
import { getManualState } from "../bans/manual-state.ts";
import { listRecords } from "../commands/idempotency.ts";
import { getTopUpExpiry, getUsedQuota, projectAccount } from "../quota/quota.ts";
import {
  ADOPTED_COUNT,
  ADOPTED_SUM,
  ADOPTED_TOP_UP,
  deleteNote,
  listNotes,
  listSeen,
  readAmount,
} from "./notes.ts";

/** The most accounts that one account names. The oldest are dropped first. */
const LINKS_MAX = 64;

export const getManualBan = ({ manualBan }: Account, now: EpochMs): ManualBan | undefined =>
  manualBan !== undefined && manualBan.until > now ? manualBan : undefined;

export const getManualOverride = ({ override }: Account, now: EpochMs): Override | undefined =>
  override !== undefined && override.until > now && override.byCode !== true ? override : undefined;

export const listOwnIds = (account: Account, now: EpochMs): string[] =>
  listEntryIds({ ban: getManualBan(account, now), override: getManualOverride(account, now) });

export function describeEntries(stored: Account | undefined, now: EpochMs): SharedEntries {
  if (stored === undefined) {
    return NO_ENTRIES;
  }

  const account = projectAccount(stored, now);
  const { autoBan, policy, handedOver, peers: links = [] } = account;
  const override = getManualOverride(account, now);
  return {
    ban: getManualBan(account, now),
    autoBan: autoBan !== undefined && autoBan.until > now && !autoBan.shadow ? autoBan : undefined,
    override: override && { ...override, rate: getRate(override, policy) },
    seen: listSeen(account, now),
    topUps: listTopUps(account, now),
    keys: listRecords(account, now).flatMap(toKey),
    usage: describeUsage(account, now),
    calendar: policy.calendar?.anchor === undefined ? undefined : policy.calendar,
    links,
    handedOver,
  };
}

const toKey = (record: IdempotencyRecord): StoredRecord[] => [[record[0], record[1], record[2], record[3]]];

function listTopUps(account: Account, now: EpochMs): SharedEntries["topUps"] {
  const adopted = listNotes(account, ADOPTED_TOP_UP, now).map(([id, , amount, until]) => ({
    id,
    amount,
    until,
  }));
  const amount = (account.topUp?.amount ?? 0) - readAmount(account, ADOPTED_SUM, now);
  const until = getTopUpExpiry(account);
  return amount > 0 ? [...adopted, { id: getTopUpId(account.key, until), amount, until }] : adopted;
}

function describeUsage(account: Account, now: EpochMs): SharedEntries["usage"] {
  const { cost, resetAt } = getUsedQuota(account, now);
  if (cost === 0) {
    return undefined;
  }
  return {
    count: cost,
    until: account.carried?.until ?? resetAt,
    log: account.slots.map(({ at, cost }) => ({ at, cost })),
    isMerged: listNotes(account, ADOPTED_COUNT, now).length > 0,
  };
}

export function addLinks(account: Account, added: readonly AccountAddress[]): void {
  const byHash = new Map([...(account.peers ?? []), ...added].map((link) => [link.hash, link]));
  account.peers = [...byHash.values()].slice(-LINKS_MAX);
}

/** An entry that has changed since it was shared stays as it is. */
export function handOver(
  account: Account,
  { ids, targets, retires }: ActionByKind<"hand-over">,
  now: EpochMs,
): void {
  const [ban, override] = [getManualBan(account, now), getManualOverride(account, now)];
  if (ban !== undefined && ids.includes(getEntryId("ban", ban))) {
    account.manualBan = retires ? undefined : markCopied(ban);
  }
  if (override !== undefined && ids.includes(getEntryId("override", override))) {
    if (retires) {
      applyOverride(account, { kind: "override", limit: null }, now);
    } else {
      account.override = markCopied(override);
    }
  }

  account.handedOver = retires ? "retired" : "copied";
  if (!retires) {
    addLinks(account, targets);
    return;
  }
  // With its note, a retired entry would look like a lifted one.
  for (const id of ids) {
    deleteNote(account, id);
  }
  account.peers = undefined;
  // No erasure can find the account once it has left the lists.
  account.label = getManualState(account, now) && account.label;
}
