/** Applies the commands with which a client's entries follow it, and finds out who has to learn of the change. */
import type { EntryAction } from "../../protocol/commands.ts";
import type { EpochMs } from "../../time.ts";
import { type Account, getBannedUntil } from "../account.ts";
import { getManualState } from "../bans/manual-state.ts";
import { adoptEntries, mirrorEntry } from "./adopt.ts";
import { markSeen } from "./notes.ts";
import { handOver, listOwnIds } from "./share.ts";

/** A change that is only `stored` concerns neither hubs nor isolates. The other values are those of an announcement. */
export type EntryEffect = "none" | "stored" | "unbans" | "other";

const describeAnnounced = (account: Account, now: EpochMs): string =>
  JSON.stringify([getManualState(account, now), getBannedUntil(account), account.topUp]);

const describeStored = ({ idempotency = [], notes = [], peers, handedOver, policy }: Account): string =>
  JSON.stringify([idempotency, notes, peers, handedOver, policy.calendar]);

export function applyEntryAction(account: Account, action: EntryAction, now: EpochMs): EntryEffect {
  if (action.kind === "share") {
    return markSeen(account, listOwnIds(account, now), now) ? "stored" : "none";
  }

  const wasBanned = getBannedUntil(account) > now;
  const [announced, stored] = [describeAnnounced(account, now), describeStored(account)];
  if (action.kind === "adopt") {
    adoptEntries(account, action, now);
  } else if (action.kind === "mirror") {
    mirrorEntry(account, action, now);
  } else {
    handOver(account, action, now);
  }

  if (wasBanned && getBannedUntil(account) <= now) {
    return "unbans";
  }
  // The source is about to leave the hubs' lists, so they must have this account, even if they have missed it before.
  const mustBeListed =
    action.kind === "adopt" && action.isFinal && getManualState(account, now) !== undefined;
  if (mustBeListed || describeAnnounced(account, now) !== announced) {
    return "other";
  }
  return describeStored(account) === stored ? "none" : "stored";
}
