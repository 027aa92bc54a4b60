/**
 * Finds out from the hubs' messages when a client's state may have changed, so that it is read only then. The stream uses
 * this for the selected client, and the dashboard for the others. Pure.
 */
import type {
  AnnouncementBatch,
  LimitedClients,
  LiveAnnouncement,
  LiveMessage,
  ManualChangeView,
} from "../../../shared/protocol/dashboard-stream.ts";
import { isNetworkHash } from "../../../shared/protocol/network-bans.ts";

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
