/**
 * Manual bans of whole networks. No owner can enforce one, because owners know only the hashes of single clients. The
 * bans therefore take the path of rule changes:
 *
 *     a call ──▶ the nearest hub, which decides ──▶ the caller copies the result to all other hubs
 *     each hub ──FeedFrame──▶ its isolates, which match each request's IP address
 */
import type { StoredEntry } from "./list-entries.ts";

/** The maximum number of banned networks under all rules together. Every new isolate receives and sorts them. */
export const NETWORK_BANS_MAX = 1_000;

/** The hash of a network ends with these digits, so that a command by hash can tell it from that of a client. */
export const NETWORK_HASH_SUFFIX = "6e6574776f726b73";

export const isNetworkHash = (hash: string): boolean => hash.endsWith(NETWORK_HASH_SUFFIX);

/** A ban as a hub stores it. A lifted ban has an `until` of 0. */
export interface NetworkBan extends StoredEntry {
  readonly network: string;
  /** Orders the changes of one ban, so that all hubs keep the same one. It is about the time of the change. */
  readonly revision: number;
}

/** Without `network`, `key` selects the ban. With `revision`, another hub has already decided the change. */
export interface NetworkChange extends StoredEntry {
  readonly revision?: number;
  /** Keeps a ban that lasts longer. With an `until` of 0, the change then only reads the ban. */
  readonly keepsLonger?: boolean;
}

export interface NetworkChangeResult {
  /** The ban after the change. It is missing if the list is full, or if no ban has the hash. */
  readonly ban?: NetworkBan;
  /** True if the network was banned before. */
  readonly found: boolean;
}

/** All bans in force, as isolates receive them. An empty list has the id "". */
export interface NetworkList {
  readonly id: string;
  readonly bans: readonly (readonly [ruleVersion: string, network: string, until: number])[];
}
