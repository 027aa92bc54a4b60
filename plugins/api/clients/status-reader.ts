/** Collects the facts about a client from its owner, its rule and the banned networks, and builds its `ClientStatus`. */
import {
  type ClientBan,
  type ClientFacts,
  type ClientStatus,
  getClientState,
  pickStatus,
} from "../../../shared/client-status.ts";
import { isForever } from "../../../shared/forever.ts";
import type { CommandResult } from "../../../shared/protocol/command-result.ts";
import { checkCallAccess } from "../../../shared/rules/lists/allow-deny.ts";
import { parseNetwork } from "../../../shared/rules/lists/network.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import { parseSiteKey } from "../../../shared/rules/lists/site-bans.ts";
import { READ_STATE } from "../../../worker/engine/owners/command.ts";
import type { Scope } from "../../../worker/operations/call.ts";
import { type CounterOutcome, hasQuota } from "../../../worker/operations/commands/command-results.ts";
import { readCounter } from "../../../worker/operations/commands/send-command.ts";
import type { Counter } from "../../../worker/operations/counter.ts";
import type { BanHints, StatusQuery } from "../logic/status-query.ts";
import { findHiddenAddresses } from "./hidden-addresses.ts";

/** The shortest time after which expiring usage is read again. */
const RECHECK_MS = 5_000;

/** An owner's account, with what only the Worker knows. */
export interface Reading extends Pick<CounterOutcome, "own" | "bans" | "counter"> {
  readonly hasQuota: boolean;
  readonly isExact: boolean;
}

const toClientBan = ({ network, until, isSiteWide }: FoundBan): ClientBan => ({
  scope: isSiteWide ? "site" : "network",
  key: network,
  until,
});

function findNextChange({ own, bans, counter }: Reading, now: number): number | undefined {
  const { count, resetAt, blockedUntil, bannedUntil, override, creditLots } = own;
  const changeEnd = counter?.handle.change?.until ?? 0;
  const times = [
    // Under a sliding window or a token bucket, usage expires gradually.
    count > 0 && now + Math.max(RECHECK_MS, Math.floor((resetAt - now) / 2)),
    blockedUntil,
    bannedUntil,
    override?.until,
    creditLots?.[0]?.until,
    // The change may have ended during the read.
    changeEnd > now - RECHECK_MS && Math.max(changeEnd, now + 1_000),
    ...bans.map(({ until }) => until),
  ].flatMap((time) => (time && !isForever(time) ? time : []));
  return times.length > 0 ? Math.min(...times) : undefined;
}

export function buildStatus(reading: Reading): ClientStatus {
  const { own, bans, counter, hasQuota, isExact } = reading;
  const isOnAllowList = counter?.byHash ? undefined : counter && checkCallAccess(counter);
  const ownBans: ClientBan[] = own.bannedUntil ? [{ scope: "client", until: own.bannedUntil }] : [];
  const facts = {
    used: own.count,
    limit: own.limit,
    ...(own.unit && { unit: own.unit }),
    hasQuota,
    retryAt: own.blockedUntil ?? undefined,
    bans: [...ownBans, ...bans.map(toClientBan)],
    list: isOnAllowList === undefined ? undefined : isOnAllowList ? "allow" : "deny",
    isEnforced: counter?.handle.isEnforced ?? true,
  } satisfies ClientFacts;
  return { state: getClientState(facts), ...facts, isExact, changesAt: findNextChange(reading, Date.now()) };
}

/** Returns the hinted bans that are in force. */
function checkHints({ handle, rule }: Counter, hints: BanHints["bans"] = []): readonly FoundBan[] {
  const { siteBans, networks } = handle.limiter;
  return hints.flatMap(({ network, isSiteWide }) => {
    if (isSiteWide) {
      const entry = parseSiteKey(network);
      return entry && siteBans.isEnforced ? siteBans.findByEntry(entry, Date.now()) : [];
    }
    const range = parseNetwork(network);
    return range && handle.isEnforced ? networks.findByRange(rule, range, Date.now()) : [];
  });
}

/** Completes the readings of clients that are known only by their hashes. */
export class BanFinder {
  readonly #scope: Scope;
  /** The counters with readable keys, by hash. */
  readonly #revealed = new Map<string, Counter>();

  /** @param networks see `BanHints` */
  constructor(scope: Scope, counters: readonly Counter[], networks: readonly string[] = []) {
    this.#scope = scope;
    const hashed = counters.filter(({ byHash }) => byHash);
    for (const handle of new Set(hashed.map((counter) => counter.handle))) {
      const hashes = hashed.flatMap((counter) => (counter.handle === handle ? counter.hash : []));
      for (const [hash, counter] of findHiddenAddresses(handle, hashes, networks)) {
        this.#revealed.set(hash, counter);
      }
    }
  }

  /** Returns the bans that apply to a counter, and the counter with its readable key if that is known. */
  async find(
    hashed: Counter,
    hints: BanHints["bans"],
    known: readonly FoundBan[] = [],
  ): Promise<{ readonly counter: Counter; readonly bans: readonly FoundBan[] }> {
    const counter = this.#revealed.get(hashed.hash)?.with({}, hashed.handle) ?? hashed;
    const found = await counter.findNetworkBans(this.#scope.background);
    const bans = [...known, ...found, ...checkHints(counter, hints)];
    const unique = new Map(bans.map((ban) => [`${ban.isSiteWide} ${ban.network}`, ban]));
    return { counter, bans: [...unique.values()] };
  }

  async complete(reading: Reading, hints: BanHints["bans"]): Promise<Reading> {
    return { ...reading, ...(reading.counter && (await this.find(reading.counter, hints, reading.bans))) };
  }
}

/** Reads a counter with one call to its owner. It surveys the isolates too if their unreported usage could matter. */
export async function fetchReading(
  scope: Scope,
  target: Counter,
  { used = 0, exact = false }: Pick<StatusQuery, "used" | "exact">,
): Promise<Reading> {
  const read = async (isExact: boolean): Promise<Reading> => {
    const { result: own, counter } = await readCounter(
      scope,
      target,
      isExact ? { kind: "peek" } : READ_STATE,
    );
    return { own, counter, bans: [], hasQuota: hasQuota(counter.rule, own), isExact };
  };
  const mayBeUsedUp = ({ count, lent = 0, limit }: CommandResult): boolean =>
    Math.max(used, count + lent) >= limit;

  const reading = await read(exact);
  return !exact && reading.hasQuota && mayBeUsedUp(reading.own) ? read(true) : reading;
}

export interface ResolvedQuery extends Pick<StatusQuery, "used" | "exact" | "bans"> {
  /** The client's counter under the rule, and those of its plans. */
  readonly counters: readonly Counter[];
}

/** Returns `null` for a client whose owner does not reply. */
export async function fetchStatuses(
  scope: Scope,
  queries: readonly ResolvedQuery[],
  networks: BanHints["networks"],
): Promise<readonly (ClientStatus | null)[]> {
  const counters = queries.flatMap((query) => query.counters);
  const limiters = new Set(counters.map(({ handle }) => handle.limiter));
  await Promise.all(Array.from(limiters, (limiter) => limiter.catchUpFully(scope.background)));

  const finder = new BanFinder(scope, counters, networks);
  const fetchStatus = async (query: ResolvedQuery): Promise<ClientStatus | null> => {
    const read = async (counter: Counter): Promise<ClientStatus> =>
      buildStatus(await finder.complete(await fetchReading(scope, counter, query), query.bans));
    return pickStatus(await Promise.all(query.counters.map(read))) ?? null;
  };
  return Promise.all(queries.map((query) => fetchStatus(query).catch(() => null)));
}
