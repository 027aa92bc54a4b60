/** Builds the rows of the table of clients: the limited clients, and then those nearest to their limit. Pure. */
import { type ClientState, getClientState, getUsedFraction } from "../../../../shared/client-status.ts";
import type { ActiveManualChange } from "../../logic/global-view.ts";
import { type GroupName, isSameGroup, type OutlierReason } from "../../logic/limited-summary.ts";
import type { ClientRow, Overview } from "../snapshot.ts";
import type { State } from "../stream/state.ts";
import { ClientViews } from "./client-views.ts";
import { getClientId } from "./known-status.ts";
import type { ClientLine, GroupLine, LimitedLine } from "./limited-overview.ts";
import type { SelectedClient } from "./selected-client.ts";

/** A busy deployment has thousands of clients, and rendering all of them would make the page slow. */
export const UNLIMITED_ROWS_MAX = 50;

export interface TableRow {
  readonly id: string;
  readonly target: { readonly client: SelectedClient } | { readonly group: GroupLine };
  readonly rule: string;
  readonly status: ClientState;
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

/** Returns the active ban of a group, if there is one. */
export const findGroupBan = (
  active: Iterable<ActiveManualChange>,
  group: GroupName,
): ActiveManualChange | undefined =>
  Array.from(active).find(
    ({ what, rule, common }) =>
      what === "block" && common !== undefined && isSameGroup({ rule, common }, group),
  );

/** @param snapshot the busiest clients; `undefined` for a time in the past, of which only rejections are known */
export function buildTableRows(
  state: State,
  lines: readonly LimitedLine[],
  snapshot?: Overview,
): readonly TableRow[] {
  const views = snapshot && new ClientViews(state, snapshot.now);
  const limited = lines.map((line) =>
    line.kind === "client" ? buildLimitedRow(line, views) : buildGroupRow(line, views),
  );
  if (snapshot === undefined || views === undefined) {
    return limited;
  }

  const listed = new Set(limited.map(({ id }) => id));
  const grouped = state.everywhere.listLimitedHashes(snapshot.now);
  // Clients come busiest first, so only the first ones of each rule can be the nearest to its limit.
  const taken = new Map<string, number>();
  const others: TableRow[] = [];
  for (const client of snapshot.clients) {
    const [id, count] = [getClientId(client), taken.get(client.version) ?? 0];
    if (count >= UNLIMITED_ROWS_MAX && !views.isChanged(client) && !state.statuses.has(id)) {
      continue;
    }
    if (listed.has(id) || grouped.has(client.hash ?? "")) {
      continue;
    }
    taken.set(client.version, count + 1);
    others.push(buildBusyRow(client, views));
  }
  const nearest = others
    .map((row) => ({ row, weight: row.status === "banned" ? 2 : (getUsedFraction(row) ?? 0) }))
    .sort((a, b) => b.weight - a.weight)
    .slice(0, UNLIMITED_ROWS_MAX);
  return [...limited, ...nearest.map(({ row }) => row)];
}

/** @param views `undefined` for a time in the past */
function buildLimitedRow({ id, row, why: reason }: ClientLine, views: ClientViews | undefined): TableRow {
  const view = views?.get(row, { rejected: row });
  const bans = row.networkBan ? [{ scope: "network", until: row.networkBan.until } as const] : [];
  const status = view?.state ?? getClientState({ hasQuota: false, bans, isEnforced: true }, true);
  const limit = view?.limit ?? row.quota?.limit;

  return {
    id,
    target: { client: row },
    rule: row.rule,
    status,
    reason,
    limit,
    used: status === "over" ? limit : status === "banned" ? undefined : view?.used,
    rejected: row.denied,
    since: row.since,
    pops: row.pops.map(([pop]) => pop),
    until: view?.until,
  };
}

function buildGroupRow(group: GroupLine, views: ClientViews | undefined): TableRow {
  const ban = findGroupBan(views?.activeBans.values() ?? [], group);
  const banned = ban?.clients ?? views?.announced.countInGroup(group) ?? 0;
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

function buildBusyRow(client: ClientRow, views: ClientViews): TableRow {
  const { state: status, used, limit, until } = views.get(client, { busy: client });
  const id = client.hash === null ? client.id : getClientId(client);
  return { id, target: { client }, rule: client.rule, used, limit, status, until, pops: client.where };
}
