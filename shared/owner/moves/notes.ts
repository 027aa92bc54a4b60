/**
 * What an address remembers about its exchanges with its peers, so that it adds nothing twice. Only version 0.11.0 has stored
 * `ADOPTED_TOP_UP`, when it copied a top-up.
 */
import { IDEMPOTENCY_TTL } from "../../protocol/commands.ts";
import { after, type EpochMs } from "../../time.ts";
import type { Account, StoredRecord } from "../account.ts";

/** A ban or an override that the account has shared or adopted. */
export const SEEN = "seen";
/** The top-ups of another account that have been added to this one. */
export const ADOPTED_TOP_UP = "adopted-top-up";
/** The part of the current period's top-ups that was adopted. */
export const ADOPTED_SUM = "adopted-sum";
/** The highest count of another account that has been merged into this one. */
export const ADOPTED_COUNT = "adopted-count";

/** The latest parcel from one address. Its amount is the time of the departure. */
export const ARRIVED = "adopted-parcel";

const listAll = ({ notes = [] }: Account, now: EpochMs): StoredRecord[] =>
  notes.filter(([, , , until]) => until > now);

export const listNotes = (account: Account, noteType: string, now: EpochMs): StoredRecord[] =>
  listAll(account, now).filter(([, type]) => type === noteType);

/** Returns the amount of a note, or 0 if there is none. */
export const readAmount = (account: Account, id: string, now: EpochMs): number =>
  listAll(account, now).find(([other]) => other === id)?.[2] ?? 0;

/** Adds notes, or replaces those with the same ID. */
export function writeNotes(account: Account, notes: readonly StoredRecord[], now: EpochMs): void {
  const byId = new Map([...listAll(account, now), ...notes].map((note) => [note[0], note]));
  account.notes = [...byId.values()].sort((a, b) => a[3] - b[3]);
}

export function deleteNote(account: Account, id: string): void {
  account.notes = account.notes?.filter(([other]) => other !== id);
}

export const listSeen = (account: Account, now: EpochMs): string[] =>
  listNotes(account, SEEN, now).map(([id]) => id);

/** Returns true if one of the entries is new. */
export function markSeen(account: Account, ids: readonly string[], now: EpochMs): boolean {
  const seen = listSeen(account, now);
  const added = ids.filter((id) => !seen.includes(id));
  if (added.length > 0) {
    writeNotes(
      account,
      added.map((id) => [id, SEEN, 0, after(now, IDEMPOTENCY_TTL)]),
      now,
    );
  }
  return added.length > 0;
}
