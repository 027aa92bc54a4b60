/**
 * Tracks the clients that one isolate rejects: since when, how often, and what they requested. Counts only
 * grow during a denial period, so the hub keeps the largest count that it has received.
 *
 *    allowed ──rejected──▶ denial period ──DENIAL_PERIOD_GAP without a denial──▶ ended
 *    (the next denial begins a new period)
 */
import type { KeyHash } from "../../../shared/protocol/policy.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import { after, type DurationMs, durationMs, type EpochMs } from "../../../shared/time.ts";
import { hashToId, type Tag, tagToId } from "./limited-client-set.ts";

/**
 * The gap that ends a denial period. It is longer than most retry delays, so a client that waits a minute and
 * is rejected again stays in the same period.
 */
export const DENIAL_PERIOD_GAP: DurationMs = durationMs(300_000);

/**
 * The maximum number of tracked clients, about 400 bytes each. Above it, the least recently rejected client
 * is evicted.
 */
export const DENIED_TRACKED_MAX = 512;

/**
 * The maximum number of clients in one report, about 150 bytes each. The most rejected clients come first.
 */
export const DENIED_REPORTED_MAX = 100;

/**
 * The maximum number of other rules for which a client's key hash is also reported, so that an operator can
 * ban or unblock the client under all of them.
 */
export const OTHER_RULES_MAX = 16;

/** The maximum length of a path or user agent, in characters. */
export const DETAIL_LENGTH_MAX = 200;

/**
 * Details of one rejected request. They are personal data, so they are recorded only if DENIED_DETAILS allows
 * it.
 */
export interface DeniedRequestDetails {
  readonly path: string;
  readonly country: string;
  readonly agent: string;
}

/** Identifies a denied client. */
export interface DeniedIdentity {
  /** The rule's version. */
  readonly rule: string;
  readonly hash: KeyHash;
  /** The readable key, only where KEY_DISPLAY allows it. */
  readonly label: string | null;
  /** True if the hash is that of an IP address, which a site-wide ban can match. */
  readonly isAddress?: boolean | undefined;
  /** The key of a site-wide ban of the client's IP address, if the client is counted by that address. */
  readonly siteKey?: string | undefined;
  /** The same client under other rules that count by the same key: rule version and key hash. */
  readonly others: [version: string, hash: KeyHash][];
}

export interface DeniedClient extends DeniedIdentity {
  readonly since: EpochMs;
  readonly last: EpochMs;
  readonly denied: number;
  /** The limit of the latest rejected request, if that was not the rule's own. */
  readonly limit?: number | undefined;
  /** When the latest rejected request could be retried. */
  readonly retryAt?: number | undefined;
  /** Set if the latest request was rejected because its network is banned. */
  readonly networkBan?: FoundBan | undefined;
  readonly about?: DeniedRequestDetails;
}

interface OpenDenialPeriod extends DeniedIdentity {
  readonly since: EpochMs;
  last: EpochMs;
  denied: number;
  limit?: number | undefined;
  retryAt?: number | undefined;
  networkBan?: FoundBan | undefined;
  about?: DeniedRequestDetails;
}

export class DenialTracker {
  /** Keyed by 53 bits of the tag, least recently rejected first. */
  readonly #periods = new Map<number, OpenDenialPeriod>();
  #newest: OpenDenialPeriod | undefined;

  /**
   * Counts a rejected request.
   * @param getIdentity called once per denial period
   * @param getDetails called for the 1st, 2nd, 4th, 8th … denial; returns `undefined` if details are not
   *   allowed
   * @param limit the request's limit, if it is not the rule's own
   */
  record(
    tag: Tag,
    now: EpochMs,
    getIdentity: () => DeniedIdentity,
    getDetails: () => DeniedRequestDetails | undefined,
    limit?: number,
    networkBan?: FoundBan,
    retryAt?: EpochMs,
  ): void {
    const id = tagToId(tag);
    const known = this.#periods.get(id);
    const isOpen = known !== undefined && after(known.last, DENIAL_PERIOD_GAP) > now;
    const period = isOpen ? known : { ...getIdentity(), since: now, last: now, denied: 0 };
    // A client that is rejected repeatedly is already at the end of the map.
    if (period !== this.#newest) {
      this.#moveToEnd(id, period);
    }
    period.last = now;
    period.retryAt = retryAt;
    period.denied += 1;
    if (limit !== period.limit) {
      period.limit = limit;
    }
    if (networkBan !== period.networkBan) {
      period.networkBan = networkBan;
    }
    // Scrapers change their path with each request. Reading the details at powers of two keeps them recent at
    // little cost.
    const details = (period.denied & (period.denied - 1)) === 0 ? getDetails() : undefined;
    if (details !== undefined) {
      period.about = details;
    }
  }

  #moveToEnd(id: number, period: OpenDenialPeriod): void {
    this.#newest = period;
    this.#periods.delete(id);
    this.#periods.set(id, period);
    for (const oldest of this.#periods.keys()) {
      if (this.#periods.size <= DENIED_TRACKED_MAX) {
        break;
      }
      this.#periods.delete(oldest);
    }
  }

  /** Called when an operator unblocks the client. A later denial begins a new period. */
  endOnUnblock(hash: KeyHash): void {
    this.#periods.delete(hashToId(hash));
  }

  /** Returns the open denial periods, most denials first. */
  listOpen(now: EpochMs): readonly DeniedClient[] {
    for (const [id, { last }] of this.#periods) {
      if (after(last, DENIAL_PERIOD_GAP) <= now) {
        this.#periods.delete(id);
      }
    }
    return [...this.#periods.values()].sort((a, b) => b.denied - a.denied).slice(0, DENIED_REPORTED_MAX);
  }
}
