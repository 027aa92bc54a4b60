/** A snapshot of the dashboard's state, as clients, rules and POPs. Pure. */

import type { RuleSettings } from "../../../shared/rules/rule-settings.ts";
import type { LiveAnnouncement, LiveClient } from "../../api/logic/dashboard-stream.ts";
import type { KeyCount } from "../../metrics/logic/messages.ts";
import type { SelectedClient } from "./clients/selected-client.ts";
import type { State } from "./stream/state.ts";

/** A client's state at one POP. */
export interface ClientAtPop {
  used: number;
  claimed: boolean;
  blockedUntil: number;
  /** When the first isolate there learnt of the current block; infinite without one. */
  blockedSince: number;
}

export interface ClientRow {
  readonly id: string;
  readonly rule: string;
  /** The rule's version. */
  readonly version: string;
  readonly key: string;
  readonly hash: string | null;
  /** The cost that all reporting isolates allowed in the newest window. */
  readonly used: number;
  /** The limit that the Worker's code passed, if any; `null` if it is unknown, or differs between isolates. */
  readonly codeLimit: number | null | undefined;
  /** The quota that top-ups and credits add to the limit. */
  readonly topUp: number;
  /** All POPs that know the client. Some may only have received the announcement of its block. */
  readonly pops: ReadonlyMap<string, ClientAtPop>;
  /** The POPs with requests from the client, busiest first. */
  readonly where: readonly string[];
  /** The unused part of all isolates' leases. */
  readonly ahead: number;
  /** The lowest automatic threshold of any isolate; `null` if the threshold is fixed. */
  readonly threshold: number | null;
  readonly claimed: boolean;
  readonly claimedBy: string | null;
  /** Unix time in milliseconds; 0 without a block. */
  readonly blockedUntil: number;
  /**
   * The time in ms from the first isolate that learnt of the block to the last; `null` if fewer than two did.
   */
  readonly skewMs: number | null;
}

export interface RuleRow extends RuleSettings {
  readonly name: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly algorithm: string;
  readonly threshold: number;
  readonly mode: "enforce" | "shadow";
  readonly guarantee: string;
  readonly claimed: number;
  readonly blocked: number;
}

/** Claimed clients whose requests at one POP are decided by an owner at another. */
export interface Flow {
  readonly from: string;
  readonly to: string;
  readonly clients: number;
}

export interface Skew {
  readonly clients: number;
  readonly medianMs: number;
  readonly worstMs: number;
}

export interface Overview {
  readonly now: number;
  /** Busiest first. */
  readonly clients: readonly ClientRow[];
  readonly chosen: ClientRow | undefined;
  readonly rules: readonly RuleRow[];
  readonly pops: ReadonlySet<string>;
  readonly flows: readonly Flow[];
  readonly claimed: number;
  readonly blocked: number;
  readonly skew: Skew | null;
}

/**
 * @param now the Worker's time, as Unix time in milliseconds
 * @param ruleFilter the selected rule, or `undefined` for all rules
 */
export function buildOverview(
  state: State,
  selected: SelectedClient | undefined,
  now: number,
  ruleFilter?: string,
): Overview {
  const resolver = new ClientIdResolver(state);
  const drafts = collectClients(state, resolver, now);
  const deniedAt = new Map<string, string[]>();
  for (const { clients } of state.limited.values()) {
    for (const { name, key, hash, pops } of clients) {
      deniedAt.set(resolver.getClientId(name, key, hash), [
        ...(deniedAt.get(resolver.getClientId(name, key, hash)) ?? []),
        ...Object.keys(pops),
      ]);
    }
  }
  const selectedId = selected && resolver.getClientId(selected.rule, selected.key, selected.hash);
  const all = Array.from(drafts.values(), (draft): ClientRow => {
    const reported = buildClientRow(draft, now);
    const relief = state.everywhere.findRelief(draft.hash, 0, now);
    // An isolate that missed the announcement still reports the block, and no owner announces a relaxed rule.
    const isBlockOutdated = relief === "rule" || (relief === "quota" && !draft.news?.blockedUntil);
    const row = isBlockOutdated ? { ...reported, blockedUntil: 0 } : reported;
    if (row.id !== selectedId && !deniedAt.has(row.id)) {
      return row;
    }
    const where = [...new Set([...row.where, ...(deniedAt.get(row.id) ?? [])])];
    // If the owner was queried, its count replaces the sum over the isolates.
    const ownerCount = row.id === selectedId ? getOwnerCount(state.client) : undefined;
    return { ...row, where, used: ownerCount ?? row.used };
  }).sort((a, b) => b.used - a.used || (a.id < b.id ? -1 : 1));
  const clients = ruleFilter === undefined ? all : all.filter(({ rule }) => rule === ruleFilter);
  const claimed = clients.filter((client) => client.claimed);
  const blocked = clients.filter((client) => client.blockedUntil > 0);
  return {
    now,
    clients,
    chosen: all.find(({ id }) => id === selectedId),
    rules: buildRuleRows(state, claimed, blocked),
    pops: collectPops(state),
    flows: buildFlows(claimed),
    claimed: claimed.length,
    blocked: blocked.length,
    skew: summarizeSkew(blocked),
  };
}

/**
 * Returns the owner's account for the selected client. With plans there are several accounts, and the busiest
 * one is shown.
 */
export const getBusiestAccount = (client: LiveClient | null) =>
  client?.accounts.toSorted((a, b) => b.count - a.count || b.epoch - a.epoch)[0];

function getOwnerCount(client: LiveClient | null): number | undefined {
  const account = client?.isOutdated ? undefined : getBusiestAccount(client);
  return account !== undefined && (account.epoch > 0 || account.count > 0) ? account.count : undefined;
}

const TAG_DIGITS = 16;
export const HASH = /^[0-9a-f]{16}(?:[0-9a-f]{16})?$/;

/**
 * Recognises the same client in different messages. A claimed key is known by its hash. Before that, only the
 * displayed key is known: the beginning of the hash, or readable text. Readable text identifies a hash only
 * if no other key is displayed the same way.
 */
class ClientIdResolver {
  readonly #rules: State["rules"];
  /** By rule and readable text: the matching hash, or `null` if there are several. */
  readonly #hashes = new Map<string, string | null>();

  constructor(state: State) {
    this.#rules = state.rules;
    for (const { rule, key, hash } of state.claims.values()) {
      this.#learn(this.getRuleName(rule), key, hash);
    }
    for (const { keys } of state.keys.values()) {
      for (const { rule, key, hash } of keys) {
        if (hash !== null) {
          this.#learn(this.getRuleName(rule), key, hash);
        }
      }
    }
  }

  #learn(rule: string, key: string, hash: string): void {
    if (HASH.test(key)) {
      return;
    }
    const name = `${rule} ${key}`;
    const known = this.#hashes.get(name);
    this.#hashes.set(name, known === undefined || known === hash ? hash : null);
  }

  getRuleName(version: string): string {
    return this.#rules.get(version)?.name ?? version;
  }

  getClientId(rule: string, key: string, hash: string | null): string {
    const known = hash ?? this.#hashes.get(`${rule} ${key}`) ?? key;
    return `${rule} ${HASH.test(known) ? known.slice(0, TAG_DIGITS) : known}`;
  }
}

interface ClientDraft {
  readonly id: string;
  readonly rule: string;
  readonly version: string;
  key: string;
  hash: string | null;
  window: number;
  counts: KeyCount[];
  news: LiveAnnouncement | undefined;
}

function collectClients(state: State, resolver: ClientIdResolver, now: number): Map<string, ClientDraft> {
  // Isolates and hubs still report the counters that a rule had before an edit.
  const isDeployed = ({ rule }: { readonly rule: string }): boolean => state.rules.has(rule);

  const drafts = new Map<string, ClientDraft>();
  const ensureDraft = (version: string, key: string, hash: string | null): ClientDraft => {
    const rule = resolver.getRuleName(version);
    const id = resolver.getClientId(rule, key, hash);
    const known = drafts.get(id);
    if (known === undefined) {
      const draft: ClientDraft = { id, rule, version, key, hash, window: -1, counts: [], news: undefined };
      drafts.set(id, draft);
      return draft;
    }
    known.hash ??= hash;
    // Readable text replaces a hash, whichever message it came from.
    if (HASH.test(known.key) && !HASH.test(key)) {
      known.key = key;
    }
    return known;
  };
  for (const { keys } of state.keys.values()) {
    for (const count of keys.filter(isDeployed)) {
      const draft = ensureDraft(count.rule, count.key, count.hash);
      if (count.window > draft.window) {
        draft.window = count.window;
        // Counts of earlier windows are dropped, except for blocks, which can outlast their window.
        draft.counts = draft.counts.filter(({ blockedUntil }) => (blockedUntil ?? 0) > now);
      }
      if (count.window === draft.window || (count.blockedUntil ?? 0) > now) {
        draft.counts.push(count);
      }
    }
  }
  for (const announcement of state.claims.values()) {
    const hasEnded = Math.max(announcement.claimedUntil ?? 0, announcement.blockedUntil ?? 0) <= now;
    // A manual ban outlasts an edit of its rule.
    const version = isDeployed(announcement)
      ? announcement.rule
      : state.deployed.find(({ name }) => name === announcement.bannedUnder)?.version;
    if (hasEnded || version === undefined) {
      continue;
    }
    ensureDraft(version, announcement.key, announcement.hash).news = announcement;
  }
  return drafts;
}

function buildClientRow(
  { id, rule, version, key, hash, window, counts, news: announcement }: ClientDraft,
  now: number,
): ClientRow {
  const pops = new Map<string, ClientAtPop>();
  let used = 0;
  let ahead = 0;
  let topUp = 0;
  let threshold = Infinity;
  const codeLimits = new Set<KeyCount["limit"]>();
  for (const count of counts) {
    const atPop = pops.get(count.pop) ?? { used: 0, claimed: false, blockedUntil: 0, blockedSince: Infinity };
    pops.set(count.pop, atPop);
    // An idle isolate sends no report when a window ends.
    if (count.window === window && (count.resetAt ?? Infinity) > now) {
      atPop.used += count.used;
      used += count.used;
      if (count.used > 0 || typeof count.limit === "number") {
        codeLimits.add(count.limit);
      }
      topUp = Math.max(topUp, count.topUp ?? 0);
      ahead += count.ahead ?? 0;
      threshold = Math.min(threshold, count.threshold ?? Infinity);
    }
    atPop.claimed ||= count.claimed;
    if ((count.blockedUntil ?? 0) <= now) {
      continue;
    }
    atPop.blockedUntil = Math.max(atPop.blockedUntil, count.blockedUntil ?? 0);
    atPop.blockedSince = Math.min(atPop.blockedSince, count.blockedSince ?? Infinity);
  }
  const announcedUntil = announcement?.blockedUntil ?? 0;
  return {
    id,
    rule,
    version,
    key,
    hash,
    used,
    codeLimit: codeLimits.size > 1 ? null : [...codeLimits][0],
    topUp,
    pops,
    where: [...pops.keys()]
      .filter((pop) => (pops.get(pop)?.used ?? 0) > 0)
      .sort((a, b) => (pops.get(b)?.used ?? 0) - (pops.get(a)?.used ?? 0)),
    ahead,
    threshold: threshold === Infinity ? null : threshold,
    claimed: (announcement?.claimedUntil ?? 0) > now || counts.some(({ claimed }) => claimed),
    claimedBy: announcement?.claimedBy ?? null,
    blockedUntil: Math.max(
      announcedUntil > now ? announcedUntil : 0,
      ...Array.from(pops.values(), (atPop) => atPop.blockedUntil),
    ),
    skewMs: getSkewMs(counts, now),
  };
}

/** Compares when isolates learnt of the same block. Blocks are distinguished by their end time. */
function getSkewMs(counts: readonly KeyCount[], now: number): number | null {
  const blocked = counts.filter(
    ({ blockedUntil, blockedSince }) => (blockedUntil ?? 0) > now && blockedSince,
  );
  const until = Math.max(0, ...blocked.map(({ blockedUntil }) => blockedUntil ?? 0));
  const since = blocked.flatMap((count) => (count.blockedUntil === until ? [count.blockedSince ?? 0] : []));
  return since.length < 2 ? null : Math.max(...since) - Math.min(...since);
}

function summarizeSkew(blocked: readonly ClientRow[]): Skew | null {
  const sorted = blocked.flatMap(({ skewMs }) => (skewMs === null ? [] : [skewMs])).sort((a, b) => a - b);
  const medianMs = sorted[Math.floor(sorted.length / 2)];
  const worstMs = sorted.at(-1);
  return medianMs === undefined || worstMs === undefined
    ? null
    : { clients: sorted.length, medianMs, worstMs };
}

/** Rules in the Worker's order. All plans of a rule share one row. */
function buildRuleRows(
  state: State,
  claimed: readonly ClientRow[],
  blocked: readonly ClientRow[],
): RuleRow[] {
  const countBy = (clients: readonly ClientRow[]): Map<string, number> => {
    const counts = new Map<string, number>();
    for (const { rule } of clients) {
      counts.set(rule, (counts.get(rule) ?? 0) + 1);
    }
    return counts;
  };
  const [claims, blocks] = [countBy(claimed), countBy(blocked)];
  const rows = new Map<string, RuleRow>();
  for (const rule of state.rules.values()) {
    const { name } = rule;
    if (!rows.has(name)) {
      rows.set(name, { ...rule, claimed: claims.get(name) ?? 0, blocked: blocks.get(name) ?? 0 });
    }
  }
  return [...rows.values()];
}

function collectPops(state: State): Set<string> {
  const pops = new Set<string>();
  for (const counts of state.counts.values()) {
    for (const { pop } of counts.pops) {
      pops.add(pop);
    }
  }
  for (const { keys } of state.keys.values()) {
    for (const { pop } of keys) {
      pops.add(pop);
    }
  }
  return pops;
}

function buildFlows(claimed: readonly ClientRow[]): Flow[] {
  const flows = new Map<string, Flow>();
  for (const { pops, claimedBy } of claimed) {
    if (claimedBy === null) {
      continue;
    }
    for (const from of pops.keys()) {
      if (from === claimedBy) {
        continue;
      }
      const name = `${from} ${claimedBy}`;
      flows.set(name, { from, to: claimedBy, clients: (flows.get(name)?.clients ?? 0) + 1 });
    }
  }
  return [...flows.values()].sort((a, b) => b.clients - a.clients);
}
