/** The current and past denial periods of clients, merged from the reports of all regions. Pure. */

import type { ManualChangeView } from "../../../../shared/protocol/manual-change.ts";
import { isNetworkHash } from "../../../../shared/protocol/network-bans.ts";
import { WHOLE_SITE } from "../../../../shared/rules/lists/site-bans.ts";
import type { LimitedClients, LiveRule } from "../../../api/logic/dashboard-stream.ts";
import { getEntryKind } from "../../../metrics/logic/change-kinds.ts";
import type { DenialPeriodView, HistoryView } from "../../../metrics/logic/messages.ts";
import { listSiteKeys } from "../../../metrics/logic/period-bans.ts";
import { getChangeEnd } from "../../logic/global-view.ts";
import { type CachedHistory, getClaimId, type State } from "../stream/state.ts";
import { mergeTraffic } from "../traffic/traffic.ts";
import type { SelectedClient } from "./selected-client.ts";

/** A client without a denial in this time has stopped or slowed down, and no longer counts as limited. */
const RECENT_MS = 60_000;
/** Denial periods from different regions are merged if the gap between them is at most this long. */
const GAP_MS = 300_000;

/** A continuous period in which one rule rejected one client. */
export interface ClientDenialPeriod extends SelectedClient {
  readonly id: string;
  /** The rule's version. */
  readonly version: string;
  /** The limit of the latest rejected request, if that was not the rule's own. */
  readonly limit?: number | undefined;
  /** When the latest rejected request could be retried. */
  readonly retryAt?: number | undefined;
  readonly since: number;
  readonly last: number;
  readonly denied: number;
  readonly perSecond: number;
  /** When an operator unblocked the client, which ended the period. */
  readonly letInAt: number | undefined;
  /** Denials by POP, highest first. */
  readonly pops: readonly (readonly [pop: string, denied: number])[];
  readonly about: DenialPeriodView["about"];
  readonly networkBan?: DenialPeriodView["networkBan"];
  readonly isAddress?: boolean | undefined;
  /** The keys that a site-wide ban of the client can have. The first is that of its IP address. */
  readonly siteKeys?: readonly string[] | undefined;
}

export interface ClientQuota extends LiveRule {
  /** True if the client's plan is unknown, and may have another window than its rule. */
  readonly isWindowUnknown?: boolean;
}

/** A client that is limited now. */
export interface LimitedRow extends ClientDenialPeriod {
  /** The client's limit, including a manual change. */
  readonly quota: ClientQuota | undefined;
  /** When the client may retry, as Unix time in milliseconds; 0 if unknown. */
  readonly until: number;
  /** The active manual ban, if there is one. */
  readonly blocked: ManualChangeView | undefined;
}

/**
 * The maximum number of denial periods retained for each region, which is more than its hub has. Without it,
 * an attack from constantly changing IP addresses would exhaust the browser's memory.
 */
const PERIODS_MAX = 5_000;
/**
 * The number of old periods that are retained for their many denials, so that many small clients cannot hide
 * an attack.
 */
const WORST_PERIODS_MAX = 256;

const getClientId = ({ rule, hash }: DenialPeriodView): string => `${rule}.${hash}`;

export const createCachedHistory = (): CachedHistory => ({
  minutes: new Map(),
  hours: new Map(),
  episodes: new Map(),
  forgottenAt: 0,
});

/** Merges a hub's history into the known one. */
export function mergeHistory(
  history: CachedHistory,
  { minutes, hours, episodes: periods }: HistoryView,
): void {
  mergeTraffic(history.minutes, minutes);
  mergeTraffic(history.hours, hours);
  for (const period of periods) {
    addPeriod(history, period);
  }
  evictOldPeriods(history);
}

/**
 * Adds a denial period, and merges it with earlier reports of the same period.
 * @param isLive true if the report has the client's current ban, instead of that of its last rejection
 */
function addPeriod({ episodes: periods }: CachedHistory, period: DenialPeriodView, isLive = false): void {
  const known = periods.get(getClientId(period)) ?? [];
  const others = known.filter((entry) => !isSamePeriod(entry, period));
  const same = known.filter((entry) => isSamePeriod(entry, period));
  const merged = same.reduce(mergeReports, period);
  periods.set(getClientId(period), [
    ...others,
    isLive ? { ...merged, networkBan: period.networkBan } : merged,
  ]);
}

/**
 * Returns true for two reports of the same period. A period's start can move back when more isolates report.
 */
function isSamePeriod(a: DenialPeriodView, b: DenialPeriodView): boolean {
  const [first, second] = a.since <= b.since ? [a, b] : [b, a];
  return second.since <= first.last && second.since < (first.letInAt ?? Infinity);
}

/**
 * Merges two reports of one period. Counts normally only grow, but a hub that dropped a period starts again
 * with the isolates that are still rejecting. The highest count of each POP is therefore used.
 */
function mergeReports(a: DenialPeriodView, b: DenialPeriodView): DenialPeriodView {
  const [older, newer] = a.last <= b.last ? [a, b] : [b, a];
  const pops = { ...older.pops };
  for (const [pop, denied] of Object.entries(newer.pops)) {
    pops[pop] = Math.max(pops[pop] ?? 0, denied);
  }
  return {
    ...older,
    ...newer,
    // Without a further rejection, an earlier end means that the ban was lifted or shortened.
    networkBan: (a.last === b.last && a.networkBan && a.networkBan.until < (b.networkBan?.until ?? 0)
      ? a
      : newer
    ).networkBan,
    pops,
    since: Math.min(a.since, b.since),
    denied: Object.values(pops).reduce((sum, denied) => sum + denied, 0),
    perSecond: Math.max(a.perSecond, b.perSecond),
  };
}

/** Evicts the oldest periods above PERIODS_MAX. */
function evictOldPeriods(history: CachedHistory): void {
  const all = [...history.episodes.values()].flat();
  if (all.length <= PERIODS_MAX) {
    return;
  }
  const older = all.sort((a, b) => b.last - a.last).splice(PERIODS_MAX - WORST_PERIODS_MAX);
  const evicted = new Set(older.sort((a, b) => b.denied - a.denied).slice(WORST_PERIODS_MAX));
  for (const entry of evicted) {
    const remaining = history.episodes.get(getClientId(entry))?.filter((other) => !evicted.has(other)) ?? [];
    if (remaining.length > 0) {
      history.episodes.set(getClientId(entry), remaining);
    } else {
      history.episodes.delete(getClientId(entry));
    }
    history.forgottenAt = Math.max(history.forgottenAt, entry.last);
  }
}

/** Records the clients that a region is rejecting now. The previous ones move to the history. */
export function applyLimitedMessage(state: State, message: LimitedClients): void {
  const before = state.limited.get(message.region)?.clients ?? [];
  state.limited.set(message.region, message);
  const history = state.memory.get(message.region) ?? createCachedHistory();
  state.memory.set(message.region, history);
  for (const id of new Set(before.map(getClientId))) {
    const known = history.episodes.get(id);
    if (known !== undefined) {
      history.episodes.set(
        id,
        known.map((entry) => ({ ...entry, perSecond: 0 })),
      );
    }
  }
  // Evicting first ensures that all current clients are retained.
  evictOldPeriods(history);
  for (const period of message.clients) {
    addPeriod(history, period, true);
  }
}

export const listReportedPeriods = ({ memory: history }: State): readonly DenialPeriodView[] =>
  Array.from(history.values()).flatMap(({ episodes: periods }) => [...periods.values()].flat());

/** Counts the clients that were rejected since a time. Hubs list only their worst clients, so there may be more. */
export const countDeniedSince = (state: State, from: number, ruleFilter?: string): number =>
  new Set(
    listReportedPeriods(state).flatMap(({ last, name, hash }) =>
      last >= from && (ruleFilter === undefined || name === ruleFilter) ? hash : [],
    ),
  ).size;

/** Returns the hashes of clients that may have been rejected between two times. */
const findDeniedHashes = (state: State, from: number, to: number): readonly string[] =>
  listReportedPeriods(state).flatMap(({ since, last, hash }) =>
    since < to + GAP_MS && last >= from - GAP_MS ? [hash] : [],
  );

/**
 * Returns the known denial periods, newest first.
 * @param hashes restricts the result to these clients, because merging all periods is too slow for one render
 */
export function listDenialPeriods(
  state: State,
  hashes?: ReadonlySet<string | null>,
): readonly ClientDenialPeriod[] {
  const reported = listReportedPeriods(state).filter(({ hash }) => hashes === undefined || hashes.has(hash));
  const byClient = new Map<string, ClientDenialPeriod[]>();
  for (const entry of reported.sort((a, b) => a.since - b.since)) {
    const id = `${entry.name} ${entry.hash}`;
    const known = byClient.get(id) ?? [];
    byClient.set(id, known);
    const last = known.at(-1);
    const isNew = last !== undefined && entry.since >= (last.letInAt ?? Infinity);
    // Regions see a client at slightly different times.
    if (last !== undefined && !isNew && entry.since <= last.last + GAP_MS) {
      known.splice(-1, 1, combineRegions(last, entry, state));
    } else {
      known.push(combineRegions(undefined, entry, state));
    }
  }
  return [...byClient.values()].flat().sort((a, b) => b.since - a.since);
}

function combineRegions(
  known: ClientDenialPeriod | undefined,
  reported: DenialPeriodView,
  state: State,
): ClientDenialPeriod {
  const pops = new Map(known?.pops);
  for (const [pop, denied] of Object.entries(reported.pops)) {
    pops.set(pop, (pops.get(pop) ?? 0) + denied);
  }
  const others = reported.others.flatMap(([version, hash]): [string, string][] => {
    const rule = state.rules.get(version)?.name;
    return rule === undefined || rule === reported.name ? [] : [[rule, hash]];
  });
  const { limit, retryAt, networkBan } = known !== undefined && known.last > reported.last ? known : reported;
  return {
    id: known?.id ?? `${reported.name} ${reported.hash} ${reported.since}`,
    version: reported.rule,
    rule: reported.name,
    key: reported.key,
    hash: reported.hash,
    others: known?.others ?? others,
    limit,
    retryAt,
    networkBan,
    isAddress: reported.isAddress ?? known?.isAddress,
    siteKeys: reported.siteKey ? listSiteKeys(reported) : known?.siteKeys,
    since: known?.since ?? reported.since,
    last: Math.max(known?.last ?? 0, reported.last),
    denied: (known?.denied ?? 0) + reported.denied,
    perSecond: (known?.perSecond ?? 0) + reported.perSecond,
    letInAt: known?.letInAt ?? reported.letInAt,
    pops: [...pops].sort((a, b) => b[1] - a[1]),
    about: reported.about ?? known?.about ?? null,
  };
}

/** All manual changes, newest first. */
export const listManualChanges = (state: State): readonly ManualChangeView[] =>
  state.everywhere.listChanges().sort((a, b) => b.at - a.at);

const UNBLOCKING_CHANGES = ["unblock", "reset", "override"];

/**
 * True if a change has ended a client's rejections. After an unban, the client may still be over its limit.
 * @param last the time of the latest rejection
 * @param blockedUntil the end of the client's announced block, or 0
 */
export const hasUnblocked = (
  change: ManualChangeView | undefined,
  last: number,
  blockedUntil: number,
): boolean =>
  change !== undefined &&
  change.at >= last &&
  (change.what === "unban" ? blockedUntil === 0 : UNBLOCKING_CHANGES.includes(change.what));

/**
 * True if the ban of a network that rejected a client still applies. Hubs report an unban from code or from a file
 * only for the clients that they list, so only a recent rejection counts as evidence.
 */
export const hasNetworkBan = (
  { rule, last, networkBan }: Pick<ClientDenialPeriod, "rule" | "last" | "networkBan">,
  changes: readonly ManualChangeView[],
  now: number,
): boolean =>
  networkBan !== undefined &&
  Math.min(networkBan.until, last + GAP_MS) > now &&
  !hasUnblocked(
    changes.find(
      (change) =>
        (networkBan.isSiteWide
          ? change.rule === WHOLE_SITE && change.key === networkBan.network
          : change.rule === rule && change.key === `ip=${networkBan.network}`) && isNetworkHash(change.hash),
    ),
    last,
    0,
  );

/** Returns the clients whose latest rejection was for a network that is still banned. */
export function listNetworkBanned(state: State, now: number): readonly ClientDenialPeriod[] {
  const hashes = listReportedPeriods(state).flatMap(({ networkBan, hash, last }) =>
    networkBan && last + GAP_MS > now ? hash : [],
  );
  const periods = listDenialPeriods(state, new Set(hashes)).toReversed();
  const latest = new Map(periods.map((period) => [`${period.rule} ${period.hash}`, period]));
  const changes = listManualChanges(state);
  return [...latest.values()].filter((period) => hasNetworkBan(period, changes, now));
}

/** Returns a lookup for each client's quota: its plan's quota, or a manual override. */
export function createQuotaLookup(
  state: State,
  now: number,
): (client: Pick<ClientDenialPeriod, "version" | "rule" | "hash" | "limit">) => ClientQuota | undefined {
  const byName = new Map(
    Array.from(state.rules.values()).flatMap((rule) => (rule.plan === undefined ? [[rule.name, rule]] : [])),
  );
  const withSeveralWindows = new Set(
    state.deployed.flatMap(({ name, calendar }) =>
      calendar?.unit === byName.get(name)?.calendar?.unit ? [] : name,
    ),
  );
  const overrides = new Map(
    state.everywhere
      .listActiveChanges(now)
      .flatMap(({ rule, hash, what, limit }) =>
        what === "override" && limit != null ? [[`${rule} ${hash}`, limit] as const] : [],
      ),
  );
  return ({ version, rule, hash, limit }) => {
    const quota = state.rules.get(version) ?? byName.get(rule);
    const override = overrides.get(`${rule} ${hash}`);
    if (quota === undefined || override !== undefined || !withSeveralWindows.has(rule)) {
      return quota && { ...quota, limit: override ?? limit ?? quota.limit };
    }

    // A denial period has the client's limit, and only the set of limited clients has its plan.
    const { ruleLimit } = state.everywhere.findLimited(hash ?? "") ?? {};
    const plan = ruleLimit && ruleLimit.limit === limit ? state.rules.get(ruleLimit.variantId) : undefined;
    return { ...(plan ?? quota), limit: limit ?? quota.limit, isWindowUnknown: plan === undefined };
  };
}

/** The clients that are limited now, worst first. */
export function listLimitedNow(state: State, now: number): readonly LimitedRow[] {
  const changes = listManualChanges(state);
  const findLastChange = (rule: string, hash: string | null) =>
    changes.find((change) => change.rule === rule && change.hash === hash);
  const rules = new Map(Array.from(state.rules.values(), (rule) => [rule.name, rule]));
  const getQuota = createQuotaLookup(state, now);
  const getBlockedUntil = (rule: string, hash: string): number => {
    const version = rules.get(rule)?.version ?? "";
    const until = state.claims.get(getClaimId({ rule: version, hash }))?.blockedUntil ?? 0;
    return until > now ? until : 0;
  };
  const findActiveBan = (rule: string, hash: string | null): ManualChangeView | undefined => {
    const change = changes.find(
      (one) => one.rule === rule && one.hash === hash && getEntryKind(one.what) === "ban",
    );
    return change?.what === "block" && getChangeEnd(change) > now ? change : undefined;
  };
  const blocked = Array.from(state.claims.values()).filter(({ blockedUntil }) => (blockedUntil ?? 0) > now);
  const hashes = [...blocked, ...changes].map(({ hash }) => hash);
  const candidates = new Set([...findDeniedHashes(state, now - RECENT_MS, Infinity), ...hashes]);
  // An edit of a rule has reset the counters of its earlier version.
  const periods = listDenialPeriods(state, candidates).filter(({ version }) => state.rules.has(version));
  const rows = periods.flatMap((period): LimitedRow[] => {
    const { rule, hash, last } = period;
    const change = findLastChange(rule, hash);
    const ban = findActiveBan(rule, hash);
    const until = getBlockedUntil(rule, hash ?? "");
    // No change of the client itself ends the ban of its network.
    const hasEnded = period.networkBan
      ? !hasNetworkBan(period, changes, now) && until === 0 && ban === undefined
      : ban === undefined && hasUnblocked(change, last, until);
    const relief = state.everywhere.findRelief(hash, last, now);
    const isBanned = period.networkBan !== undefined || ban !== undefined;
    // The announcement of a block is outdated under a relaxed rule. Otherwise it is newer than the relief.
    const hasQuota = !isBanned && (relief === "rule" || (relief === "quota" && until === 0));
    if (hasEnded || hasQuota) {
      return [];
    }
    if (last + RECENT_MS <= now && until === 0 && !period.networkBan?.isSiteWide && ban === undefined) {
      return [];
    }
    // The id must not change when the start of the period moves back.
    return [{ ...period, id: `${rule} ${hash}`, quota: getQuota(period), until, blocked: ban }];
  });
  // Keep only the newest period for each client and rule.
  const known = new Set<string>();
  const limited = rows.filter(({ rule, hash }) => {
    const name = `${rule} ${hash}`;
    return !known.has(name) && known.add(name);
  });
  const moved = new Set(
    blocked.flatMap(({ rule, hash, bannedUnder }) => (state.rules.has(rule) || bannedUnder ? [] : hash)),
  );
  for (const change of changes.filter(({ hash }) => !moved.has(hash))) {
    const { rule, hash, key, at } = change;
    if (rule === WHOLE_SITE && rows.some(({ siteKeys }) => siteKeys?.includes(key))) {
      continue;
    }
    if (known.has(`${rule} ${hash}`) || findActiveBan(rule, hash) !== change) {
      continue;
    }
    known.add(`${rule} ${hash}`);
    const noDenials = { denied: 0, perSecond: 0, pops: [], about: null, others: [] };
    const version = rules.get(rule)?.version ?? "";
    limited.push({
      ...noDenials,
      id: `${rule} ${hash}`,
      version,
      rule,
      key,
      hash,
      since: at,
      last: at,
      letInAt: undefined,
      quota: getQuota({ version, rule, hash }),
      until: getChangeEnd(change),
      blocked: change,
    });
  }
  return limited.sort((a, b) => b.perSecond - a.perSecond || b.denied - a.denied);
}

/** Returns the clients that were rejected between two times, worst first. */
export const listLimitedBetween = (state: State, from: number, to: number): readonly LimitedRow[] => {
  const getQuota = createQuotaLookup(state, to);
  return listDenialPeriods(state, new Set(findDeniedHashes(state, from, to)))
    .filter(({ since, last }) => since < to && last >= from)
    .map((period) => ({
      ...period,
      perSecond: 0,
      quota: getQuota(period),
      until: 0,
      blocked: undefined,
    }))
    .sort((a, b) => b.denied - a.denied);
};
