/**
 * Finds out from the hubs' messages when a client's state may have changed, so that it is read only then. The stream uses
 * this for the selected client, and the dashboard for the others. Pure.
 */

import type { ManualChangeView } from "../../../shared/protocol/manual-change.ts";
import { isNetworkHash } from "../../../shared/protocol/network-bans.ts";
import { parseNetwork } from "../../../shared/rules/lists/network.ts";
import { DENIAL_PERIOD_GAP } from "../../metrics/logic/denials.ts";
import type { DenialPeriodView } from "../../metrics/logic/messages.ts";
import { listSiteKeys } from "../../metrics/logic/period-bans.ts";
import type { AnnouncementBatch, LimitedClients, LiveAnnouncement, LiveMessage } from "./dashboard-stream.ts";
import { BAN_HINTS_MAX, type BanHints } from "./status-query.ts";

/** Searching a network for a hash takes CPU time. After this time, its clients have been rejected or have left. */
const RECENT_BAN_MS = 86_400_000;

/** The maximum number of clients with a known change. The oldest are dropped first. */
const CLIENTS_MAX = 5_000;

/** The times of the latest changes, on the caller's clock. They are 0 if there was none. */
export interface ChangeTimes {
  /** A change by an operator. */
  readonly manualAt: number;
  /** Any change, such as a command from code or a new block. */
  readonly anyAt: number;
}

const UNCHANGED: ChangeTimes = { manualAt: 0, anyAt: 0 };

const getChangeId = ({ at, what, hash }: ManualChangeView): string => `${at} ${what} ${hash}`;

const describeTerms = ({ limit, blockedUntil, bannedUntil }: LiveAnnouncement): string =>
  `${limit} ${blockedUntil !== null} ${bannedUntil !== undefined}`;

type BanHint = NonNullable<BanHints["bans"]>[number];

/** Returns the bans that a client's last rejection points to. */
export function listRejectionHints(
  {
    networkBan,
    isAddress,
    last,
    siteKeys = [],
  }: Pick<DenialPeriodView, "networkBan" | "isAddress" | "last"> & {
    readonly siteKeys?: readonly string[] | undefined;
  },
  now: number,
): readonly BanHint[] {
  const hints = siteKeys.map((network): BanHint => ({ network, isSiteWide: true }));
  // A client with another kind of key may have moved to another network.
  if (networkBan && (isAddress || last + DENIAL_PERIOD_GAP > now)) {
    hints.unshift({ network: networkBan.network, ...(networkBan.isSiteWide && { isSiteWide: true }) });
  }
  return hints;
}

export const mergeHints = (hints: readonly BanHint[]): readonly BanHint[] =>
  [...new Map(hints.map((hint) => [JSON.stringify(hint), hint])).values()].slice(0, BAN_HINTS_MAX);

/** Returns the site-wide bans that operators have set for a client's IP address. */
export const listAddressHints = (changes: readonly ManualChangeView[], hash: string): readonly BanHint[] =>
  changes
    .filter(({ what, others }) => what === "block" && others?.some(([, other]) => other === hash))
    .map(({ key }) => ({ network: key, isSiteWide: true }));

/** Returns the networks that operators have recently banned, newest first. */
export function listRecentNetworks(changes: readonly ManualChangeView[], now: number): readonly string[] {
  const bans = changes
    .filter(
      ({ what, hash, isOver, at }) =>
        what === "block" && isNetworkHash(hash) && !isOver && at > now - RECENT_BAN_MS,
    )
    .sort((a, b) => b.at - a.at);
  return [...new Set(bans.flatMap(({ key }) => parseNetwork(key)?.text ?? []))].slice(0, BAN_HINTS_MAX);
}

export class ClientChanges {
  /** The changes that may concern any client. */
  #general = UNCHANGED;
  readonly #byHash = new Map<string, ChangeTimes & { readonly terms?: string }>();
  readonly #byRegion = new Map<string, LimitedClients>();

  onMessage(message: LiveMessage, now: number): void {
    if (message.kind === "news") {
      this.#addAnnouncements(message, now);
    } else if (message.kind === "limited") {
      this.#compareRegion(message, now);
    }
  }

  get(hash: string): ChangeTimes {
    const own = this.#byHash.get(hash) ?? UNCHANGED;
    return {
      manualAt: Math.max(own.manualAt, this.#general.manualAt),
      anyAt: Math.max(own.anyAt, this.#general.anyAt),
    };
  }

  /** Returns the keys of the bans that would apply to a client, as far as its rejections and the operators' changes show. */
  listBanHints(hash: string, now: number): readonly BanHint[] {
    const regions = [...this.#byRegion.values()];
    const periods = regions.flatMap(({ clients }) => clients.filter((client) => client.hash === hash));

    return mergeHints([
      ...periods.flatMap((period) => listRejectionHints({ ...period, siteKeys: listSiteKeys(period) }, now)),
      ...listAddressHints(this.#listManualChanges(), hash),
    ]);
  }

  listBannedNetworks(now: number): readonly string[] {
    return listRecentNetworks(this.#listManualChanges(), now);
  }

  #listManualChanges(): readonly ManualChangeView[] {
    return [...this.#byRegion.values()].flatMap(({ changes }) => changes);
  }

  /** Records an operator's change of one client, or without a hash of any client. */
  addManualChange(hash: string | undefined, now: number): void {
    const times = { manualAt: now, anyAt: now };
    if (hash === undefined) {
      this.#general = times;
    } else {
      this.#update(hash, times);
    }
  }

  #addAnnouncements({ news, standing }: AnnouncementBatch, now: number): void {
    for (const announcement of news) {
      const { hash, isSurvey } = announcement;
      const terms = describeTerms(announcement);
      const known = this.#byHash.get(hash)?.terms;

      // Reading a client causes a survey. If that counted as a change, each read would cause the next one.
      // But a survey can overtake the announcement of a change.
      const hasNewTerms = known !== undefined && known !== terms;
      const isChange = hasNewTerms || (!standing && !isSurvey);
      this.#update(hash, { terms, ...(isChange && { anyAt: now }) });
    }
  }

  #compareRegion(message: LimitedClients, now: number): void {
    const previous = this.#byRegion.get(message.region);
    this.#byRegion.set(message.region, message);
    if (previous === undefined) {
      return;
    }

    if (message.networksId !== previous.networksId) {
      this.#general = { ...this.#general, anyAt: now };
    }
    const ruleChanges = new Set(previous.ruleChanges.map(({ id }) => id));
    if (message.ruleChanges.some(({ id }) => !ruleChanges.has(id))) {
      this.addManualChange(undefined, now);
    }

    const known = new Set(previous.changes.map(getChangeId));
    for (const { hash, clients } of message.changes.filter((change) => !known.has(getChangeId(change)))) {
      const isForOneClient = clients === undefined && !isNetworkHash(hash);
      this.addManualChange(isForOneClient ? hash : undefined, now);
    }
  }

  #update(hash: string, fields: Partial<ChangeTimes> & { readonly terms?: string }): void {
    const known = this.#byHash.get(hash) ?? UNCHANGED;
    this.#byHash.delete(hash);
    this.#byHash.set(hash, { ...known, ...fields });

    for (const oldest of this.#byHash.keys()) {
      if (this.#byHash.size <= CLIENTS_MAX) {
        break;
      }
      this.#byHash.delete(oldest);
    }
  }
}
