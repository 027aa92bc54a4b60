/** A hub's banned networks (`shared/protocol/network-bans.ts`), and the commands that change them. */
import type { ListQuery, StoredEntry } from "../shared/protocol/list-entries.ts";
import {
  NETWORK_BANS_MAX,
  type NetworkBan,
  type NetworkCommand,
  type NetworkList,
  type NetworkResult,
  type NetworkSelector,
} from "../shared/protocol/network-bans.ts";
import { type Prefix, parseNetwork } from "../shared/rules/network.ts";
import { buildTables, type TableEntry } from "../shared/rules/network-table.ts";
import { isHashedSiteVersion, SITE_VERSION } from "../shared/rules/site-bans.ts";
import type { EpochMs } from "../shared/time.ts";
import type { Kv } from "./kv.ts";
import { NetworkRows, type StoredBan } from "./network-rows.ts";

/** A ban that has ended is kept this long after its last change, so that a late copy cannot bring it back. */
const ENDED_KEPT_MS = 600_000;

const getCursor = ({ ruleVersion, key }: StoredEntry): string => `${ruleVersion}.${key}`;

const getName = ({ ruleVersion, network }: NetworkSelector): string => `${ruleVersion} ${network}`;

/** Positive if the first change of a ban replaces the second. */
const compareChanges = (ban: NetworkBan, known: NetworkBan | undefined): number =>
  known ? ban.revision - known.revision || ban.until - known.until : 1;

export class NetworkStore {
  readonly #rows: NetworkRows;
  /** Saves parsing all networks again for each batch of an import. */
  readonly #entries = new WeakMap<StoredBan, TableEntry>();
  #loaded: Map<string, StoredBan> | undefined;
  #list: NetworkList | undefined;
  #isListOutdated = false;

  constructor({ kv }: { readonly kv: Kv }) {
    this.#rows = new NetworkRows(kv);
  }

  /** Oldest first. A hub that only serves isolates never loads them. */
  get #bans(): Map<string, StoredBan> {
    if (this.#loaded === undefined) {
      const bans = new Map<string, StoredBan>();
      // After a rollback, two rows can have the same network.
      for (const ban of this.#rows.readBans())
        if (compareChanges(ban, bans.get(getName(ban))) > 0) bans.set(getName(ban), ban);
      this.#loaded = bans;
    }
    return this.#loaded;
  }

  #listActive(now: EpochMs): StoredBan[] {
    return [...this.#bans.values()].filter(({ until }) => until > now);
  }

  listUnsent(): readonly StoredBan[] {
    return [...this.#bans.values()].filter(({ isUnsent }) => isUnsent);
  }

  countFree(now: EpochMs): number {
    return Math.max(0, NETWORK_BANS_MAX - this.#listActive(now).length);
  }

  find(selector: NetworkSelector): StoredBan | undefined {
    return selector.network
      ? this.#bans.get(getName(selector))
      : [...this.#bans.values()].find(
          ({ key, ruleVersion }) => key === selector.key && ruleVersion === selector.ruleVersion,
        );
  }

  #set(ban: StoredBan): StoredBan {
    this.#isListOutdated ||= ban.until !== (this.find(ban)?.until ?? 0);
    this.#bans.set(getName(ban), ban);
    return ban;
  }

  /** Executes all commands, or none if their new bans do not fit. Call `save` afterwards. */
  execute(commands: readonly NetworkCommand[], callId: string, now: EpochMs): readonly NetworkResult[] {
    const isBanned = (selector: NetworkSelector): boolean => (this.find(selector)?.until ?? 0) > now;
    const added = commands.filter((command) => command.kind === "ban" && !isBanned(command));
    const fits = new Set(added.map(getName)).size <= this.countFree(now);
    return commands.map((command, index) => {
      const known = this.find(command);
      const found = isBanned(command);
      const { ruleVersion, rule, key, network = known?.network } = command;
      if (!fits || network === undefined) return { found };
      if (command.kind === "read") return { found, ...(known && { ban: known }) };
      const id = `${callId}.${index}`;
      if (known?.command?.[0] === id) return { found: known.command[1], ban: known };
      const { until = 0, keepsLonger, stamp } = command.kind === "ban" ? command : {};
      const revision = Math.max(now, (known?.revision ?? 0) + 1);
      // A ban that stays is sent again too, so that repeating a command repairs the other hubs' lists.
      const ban: StoredBan =
        known && keepsLonger && until <= known.until
          ? known
          : { ruleVersion, rule, key, network, until, stamp, revision, command: [id, found] };
      return { found, ban: this.#set({ ...ban, isUnsent: true }) };
    });
  }

  /** A copy is never refused. Otherwise simultaneous bans in two regions could leave the hubs with different lists. */
  addCopy(ban: NetworkBan, now: EpochMs): void {
    const known = this.find(ban);
    const order = compareChanges(ban, known);
    if (order > 0) this.#set({ ...ban, isUnsent: false, receivedAt: now });
    else if (known && !known.isUnsent && known.until <= now) this.#set({ ...known, receivedAt: now });
  }

  /** A ban that has changed since it was sent stays unsent. */
  markSent(bans: readonly StoredBan[]): void {
    for (const ban of bans) if (this.find(ban) === ban) this.#set({ ...ban, isUnsent: false });
  }

  /** Stores the changes, and deletes the bans that have ended. Returns true if any bans remain. */
  save(now: EpochMs): boolean {
    const ended: StoredBan[] = [];
    for (const [name, ban] of [...this.#bans].reverse()) {
      if (ban.until > now) continue;
      const isRecent = (ban.receivedAt ?? ban.revision) + ENDED_KEPT_MS > now;
      if (ban.isUnsent || (isRecent && ended.length < NETWORK_BANS_MAX)) ended.push(ban);
      else {
        this.#bans.delete(name);
        this.#isListOutdated ||= ban.until > 0;
      }
    }
    const active = this.#listActive(now);
    this.#list ??= this.#rows.readList();
    if (this.#list === undefined || this.#isListOutdated) {
      const tables = buildTables(active.map((ban) => this.#toEntry(ban)));
      this.#list = { id: active.length > 0 ? crypto.randomUUID() : "", bans: [], tables };
    }
    this.#isListOutdated = false;
    this.#rows.write([...active, ...ended.reverse()], this.#list);
    return this.#bans.size > 0;
  }

  #toEntry(ban: StoredBan): TableEntry {
    const entry = this.#entries.get(ban) ?? [ban.ruleVersion, parseNetwork(ban.network) as Prefix, ban.until];
    this.#entries.set(ban, entry);
    return entry;
  }

  /** Returns the list for isolates, as of the last `save`. */
  getList(now: EpochMs): NetworkList {
    this.#list ??= this.#rows.readList();
    if (this.#list === undefined) this.save(now);
    return this.#list as NetworkList;
  }

  /** Returns the same list for isolates of version 0.4.0. */
  getTextList(now: EpochMs): NetworkList {
    const { id } = this.getList(now);
    return { id, bans: this.#listActive(now).map((ban) => [ban.ruleVersion, ban.network, ban.until]) };
  }

  /** Merges the networks into a page of banned clients. Only a hashed address depends on KEY_SECRET. */
  addToPage(
    page: readonly StoredEntry[],
    { hashIds, inactive, rule, cursor, limit }: ListQuery,
    now: EpochMs,
  ): readonly StoredEntry[] {
    const isInactive = ({ ruleVersion, stamp }: StoredBan): boolean =>
      isHashedSiteVersion(ruleVersion)
        ? stamp?.hashId !== hashIds[SITE_VERSION]
        : hashIds[ruleVersion] === undefined;
    const selected = this.#listActive(now).filter(
      (ban) => getCursor(ban) > cursor && isInactive(ban) === inactive && (rule ?? ban.rule) === ban.rule,
    );
    return [...page, ...selected].sort((a, b) => (getCursor(a) < getCursor(b) ? -1 : 1)).slice(0, limit);
  }
}
