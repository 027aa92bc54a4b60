/** Builds the rows of the table of clients: the limited clients, and then those nearest to their limit. Pure. */
import type { ManualChangeView } from "../../../../shared/protocol/dashboard-stream.ts";
import type { ActiveManualChange } from "../../logic/global-view.ts";
import type { OutlierReason } from "../../logic/limited-summary.ts";
import { AnnouncedBans } from "../bans/announced-bans.ts";
import type { ClientRow, Overview } from "../snapshot.ts";
import type { State } from "../stream/state.ts";
import { hasUnblocked, listManualChanges, listNetworkBanned } from "./denial-history.ts";
import type { ClientLine, GroupLine, LimitedLine } from "./limited-overview.ts";
import type { SelectedClient } from "./selected-client.ts";

/** A busy deployment has thousands of clients, and rendering all of them would make the page slow. */
export const UNLIMITED_ROWS_MAX = 50;
/** From this fraction of its limit, a client is shown as near the limit. */
const NEAR_FRACTION = 0.8;

/** In the order of their importance. */
export const STATUSES = ["over", "banned", "at-limit", "near", "unblocked", "allowed"] as const;
export type ClientStatus = (typeof STATUSES)[number];

export interface TableRow {
  readonly id: string;
  readonly target: { readonly client: SelectedClient } | { readonly group: GroupLine };
  readonly rule: string;
  readonly status: ClientStatus;
  /** For a group of which only a part is banned: the size of that part. */
  readonly banned?: number;
  readonly reason?: OutlierReason | undefined;
  /** The following fields are `undefined` if they are unknown or do not apply. */
  readonly used?: number | undefined;
  readonly limit?: number | undefined;
  readonly rejected?: number | undefined;
  readonly since?: number | undefined;
  /** When the client may retry. */
  readonly until?: number | undefined;
  readonly pops: readonly string[];
}

export const getUsedFraction = ({ used, limit }: Pick<TableRow, "used" | "limit">): number | undefined =>
  used === undefined || limit === undefined ? undefined : limit === 0 ? 1 : Math.min(1, used / limit);

/** The status of a client that is neither limited nor banned. */
export function getUsageStatus(usage: Pick<TableRow, "used" | "limit">, isBlocked: boolean): ClientStatus {
  const fraction = getUsedFraction(usage) ?? 0;
  return isBlocked || fraction >= 1 ? "at-limit" : fraction >= NEAR_FRACTION ? "near" : "allowed";
}

const getId = ({ rule, hash }: { readonly rule: string; readonly hash: string | null }): string =>
  `${rule} ${hash}`;

interface Changes {
  readonly latest: ReadonlyMap<string, ManualChangeView>;
  readonly bans: ReadonlyMap<string, ActiveManualChange>;
  readonly overrides: ReadonlyMap<string, ActiveManualChange>;
  readonly networkBans: ReadonlyMap<string, { readonly until: number } | undefined>;
  /** `undefined` for a time in the past. */
  readonly announced: AnnouncedBans | undefined;
}

/** Returns the active ban of a group, if there is one. */
export const findGroupBan = (
  active: Iterable<ActiveManualChange>,
  group: Pick<GroupLine, "rule" | "common">,
): ActiveManualChange | undefined =>
  Array.from(active).find(
    ({ what, rule, common }) =>
      what === "block" &&
      rule === group.rule &&
      common !== undefined &&
      Object.entries(common).every(([name, value]) => group.common[name as keyof typeof common] === value),
  );

/** @param snapshot the busiest clients; `undefined` for a time in the past, of which only rejections are known */
export function buildTableRows(
  state: State,
  lines: readonly LimitedLine[],
  snapshot?: Overview,
): readonly TableRow[] {
  const active = snapshot === undefined ? [] : state.everywhere.listActiveChanges(snapshot.now);
  const indexChanges = (kind: string) =>
    new Map(active.filter(({ what }) => what === kind).map((change) => [getId(change), change]));
  const newestLast = snapshot === undefined ? [] : listManualChanges(state).toReversed();
  const inNetworks = snapshot === undefined ? [] : listNetworkBanned(state, snapshot.now);
  const changes: Changes = {
    latest: new Map(newestLast.map((change) => [getId(change), change])),
    bans: indexChanges("block"),
    overrides: indexChanges("override"),
    announced: snapshot && new AnnouncedBans(state, snapshot.now, inNetworks),
    networkBans: new Map(inNetworks.map((client) => [getId(client), client.networkBan])),
  };
  const limited = lines.map((line) =>
    line.kind === "client" ? buildLimitedRow(line, changes) : buildGroupRow(line, changes, state, lines),
  );
  if (snapshot === undefined) {
    return limited;
  }
  const listed = new Set(limited.map(({ id }) => id));
  const grouped = state.everywhere.listLimitedHashes(snapshot.now);
  // Clients come busiest first, so only the first ones of each rule can be the nearest to its limit.
  const taken = new Map<string, number>();
  const others: TableRow[] = [];
  for (const client of snapshot.clients) {
    const [id, count] = [getId(client), taken.get(client.version) ?? 0];
    if (count >= UNLIMITED_ROWS_MAX && !changes.latest.has(id)) {
      continue;
    }
    if (listed.has(id) || grouped.has(client.hash ?? "")) {
      continue;
    }
    taken.set(client.version, count + 1);
    others.push(buildBusyRow(client, state, changes, snapshot));
  }
  const nearest = others
    .map((row) => ({ row, weight: row.status === "banned" ? 2 : (getUsedFraction(row) ?? 0) }))
    .sort((a, b) => b.weight - a.weight)
    .slice(0, UNLIMITED_ROWS_MAX);
  return [...limited, ...nearest.map(({ row }) => row)];
}

function buildLimitedRow(
  { id, row, why: reason }: ClientLine,
  { latest, bans, networkBans, announced }: Changes,
): TableRow {
  const change = latest.get(id);
  const ban = bans.get(id) ?? (announced ? networkBans.get(id) : row.networkBan);
  const isReleased = row.networkBan ? row.until === 0 : hasUnblocked(change, row.last, row.until);
  const bannedUntil = ban?.until ?? (isReleased ? undefined : announced?.getEnd(row));
  const status = bannedUntil !== undefined ? "banned" : isReleased ? "unblocked" : "over";
  const limit = row.quota?.limit;
  // Owners do not announce every block, and a hub forgets announcements when it hibernates.
  const isRejectionCurrent = announced !== undefined && status === "over" && (change?.at ?? 0) < row.last;
  const retryAt = row.until || (isRejectionCurrent ? (row.retryAt ?? 0) : 0);
  return {
    id,
    target: { client: row },
    rule: row.rule,
    status,
    reason,
    limit,
    used: status === "over" ? limit : undefined,
    rejected: row.denied,
    since: row.since,
    pops: row.pops.map(([pop]) => pop),
    until: status === "unblocked" ? undefined : Math.max(bannedUntil ?? 0, retryAt) || undefined,
  };
}

function buildGroupRow(
  group: GroupLine,
  { bans, announced }: Changes,
  state: State,
  lines: readonly LimitedLine[],
): TableRow {
  const ban = findGroupBan(bans.values(), group);
  const banned = ban?.clients ?? announced?.countInGroup(state, group, lines) ?? 0;
  const status = ban !== undefined || banned > 0 ? "banned" : "over";
  return {
    id: group.id,
    target: { group },
    rule: group.rule,
    since: group.since,
    until: ban?.until,
    pops: [],
    status,
    ...(status === "over" && { used: group.quota?.limit, limit: group.quota?.limit }),
    ...(banned > 0 && banned < group.clients && { banned }),
  };
}

function buildBusyRow(
  client: ClientRow,
  state: State,
  changes: Changes,
  { now, chosen }: Overview,
): TableRow {
  const id = getId(client);
  const [change, ban, rule] = [changes.latest.get(id), changes.bans.get(id), state.rules.get(client.version)];
  // Isolates keep counting what a client used before its counter was reset. Only the owner knows the real count.
  const isReset =
    (change?.what === "unblock" || change?.what === "reset") && change.at + (rule?.windowMs ?? 0) > now;
  // Isolates do not report a client's plan.
  const hasPlans = state.deployed.some(({ version, variantId }) => version === client.version && variantId);
  const ruleLimit = hasPlans || client.used > (rule?.limit ?? 0) + client.topUp ? undefined : rule?.limit;
  const baseLimit =
    changes.overrides.get(id)?.limit ??
    (client.codeLimit === null ? undefined : (client.codeLimit ?? ruleLimit));
  const limit = baseLimit === undefined ? undefined : baseLimit + client.topUp;
  // The same holds after a refund or a set count, and an idle isolate does not learn of a top-up.
  const hasQuota = client.blockedUntil === 0 && state.everywhere.findRelief(client.hash, 0, now) === "quota";
  const isUsageOutdated = isReset || (hasQuota && limit !== undefined && client.used >= limit);
  const used = isUsageOutdated && client !== chosen ? undefined : client.used;
  const bannedUntil =
    (ban ?? changes.networkBans.get(id))?.until ?? (isReset ? undefined : changes.announced?.getEnd(client));
  const usageStatus = getUsageStatus({ used, limit }, client.blockedUntil > 0 && !isReset);
  return {
    id: client.hash === null ? client.id : id,
    target: { client },
    rule: client.rule,
    used,
    limit,
    status:
      bannedUntil !== undefined ? "banned" : isReset && usageStatus === "allowed" ? "unblocked" : usageStatus,
    until: bannedUntil ?? (usageStatus === "at-limit" ? client.blockedUntil || undefined : undefined),
    pops: client.where,
  };
}
