/** Loads the bans and overrides in force, and builds the rows of their tables. */

import { FOREVER } from "../../../../shared/forever.ts";
import type { CommonAttributes } from "../../../../shared/protocol/bulk-change.ts";
import { type BlockEntry, type ListName, PAGE_SIZE_MAX } from "../../../../shared/protocol/list-entries.ts";
import type { ManualChangeView } from "../../../../shared/protocol/manual-change.ts";
import { WHOLE_SITE } from "../../../../shared/rules/lists/site-bans.ts";
import { reviveUnlimited } from "../../../../shared/unlimited.ts";
import { type ActiveManualChange, getChangeEnd } from "../../logic/global-view.ts";
import { type ClientGroup, type GroupName, isSameGroup } from "../../logic/limited-summary.ts";
import { listDenialPeriods } from "../clients/denial-history.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import type { State } from "../stream/state.ts";
import type { GetRoute, ViewSource } from "../view-loader.ts";
import { parseClientName } from "./site-ban.ts";

/** A list has only this many pages, until the operator asks for all of them. */
const PAGES_MAX = 10;

/** A hub reads ahead for each page, and a client can have an entry for each of its plans. */
const ROWS_PER_ENTRY = 2;

/** The entries of a group or an import reach the hub's list over several seconds. */
const LIST_SETTLE_MS = 15_000;

/** Clocks differ, and banning a group takes several calls. So the times of its bans and of its change may differ this much. */
const GROUP_SLACK_MS = 60_000;

export interface BanRow {
  readonly id: string;
  readonly rule: string;
  readonly target:
    | { readonly client: SelectedClient }
    | { readonly common: CommonAttributes; readonly hashes: readonly string[] };
  /** For a site-wide ban of a hash: the client as it is shown under Clients. */
  readonly shownAs?: SelectedClient | undefined;
  /** The key that the operator has typed for an entry that is stored as a hash. */
  readonly typedKey?: string | undefined;
  /** Only for an override. */
  readonly limit: number | undefined;
  readonly until: number;
  /** `undefined` for an entry that was stored without its time. */
  readonly at: number | undefined;
  readonly author: { readonly by: string; readonly who?: string | undefined } | undefined;
  /** Only the API's list has reasons. The stream's changes do not. */
  readonly reason?: string | undefined;
}

export interface LoadedList {
  readonly rows: readonly BanRow[];
  /** False if the list has further pages. */
  readonly isComplete: boolean;
}

type ListEntry = BlockEntry & { readonly limit?: number };

/** Changes with every command and import that the stream shows, and after the stream has missed some. */
function getListVersion({ everywhere, limited, importedEntries, gaps }: State): string {
  const lastChangeAt = everywhere.listChanges().reduce((last, { at }) => Math.max(last, at), 0);
  const [nearest] = limited.values();
  return [lastChangeAt, nearest?.networksId, importedEntries, gaps.traffic].join();
}

export const createListSource = (
  state: State,
  get: GetRoute,
  name: ListName,
  rule: string | undefined,
  wantsAll = (): boolean => false,
): ViewSource<LoadedList> => ({
  async load() {
    // Site-wide bans apply under every rule.
    const rules = name === "blocks" && rule !== undefined ? [WHOLE_SITE, rule] : [rule];
    const pagesMax = wantsAll() ? Number.POSITIVE_INFINITY : PAGES_MAX;
    const lists = await Promise.all(rules.map((each) => fetchList(get, name, each, pagesMax)));
    return { rows: lists.flatMap(({ rows }) => rows), isComplete: lists.every((list) => list.isComplete) };
  },
  countRows: ({ rows }) => ROWS_PER_ENTRY * rows.length,
  getVersion: () => getListVersion(state),
  settleMs: LIST_SETTLE_MS,
});

async function fetchList(
  get: GetRoute,
  name: ListName,
  rule: string | undefined,
  pagesMax: number,
): Promise<LoadedList> {
  // A client has an entry for each plan with its own counter, and an action applies to all of them.
  const rows = new Map<string, BanRow>();
  let cursor: string | null = "";
  for (let page = 0; page < pagesMax && cursor !== null; page += 1) {
    const query = new URLSearchParams({
      limit: String(PAGE_SIZE_MAX),
      ...(rule && { rule }),
      ...(cursor && { cursor }),
    });
    const response = await get(`${name}?${query}`);
    const body = JSON.parse(await response.text(), reviveUnlimited) as Record<
      ListName,
      readonly ListEntry[]
    > & {
      cursor: string | null;
    };
    for (const row of body[name].map(fromEntry)) {
      rows.set(row.id, row);
    }
    cursor = body.cursor;
  }
  return { rows: [...rows.values()], isComplete: cursor === null };
}

const fromEntry = ({ rule, key, label, hash, until, by, who, at, limit, reason }: ListEntry): BanRow => ({
  id: `${rule} ${hash}`,
  rule,
  target: { client: { rule, hash, key: key ?? label ?? hash } },
  shownAs: rule === WHOLE_SITE ? parseClientName(label ?? "") : undefined,
  limit,
  until: until === "forever" ? FOREVER : until,
  at: at ?? undefined,
  author: by === null ? undefined : { by, who: who ?? undefined },
  reason,
});

const fromChange = ({ rule, key, hash, until, by, who, at, limit }: ActiveManualChange): BanRow => ({
  id: `${rule} ${hash}`,
  rule,
  target: { client: { rule, hash, key } },
  limit: limit ?? undefined,
  until,
  at,
  author: { by, who },
});

const listGroupBans = ({ everywhere }: State): readonly ManualChangeView[] =>
  everywhere.listChanges().filter(({ what, clients }) => what === "block" && clients !== undefined);

/** True if one of the bans of groups has set this entry. */
const isGroupBan = (
  { rule, until, at = 0, author }: BanRow,
  groupBans: readonly ManualChangeView[],
): boolean =>
  groupBans.some(
    (ban) =>
      ban.rule === rule &&
      [author?.by, "you"].includes(ban.by) &&
      Math.abs(until - getChangeEnd(ban)) <= GROUP_SLACK_MS &&
      Math.abs(at - ban.at) <= GROUP_SLACK_MS,
  );

const listMembers = (groups: readonly ClientGroup[], name: GroupName): readonly string[] =>
  groups.find((group) => isSameGroup(group, name))?.hashes ?? [];

/**
 * Returns the hashes to which every action on a group applies. It leaves out the clients that have their own row, under Clients
 * or under Bans. Only the API's list has all bans, such as those from code and from imports.
 */
export async function loadGroupMembers(
  state: State,
  get: GetRoute,
  group: GroupName,
  now: number,
): Promise<readonly string[]> {
  const { everywhere } = state;
  const { rule } = group;
  const members = listMembers(everywhere.getTotals(now).groups, group);
  const { rows } = await fetchList(get, "blocks", rule, Number.POSITIVE_INFINITY);

  const groupBans = listGroupBans(state);
  const ownBans = rows.filter((row) => row.until > now && !isGroupBan(row, groupBans));
  // The list may lack a ban from a moment ago.
  const singleBans = everywhere
    .listActiveChanges(now)
    .filter(({ what, common }) => what === "block" && !common);

  const leftOut = new Set([...ownBans, ...singleBans.map(fromChange)].map(({ id }) => id));
  return members.filter((hash) => !leftOut.has(`${rule} ${hash}`));
}

type GroupChange = ActiveManualChange & GroupName;

/**
 * Returns each change of a group with the clients that it may have reached. No client belongs to two changes.
 * @param includesRegrouped true to add the clients that have left a group, to the most specific change that they match
 */
function assignClients(
  { everywhere }: State,
  changes: readonly ActiveManualChange[],
  includesRegrouped: boolean,
  now: number,
): readonly (readonly [GroupChange, readonly string[]])[] {
  const specificFirst = changes
    .filter((change): change is GroupChange => change.common !== undefined)
    .sort((a, b) => Object.keys(b.common).length - Object.keys(a.common).length);
  const groups = specificFirst.length === 0 ? [] : everywhere.getTotals(now).groups;
  const assigned = new Set(specificFirst.flatMap((change) => listMembers(groups, change)));

  return specificFirst.map((change) => {
    const similar = includesRegrouped ? everywhere.listSimilarHashes(change, now) : [];
    const regrouped = similar.filter((hash) => !assigned.has(hash));
    for (const hash of regrouped) {
      assigned.add(hash);
    }
    return [change, [...listMembers(groups, change), ...regrouped]];
  });
}

/**
 * Returns the rows of a table, newest first. Clients that were banned as a group share one row.
 * @param listed the API's list; `undefined` if it is unavailable, in which case the stream's recent changes are used
 * @param changes the active changes of the same kind, from the stream
 */
export function buildBanRows(
  state: State,
  listed: readonly BanRow[] | undefined,
  changes: readonly ActiveManualChange[],
  now: number,
): readonly BanRow[] {
  const singles = changes.filter(({ common }) => common === undefined);
  const rows = new Map(
    (listed ?? singles.map(fromChange)).filter(({ until }) => until > now).map((row) => [row.id, row]),
  );
  const groupBans = listGroupBans(state);

  // A client with a ban of its own keeps its row. Otherwise removing the group's ban would lift that one too.
  const singleIds = new Set(singles.map((change) => fromChange(change).id));
  const isBannedInGroup = (id: string): boolean => {
    const row = rows.get(id);
    return !singleIds.has(id) && (row === undefined ? listed === undefined : isGroupBan(row, groupBans));
  };

  const groups = assignClients(state, changes, listed !== undefined, now).flatMap(
    ([change, clients]): readonly BanRow[] => {
      const hashes = clients.filter((hash) => isBannedInGroup(`${change.rule} ${hash}`));
      const ids = hashes.map((hash) => `${change.rule} ${hash}`);
      const reason = [...new Set(ids.flatMap((id) => rows.get(id)?.reason ?? []))].join("; ") || undefined;
      for (const id of ids) {
        rows.delete(id);
      }
      return hashes.length === 0
        ? []
        : [{ ...fromChange(change), target: { common: change.common, hashes }, reason }];
    },
  );
  return [...groups, ...rows.values()].sort((a, b) => (b.at ?? 0) - (a.at ?? 0));
}

/**
 * Names the site-wide ban of a hashed IP address by that address, if the operator has typed it. A client keeps the name that it
 * has under Clients, unless the filter has found it by its key.
 */
export function addTypedKey(row: BanRow, typedKeys: ReadonlyMap<string, string>, isFound: boolean): BanRow {
  if (!("client" in row.target)) {
    return row;
  }
  const { key, hash } = row.target.client;
  const isClient = row.shownAs !== undefined || key === hash;
  const isNamed = isClient ? isFound : key.startsWith("hash=");
  return isNamed ? { ...row, typedKey: typedKeys.get(key) } : row;
}

/** A client that was changed by its hash has no readable key in the list, but its rejections may have one. */
export function addReadableKeys(state: State, rows: readonly BanRow[]): readonly BanRow[] {
  const getUnreadable = ({ target }: BanRow): SelectedClient | undefined =>
    "client" in target && target.client.key === target.client.hash ? target.client : undefined;
  const hashes = new Set(rows.flatMap((row) => getUnreadable(row)?.hash ?? []));
  const keys = new Map(listDenialPeriods(state, hashes).map(({ hash, key }) => [hash, key]));
  const periods = rows.some(({ rule }) => rule === WHOLE_SITE) ? listDenialPeriods(state) : [];
  // The oldest period comes last, so a client keeps the name under which it was first rejected.
  const bySiteKey = new Map(
    periods.flatMap((period) => period.siteKeys?.slice(0, 2).map((key) => [key, period] as const) ?? []),
  );
  return rows.map((row) => {
    if (row.rule === WHOLE_SITE && "client" in row.target) {
      return { ...row, shownAs: bySiteKey.get(row.target.client.key) ?? row.shownAs };
    }
    const client = getUnreadable(row);
    return client
      ? { ...row, target: { client: { ...client, key: keys.get(client.hash) ?? client.key } } }
      : row;
  });
}
