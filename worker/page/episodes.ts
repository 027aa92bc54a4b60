/** Current and past episodes of denied clients, merged from the reports of all regions. Pure. */
import type {
  ChangeTold,
  EpisodeTold,
  HistoryTold,
  LimitedClients,
  LiveRule,
} from "../../shared/telemetry/live.ts";
import type { ChosenClient } from "./overview.ts";
import { claimName, type State } from "./state.ts";

/** A client without a denial in this time has stopped or slowed down, and no longer counts as denied now. */
const NOW_MS = 60_000;
/** Episodes of different regions with a shorter gap between them are one. */
const GAP_MS = 300_000;

/** A continuous time in which one rule denied one client. */
export interface ClientEpisode extends ChosenClient {
  readonly id: string;
  /** The rule's version. */
  readonly version: string;
  /** The limit of the latest rejected request, if that was not the rule's own. */
  readonly limit?: number | undefined;
  readonly since: number;
  readonly last: number;
  readonly denied: number;
  readonly perSecond: number;
  /** Set if a person admitted the client, which ended the episode. */
  readonly letInAt: number | undefined;
  /** Denials by data centre, most first. */
  readonly pops: readonly (readonly [pop: string, denied: number])[];
  readonly about: EpisodeTold["about"];
}

/** A client that is limited now. */
export interface LimitedRow extends ClientEpisode {
  /** The client's limit, including a manual change. */
  readonly quota: LiveRule | undefined;
  /** When the client may come again, ms since 1970; 0 if unknown. */
  readonly until: number;
  /** The manual block in force, if there is one. */
  readonly blocked: ChangeTold | undefined;
}

/** The history of one region. */
export interface Remembered {
  readonly minutes: Map<number, readonly [requests: number, denied: number]>;
  readonly hours: Map<number, readonly [requests: number, denied: number]>;
  /** By client, including current episodes. */
  readonly episodes: Map<string, readonly EpisodeTold[]>;
  /** The end of the latest episode that was dropped for lack of room; 0 if there was none. */
  forgottenAt: number;
}

/**
 * Episodes kept for each region, more than its hub has. The limit keeps an attack from ever new addresses
 * from filling the page's memory.
 */
const EPISODES_MAX = 5_000;
/** Old episodes that are kept because of their many denials, so that a crowd cannot hide an attack. */
const MOST_MAX = 256;

const clientOf = ({ rule, hash }: EpisodeTold): string => `${rule}.${hash}`;

export const emptyMemory = (): Remembered => ({
  minutes: new Map(),
  hours: new Map(),
  episodes: new Map(),
  forgottenAt: 0,
});

/** Merges a hub's history. A repeated minute or hour replaces the earlier one. */
export function remember(memory: Remembered, { minutes, hours, episodes }: HistoryTold): void {
  for (const [kept, told] of [
    [memory.minutes, minutes],
    [memory.hours, hours],
  ] as const) {
    // If a hub restarted, it reports the same minute in several parts.
    const sums = new Map<number, readonly [number, number]>();
    for (const [at, requests, denied] of told) {
      const [before, beforeDenied] = sums.get(at) ?? [0, 0];
      sums.set(at, [before + requests, beforeDenied + denied]);
    }
    for (const [at, sum] of sums) kept.set(at, sum);
  }
  for (const episode of episodes) keep(memory, episode);
  forget(memory);
}

/** Adds an episode and merges it with earlier reports of the same one. */
function keep({ episodes }: Remembered, told: EpisodeTold): void {
  const known = episodes.get(clientOf(told)) ?? [];
  const others = known.filter((one) => !isSame(one, told));
  const same = known.filter((one) => isSame(one, told));
  episodes.set(clientOf(told), [...others, same.reduce(asOne, told)]);
}

/** True for two reports of the same episode. Its start can move back when further isolates report. */
function isSame(a: EpisodeTold, b: EpisodeTold): boolean {
  const [first, second] = a.since <= b.since ? [a, b] : [b, a];
  return second.since <= first.last && second.since < (first.letInAt ?? Infinity);
}

/**
 * Numbers only grow. But a hub that dropped an episode starts again with the isolates that still deny, so the
 * highest number of each data centre counts.
 */
function asOne(a: EpisodeTold, b: EpisodeTold): EpisodeTold {
  const [older, newer] = a.last <= b.last ? [a, b] : [b, a];
  const pops = { ...older.pops };
  for (const [pop, denied] of Object.entries(newer.pops)) pops[pop] = Math.max(pops[pop] ?? 0, denied);
  return {
    ...{ ...older, ...newer, pops },
    since: Math.min(a.since, b.since),
    denied: Object.values(pops).reduce((sum, denied) => sum + denied, 0),
    perSecond: Math.max(a.perSecond, b.perSecond),
  };
}

/** Drops the oldest episodes above the limit. */
function forget(memory: Remembered): void {
  const all = [...memory.episodes.values()].flat();
  if (all.length <= EPISODES_MAX) return;
  const older = all.sort((a, b) => b.last - a.last).splice(EPISODES_MAX - MOST_MAX);
  const gone = new Set(older.sort((a, b) => b.denied - a.denied).slice(MOST_MAX));
  for (const one of gone) {
    const left = memory.episodes.get(clientOf(one))?.filter((other) => !gone.has(other)) ?? [];
    if (left.length > 0) memory.episodes.set(clientOf(one), left);
    else memory.episodes.delete(clientOf(one));
    memory.forgottenAt = Math.max(memory.forgottenAt, one.last);
  }
}

/** Records the clients that a region denies now. Previous ones move to the history. */
export function foldLimited(state: State, message: LimitedClients): void {
  const before = state.limited.get(message.region)?.clients ?? [];
  state.limited.set(message.region, message);
  const memory = state.memory.get(message.region) ?? emptyMemory();
  state.memory.set(message.region, memory);
  for (const id of new Set(before.map(clientOf))) {
    const known = memory.episodes.get(id);
    if (known !== undefined)
      memory.episodes.set(
        id,
        known.map((one) => ({ ...one, perSecond: 0 })),
      );
  }
  // Making room first ensures that all current clients are kept.
  forget(memory);
  for (const told of message.clients) keep(memory, told);
}

const toldOf = ({ memory }: State): readonly EpisodeTold[] =>
  Array.from(memory.values()).flatMap(({ episodes }) => [...episodes.values()].flat());

/** Hashes of clients that may have been denied between two times. */
const deniedIn = (state: State, from: number, to: number): readonly string[] =>
  toldOf(state).flatMap(({ since, last, hash }) =>
    since < to + GAP_MS && last >= from - GAP_MS ? [hash] : [],
  );

/**
 * Known episodes, newest first.
 * @param of only clients with these hashes, as merging all of them takes longer than one drawing may
 */
export function episodesOf(state: State, of?: ReadonlySet<string | null>): readonly ClientEpisode[] {
  const told = toldOf(state).filter(({ hash }) => of === undefined || of.has(hash));
  const byClient = new Map<string, ClientEpisode[]>();
  for (const one of told.sort((a, b) => a.since - b.since)) {
    const id = `${one.name} ${one.hash}`;
    const known = byClient.get(id) ?? [];
    byClient.set(id, known);
    const last = known.at(-1);
    const isNew = last !== undefined && one.since >= (last.letInAt ?? Infinity);
    // Regions see a client at slightly different times.
    if (last !== undefined && !isNew && one.since <= last.last + GAP_MS)
      known.splice(-1, 1, together(last, one, state));
    else known.push(together(undefined, one, state));
  }
  return [...byClient.values()].flat().sort((a, b) => b.since - a.since);
}

function together(known: ClientEpisode | undefined, told: EpisodeTold, state: State): ClientEpisode {
  const pops = new Map(known?.pops);
  for (const [pop, denied] of Object.entries(told.pops)) pops.set(pop, (pops.get(pop) ?? 0) + denied);
  const others = told.others.flatMap(([version, hash]): [string, string][] => {
    const rule = state.rules.get(version)?.name;
    return rule === undefined || rule === told.name ? [] : [[rule, hash]];
  });
  return {
    id: known?.id ?? `${told.name} ${told.hash} ${told.since}`,
    ...{ version: told.rule, rule: told.name, key: told.key, hash: told.hash },
    others: known?.others ?? others,
    limit: known !== undefined && known.last > told.last ? known.limit : told.limit,
    since: known?.since ?? told.since,
    last: Math.max(known?.last ?? 0, told.last),
    denied: (known?.denied ?? 0) + told.denied,
    perSecond: (known?.perSecond ?? 0) + told.perSecond,
    letInAt: known?.letInAt ?? told.letInAt,
    pops: [...pops].sort((a, b) => b[1] - a[1]),
    about: told.about ?? known?.about ?? null,
  };
}

/** All manual changes, newest first. */
export const changesOf = (state: State): readonly ChangeTold[] =>
  Array.from(state.limited.values())
    .flatMap(({ changes }) => changes)
    .sort((a, b) => b.at - a.at);

const LETS_IN = ["unblock", "reset", "override"];

/** A function for each client's quota: that of its plan, or a manual one. */
export function quotasOf(
  state: State,
  now: number,
): (client: Pick<ClientEpisode, "version" | "rule" | "hash" | "limit">) => LiveRule | undefined {
  const byName = new Map(Array.from(state.rules.values(), (rule) => [rule.name, rule]));
  const own = new Map(
    state.everywhere
      .inForce(now)
      .flatMap(({ rule, hash, what, limit }) =>
        what === "override" && limit != null ? [[`${rule} ${hash}`, limit] as const] : [],
      ),
  );
  return ({ version, rule, hash, limit }) => {
    const quota = state.rules.get(version) ?? byName.get(rule);
    return quota && { ...quota, limit: own.get(`${rule} ${hash}`) ?? limit ?? quota.limit };
  };
}

/** The clients that are limited now, worst first. */
export function limitedNow(state: State, now: number): readonly LimitedRow[] {
  const changes = changesOf(state);
  const lastOf = (rule: string, hash: string | null) =>
    changes.find((change) => change.rule === rule && change.hash === hash);
  const rules = new Map(Array.from(state.rules.values(), (rule) => [rule.name, rule]));
  const quotaOf = quotasOf(state, now);
  const untilOf = (rule: string, hash: string): number => {
    const version = rules.get(rule)?.version ?? "";
    const until = state.claims.get(claimName({ rule: version, hash }))?.blockedUntil ?? 0;
    return until > now ? until : 0;
  };
  const barred = (change: ChangeTold | undefined): ChangeTold | undefined =>
    change?.what === "block" && change.at + 1_000 * (change.seconds ?? 0) > now ? change : undefined;
  const blocked = Array.from(state.claims.values()).filter(({ blockedUntil }) => (blockedUntil ?? 0) > now);
  const hashes = [...blocked, ...changes].map(({ hash }) => hash);
  const candidates = new Set([...deniedIn(state, now - NOW_MS, Infinity), ...hashes]);
  const rows = episodesOf(state, candidates).flatMap((episode): LimitedRow[] => {
    const { rule, hash, last } = episode;
    const change = lastOf(rule, hash);
    if (change !== undefined && LETS_IN.includes(change.what) && change.at >= last) return [];
    const until = untilOf(rule, hash ?? "");
    if (last + NOW_MS <= now && until === 0 && barred(change) === undefined) return [];
    // The id must not change when the start of the episode moves back.
    return [{ ...episode, id: `${rule} ${hash}`, quota: quotaOf(episode), until, blocked: barred(change) }];
  });
  // Keeps only the newest episode for each client and rule.
  const known = new Set<string>();
  const shown = rows.filter(({ rule, hash }) => {
    const name = `${rule} ${hash}`;
    return !known.has(name) && known.add(name);
  });
  for (const change of changes) {
    const { rule, hash, key, at } = change;
    if (known.has(`${rule} ${hash}`) || barred(lastOf(rule, hash)) !== change) continue;
    known.add(`${rule} ${hash}`);
    const quiet = { denied: 0, perSecond: 0, pops: [], about: null, others: [] };
    const version = rules.get(rule)?.version ?? "";
    shown.push({
      ...{
        ...quiet,
        id: `${rule} ${hash}`,
        version,
        rule,
        key,
        hash,
        since: at,
        last: at,
        letInAt: undefined,
      },
      ...{
        quota: quotaOf({ version, rule, hash }),
        until: at + 1_000 * (change.seconds ?? 0),
        blocked: change,
      },
    });
  }
  return shown.sort((a, b) => b.perSecond - a.perSecond || b.denied - a.denied);
}

/** The clients that were denied between two times, worst first. */
export const limitedThen = (state: State, from: number, to: number): readonly LimitedRow[] => {
  const quotaOf = quotasOf(state, to);
  return episodesOf(state, new Set(deniedIn(state, from, to)))
    .filter(({ since, last }) => since < to && last >= from)
    .map((episode) => ({
      ...episode,
      ...{ perSecond: 0, quota: quotaOf(episode), until: 0, blocked: undefined },
    }))
    .sort((a, b) => b.denied - a.denied);
};
