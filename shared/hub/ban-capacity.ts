/** Decides whether new bans of networks fit into a hub's list, and whose ban counts if two are simultaneous. */
import { isForever } from "../forever.ts";
import {
  isFromCode,
  NETWORK_BANS_MAX,
  NETWORK_BANS_RESERVE,
  type NetworkBan,
  type NetworkCommand,
} from "../protocol/network-bans.ts";

/** Returns the time until which a ban counts as an operator's. */
export const getOperatorEnd = (ban: NetworkBan): number =>
  isFromCode(ban) ? Math.min(ban.until, ban.operatorUntil ?? 0) : ban.until;

/** Returns how many bans an operator can add with these commands, beside those in force. */
export function countFree(operatorBans: number, commands: readonly NetworkCommand[]): number {
  const reserve = commands.some(({ isImported }) => isImported) ? 0 : NETWORK_BANS_RESERVE;
  return Math.max(0, NETWORK_BANS_MAX + reserve - operatorBans);
}

export const getBaseRevision = (ban: NetworkBan | undefined): number => ban?.basedOn ?? ban?.revision ?? 0;

/**
 * A ban from code must not replace an operator's or a permanent ban that its hub had not received yet. Returns the
 * combination of two such bans. Its revision exceeds that of an eviction, but not that of a later command.
 */
export function mergeConcurrent(newer: NetworkBan, older: NetworkBan, now: number): NetworkBan | undefined {
  const operatorUntil = Math.max(getOperatorEnd(older), getOperatorEnd(newer));
  const basedOn = getBaseRevision(older);
  if (getBaseRevision(newer) >= basedOn || !(getOperatorEnd(older) > now || isForever(older.until))) {
    return undefined;
  }
  return {
    ...(older.until < newer.until ? newer : older),
    operatorUntil,
    basedOn,
    revision: newer.revision + 0.75,
  };
}
