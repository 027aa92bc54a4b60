/** Decides whether new bans of networks fit into a hub's list, and which bans from code are evicted for them. */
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

/** Returns how many bans an operator can add with these commands. */
export function countFree(
  bans: Iterable<NetworkBan>,
  commands: readonly NetworkCommand[],
  now: number,
): number {
  let free = NETWORK_BANS_MAX + (commands.some(({ isImported }) => isImported) ? 0 : NETWORK_BANS_RESERVE);
  for (const ban of bans) {
    if (getOperatorEnd(ban) > now) {
      free -= 1;
    }
  }
  return Math.max(0, free);
}

/**
 * Returns the bans from code that end first, so that `remaining` are left. Returns `undefined` if too many are permanent.
 * @param spared the bans that the current call changes
 */
export function selectEvicted(
  active: readonly NetworkBan[],
  remaining: number,
  now: number,
  spared?: ReadonlySet<NetworkBan | undefined>,
): readonly NetworkBan[] | undefined {
  const fromCode = active.filter((ban) => getOperatorEnd(ban) <= now);
  const excess = fromCode.length - remaining;
  if (excess <= 0) {
    return [];
  }
  const candidates = fromCode.filter((ban) => !isForever(ban.until) && !spared?.has(ban));
  return candidates.length < excess
    ? undefined
    : candidates.sort((a, b) => a.until - b.until).slice(0, excess);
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
