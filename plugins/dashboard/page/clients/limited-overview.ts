/**
 * Builds the lines of the dashboard's list of limited clients: one for each outlier, and one for each group
 * of similar clients. Pure.
 *
 *    all regions ──GlobalView──▶ totals ─┐
 *    hubs' lists of clients ───▶ rows ───┴──▶ LimitedOverview ──▶ headline, rules, lines
 *
 * Hubs list only the worst hundred clients of each region. The numbers therefore come from the totals, never
 * from a list's length.
 */
import { REGIONS } from "../../../../shared/places/region.ts";
import { epochMs } from "../../../../shared/time.ts";
import type { LimitedSetEntry } from "../../../metrics/logic/limited-client-set.ts";
import {
  type ClientGroup,
  type LimitedSummary,
  type OutlierReason,
  summarizeLimited,
} from "../../logic/limited-summary.ts";
import type { State } from "../stream/state.ts";
import {
  createQuotaLookup,
  type LimitedRow,
  listDenialPeriods,
  listLimitedBetween,
} from "./denial-history.ts";

export interface ClientLine {
  readonly kind: "client";
  readonly id: string;
  readonly row: LimitedRow;
  /** Why the client is not part of a group, if there are groups. */
  readonly why: OutlierReason | undefined;
}

/** A group of similar clients. */
export interface GroupLine extends ClientGroup {
  readonly kind: "group";
  readonly id: string;
  /** The quota of the members that hubs list; `undefined` if they list none, or if the limits differ. */
  readonly quota: LimitedRow["quota"];
}

export type LimitedLine = ClientLine | GroupLine;

export interface LimitedOverview {
  /** `undefined` until a region has reported. */
  readonly clients: number | undefined;
  readonly isEstimate: boolean;
  /**
   * True if `clients` is a lower bound, because regions are missing or the history has only the worst
   * clients.
   */
  readonly isAtLeast: boolean;
  /** `undefined` in the first seconds. */
  readonly deniedPerSecond: number | undefined;
  /** One entry for each rule that is rejecting requests. A client can be limited by several rules. */
  readonly rules: readonly { readonly rule: string; readonly clients: number }[];
  readonly lines: readonly LimitedLine[];
  /** The number of clients that no line covers. */
  readonly more: number;
}

/** Hubs report the limited clients within this time after `hello`. */
const HUB_REPLY_MS = 1_500;

/** Hubs list and store at least this many clients. A list of this length may be incomplete. */
export const HUB_LIST_MAX = 100;

/**
 * @param rows the clients that hubs list individually
 * @param ruleFilter the selected rule, or `undefined` for all rules
 */
export function getCurrentOverview(
  state: State,
  rows: readonly LimitedRow[],
  now: number,
  ruleFilter?: string,
): LimitedOverview {
  const totals = state.everywhere.getTotals(now);
  const { missing, deniedBy } = totals;
  const deniedPerSecond =
    totals.deniedPerSecond === undefined || ruleFilter === undefined
      ? totals.deniedPerSecond
      : (deniedBy.get(ruleFilter) ?? 0);
  const hasTotals = missing.length < REGIONS.length;
  const isKnown = hasTotals || rows.length > 0 || now - state.beganAt > HUB_REPLY_MS;
  const summary = hasTotals ? totals : summarizeRows(rows, now);
  return {
    ...buildLimitedOverview(summary, createRowLookup(state, rows, now, summary.listed), rows, ruleFilter),
    ...(!isKnown && { clients: undefined }),
    deniedPerSecond,
    isAtLeast: hasTotals ? missing.length > 0 : rows.length >= HUB_LIST_MAX,
  };
}

/** Returns the clients that were limited between two times, as far as the history shows. */
export function getPastOverview(
  state: State,
  from: number,
  to: number,
  ruleFilter?: string,
): Omit<LimitedOverview, "deniedPerSecond"> {
  const rows = listLimitedBetween(state, from, to);
  const byClient = new Map(rows.map((row) => [getClientId(row), row]));
  const isTruncated = Array.from(state.memory.values()).some(({ forgottenAt }) => forgottenAt >= from);
  return {
    ...buildLimitedOverview(
      summarizeRows(rows, to),
      ({ rule, hash }) => byClient.get(getClientId({ rule, hash })),
      rows,
      ruleFilter,
    ),
    isAtLeast: isTruncated || rows.length >= HUB_LIST_MAX,
  };
}

const getClientId = ({ rule, hash }: { readonly rule: string; readonly hash: string | null }): string =>
  `${rule} ${hash}`;

function buildLimitedOverview(
  { clients, isEstimate, rules, listed: individuals, groups, unlistedCount }: LimitedSummary,
  getRow: (client: LimitedSummary["listed"][number]) => LimitedRow | undefined,
  rows: readonly LimitedRow[],
  ruleFilter: string | undefined,
): Pick<LimitedOverview, "clients" | "isEstimate" | "rules" | "lines" | "more"> {
  const isShown = ({ rule }: { readonly rule: string }): boolean =>
    ruleFilter === undefined || rule === ruleFilter;
  const clientLines = individuals.filter(isShown).flatMap((client): readonly ClientLine[] => {
    const row = getRow(client);
    return row === undefined ? [] : [{ kind: "client", id: getClientId(client), row, why: client.reason }];
  });
  const groupLines = groups.filter(isShown).map((group): GroupLine => {
    const id = `${group.rule} ${JSON.stringify(group.common)}`;
    const members = new Set(group.hashes);
    const [first, ...others] = rows.filter(
      ({ rule, hash, key }) => rule === group.rule && members.has(hash ?? key),
    );
    const isShared = others.every(
      ({ quota }) =>
        quota?.limit === first?.quota?.limit && quota?.calendar?.unit === first?.quota?.calendar?.unit,
    );
    return { ...group, kind: "group", id, quota: isShared ? first?.quota : undefined };
  });
  const ruleClients = rules.find(({ rule }) => rule === ruleFilter)?.clients ?? 0;
  const listed = clientLines.length + groupLines.reduce((sum, group) => sum + group.clients, 0);
  return {
    isEstimate,
    rules,
    lines: [...clientLines, ...groupLines],
    ...(ruleFilter === undefined
      ? { clients, more: unlistedCount }
      : { clients: ruleClients, more: Math.max(0, ruleClients - listed) }),
  };
}

/**
 * Returns a lookup for the details of individually listed clients. If no hub listed a client, some of its
 * details are missing.
 */
function createRowLookup(
  state: State,
  rows: readonly LimitedRow[],
  now: number,
  individuals: LimitedSummary["listed"],
): (client: LimitedSummary["listed"][number]) => LimitedRow {
  const byClient = new Map(rows.map((row) => [getClientId(row), row]));
  const getQuota = createQuotaLookup(state, now);
  let pastRows: ReadonlyMap<string, LimitedRow> | undefined;
  const loadPastRows = (): ReadonlyMap<string, LimitedRow> =>
    new Map(
      // A client's newest denial period comes last and replaces the others.
      listDenialPeriods(state, new Set(individuals.map(({ hash }) => hash)))
        .toReversed()
        .map((period) => [
          getClientId(period),
          { ...period, id: getClientId(period), quota: getQuota(period), until: 0, blocked: undefined },
        ]),
    );
  return (client) => {
    const known = byClient.get(getClientId(client));
    if (known !== undefined) {
      return known;
    }
    pastRows ??= loadPastRows();
    const pastRow = pastRows.get(getClientId(client));
    if (pastRow !== undefined && pastRow.since >= client.since - HUB_REPLY_MS) {
      return pastRow;
    }
    const { rule, hash, since, denied } = client;
    // A denial period can span several blocks. Its latest rejection then belongs to the current one.
    const latest = pastRow !== undefined && pastRow.last >= since - HUB_REPLY_MS ? pastRow : undefined;
    return {
      id: getClientId(client),
      version: "",
      rule,
      hash,
      key: pastRow?.key ?? hash,
      others: pastRow?.others ?? [],
      since,
      last: since,
      denied,
      perSecond: 0,
      pops: [],
      about: null,
      letInAt: undefined,
      quota: getQuota({ version: "", rule, hash, limit: latest?.limit }),
      retryAt: latest?.retryAt,
      until: 0,
      blocked: undefined,
    };
  };
}

/** Builds the totals from the listed clients, for when no region reports totals. */
const summarizeRows = (rows: readonly LimitedRow[], now: number): LimitedSummary =>
  summarizeLimited(toSetEntries(rows), epochMs(now));

function toSetEntries(rows: readonly LimitedRow[]): readonly LimitedSetEntry[] {
  const ids = new Map<string, number>();
  return rows.map(({ rule, hash, key, others = [], about, since, last, denied }, index): LimitedSetEntry => {
    const names = [hash ?? key, ...others.map(([, other]) => other)];
    const id = names.map((name) => ids.get(name)).find((known) => known !== undefined) ?? index;
    for (const name of names) {
      ids.set(name, id);
    }
    const network = /^(ip=\d+\.\d+\.\d+)\.[\d*]+$/.exec(key)?.[1];
    const attributes = [about?.path, about?.agent, network && `${network}.*`, about?.country];
    return {
      hash: hash ?? key,
      id,
      texts: [rule, ...attributes.map((text) => text ?? "")],
      regular: 0,
      level: 0,
      denied,
      since: epochMs(since),
      at: epochMs(last),
      until: epochMs(last),
      newAt: epochMs(last),
    };
  });
}
