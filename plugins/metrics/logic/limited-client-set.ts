/**
 * The set of clients that are limited now. Each client counts once, however many isolates reject it.
 * Isolates, hubs and the dashboard each have a set, which merges the deltas that it receives and passes
 * changes on.
 *
 *    isolate ──delta──▶ hub ──delta──▶ dashboard ──▶ totals
 *
 * Up to LIMITED_SET_MAX clients are listed completely. Beyond that, only ids divisible by 2 stay, then by 4,
 * and so on, and each remaining client represents 2, 4, … clients. All sets keep the same ids, so no client
 * is counted twice (Wegman's adaptive sampling, Flajolet 1990).
 */
import { parseTag } from "../../../shared/keys/key.ts";
import type { KeyHash } from "../../../shared/protocol/policy.ts";
import {
  after,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  epochMs,
  later,
  NEVER,
} from "../../../shared/time.ts";
import type { LimitedSetDelta } from "./messages.ts";

/** The largest number of limited clients that is counted exactly, over all rules. */
export const LIMITED_SET_MAX = 4_096;

/** A rejected client counts as limited for at least this long, because its next request may be in flight. */
export const LIMITED_FOR: DurationMs = durationMs(60_000);

/**
 * An entry that is not updated is deleted after this time, even if the client is banned for longer, because
 * its path and user agent may be personal data.
 */
const ENTRY_RETENTION: DurationMs = durationMs(7 * 86_400_000);

/**
 * An entry that has ended early stays this long, so that an isolate's late report cannot list the client again. Only the
 * latest ones stay.
 */
const ENDED_RETENTION: DurationMs = durationMs(86_400_000);
export const ENDED_MAX = 256;

/** An entry is sent again if it is this old or its end has moved by this much, and at its 2nd, 4th, 8th … denial. */
const RENEW_MS = 20_000;

/** The maximum number of distinct strings in one delta. Additional strings are sent as empty. */
const TEXTS_MAX = 256;

/** A limited client. */
export interface LimitedClientInfo {
  readonly hash: KeyHash;
  /** The same number under all rules that count by the same key. */
  readonly id: number;
  /**
   * The rule's version, followed by the `GROUP_ATTRIBUTES`. An attribute that must not be displayed is empty.
   */
  readonly texts: readonly string[];
  /** 1 if the client was allowed for a long time before its first denial, otherwise 0. */
  regular: number;
}

/** The order of the attributes in `LimitedClientInfo.texts`. */
export const GROUP_ATTRIBUTES = ["path", "agent", "network", "country"] as const;

/** The limit of a rule or of one of its plans, at the time of a rejection. */
export interface RuleLimit {
  readonly variantId: string;
  readonly limit: number;
}

export interface LimitedSetEntry extends LimitedClientInfo {
  /** The entry represents 2 ** level clients. */
  level: number;
  /** When this state was observed. Between two states of a client, the later one wins. */
  at: EpochMs;
  /** Equal to `at` if the entry has ended early. */
  until: EpochMs;
  /** Missing if the client has its own limit or a manual ban. */
  ruleLimit?: RuleLimit | undefined;
  since: EpochMs;
  denied: number;
  /** When this set received the state. */
  newAt: EpochMs;
}

/** How many numbers a delta has per client. The last of them are indexes into `texts`. */
const NUMBERS_PER_ENTRY = 12;

export interface Tag {
  readonly hi: number;
  readonly lo: number;
}

/** Returns the first 53 bits of a tag. */
export const tagToId = ({ hi, lo }: Tag): number => (hi >>> 0) * 2 ** 21 + (lo >>> 11);
export const hashToId = (hash: KeyHash): number => tagToId(parseTag(hash));

/** True if the client got quota before its retry time. */
export const hasEndedEarly = ({ at, until }: LimitedSetEntry): boolean => until <= at;

export class LimitedClientSet {
  readonly #entries = new Map<number, LimitedSetEntry>();
  #level = 0;
  /**
   * When the last delta was built. Each request has its own clock, which lags on a busy machine. An update that was dated
   * before this time would be in no delta.
   */
  #deltaAt: EpochMs = NEVER;

  /**
   * Records a denial.
   * @param tag identifies the client under the rule
   * @param retryAt when the client may retry
   * @param getInfo called only for a new entry
   */
  recordDenial(
    tag: Tag,
    retryAt: EpochMs,
    now: EpochMs,
    getInfo: () => LimitedClientInfo,
    ruleLimit?: RuleLimit,
  ): void {
    const entryId = tagToId(tag);
    const until = later(retryAt, after(now, LIMITED_FOR));
    const known = this.#entries.get(entryId);
    const update = { level: this.#level, at: now, until, ruleLimit, newAt: later(now, this.#deltaAt) };
    if (known === undefined || known.until <= now) {
      this.#put(entryId, { ...getInfo(), ...update, since: now, denied: 1 }, now);
      return;
    }
    known.denied += 1;
    const hasChanged =
      Math.abs(until - known.until) >= RENEW_MS || ruleLimit?.limit !== known.ruleLimit?.limit;
    const isDue = now - known.at >= RENEW_MS || (known.denied & (known.denied - 1)) === 0;
    if (hasChanged || isDue) {
      Object.assign(known, update);
    }
  }

  get(hash: KeyHash): Readonly<LimitedSetEntry> | undefined {
    return this.#entries.get(hashToId(hash));
  }

  /**
   * Moves the end of a client's entry, if it has one.
   * @param isManualBan true if a higher limit would not let the client in
   */
  setLimitedUntil(hash: KeyHash, until: EpochMs, now: EpochMs, isManualBan = false): void {
    const known = this.#entries.get(hashToId(hash));
    if (known === undefined) {
      return;
    }

    Object.assign(known, { at: now, until, newAt: later(now, this.#deltaAt) });
    if (isManualBan) {
      known.ruleLimit = undefined;
    }
  }

  /** Records that a client has quota again, although no isolate has reported its rejection yet. */
  addEnded(ruleVersion: string, hash: KeyHash, now: EpochMs): void {
    const id = hashToId(hash);
    const info = { hash, id, texts: [ruleVersion, ...GROUP_ATTRIBUTES.map(() => "")], regular: 0, denied: 0 };
    const times = { at: now, until: now, since: now, newAt: later(now, this.#deltaAt) };
    this.#put(id, { ...info, ...times, level: this.#level }, now);
  }

  delete(hash: KeyHash): void {
    this.#entries.delete(hashToId(hash));
  }

  /**
   * Merges a delta from another set. A duplicate delta changes nothing.
   * @param shouldKeep returns false for clients whose data must be erased
   */
  merge(
    { at, texts, hashes, numbers, limits = [], ended }: LimitedSetDelta,
    now: EpochMs,
    shouldKeep: (hash: KeyHash, since: EpochMs) => boolean = () => true,
  ): void {
    const endedIndexes = new Set(ended);
    for (const [index, hash] of hashes.entries()) {
      const variantId = texts[limits[2 * index] ?? 0];
      const fields = numbers.slice(index * NUMBERS_PER_ENTRY, (index + 1) * NUMBERS_PER_ENTRY);
      const [
        id = 0,
        level = 0,
        ageMs = 0,
        remainingMs = 0,
        limitedMs = 0,
        denied = 0,
        regular = 0,
        ...textIndexes
      ] = fields;
      const incoming: LimitedSetEntry = {
        hash,
        id,
        denied,
        regular,
        newAt: now,
        texts: textIndexes.map((textIndex) => texts[textIndex] ?? ""),
        at: epochMs(at - ageMs),
        until: epochMs(endedIndexes.has(index) ? at - ageMs : at + remainingMs),
        ruleLimit: variantId ? { variantId, limit: limits[2 * index + 1] ?? 0 } : undefined,
        since: epochMs(at - limitedMs),
        level: Math.max(level, this.#level),
      };
      const entryId = hashToId(hash);
      const known = this.#entries.get(entryId);
      const isStale = known !== undefined && known.at >= incoming.at && known.level <= incoming.level;
      if (isStale || !shouldKeep(hash, incoming.since)) {
        continue;
      }
      // An entry that ended before this one began belongs to another denial period.
      if (known !== undefined && known.until > incoming.since) {
        const { at: knownAt, until, ruleLimit } = known;
        if (knownAt > incoming.at) {
          Object.assign(incoming, { at: knownAt, until, ruleLimit });
        }
        incoming.since = earlier(known.since, incoming.since);
        incoming.denied = Math.max(known.denied, denied);
        incoming.regular = Math.max(known.regular, regular);
        incoming.level = Math.min(known.level, incoming.level);
      }
      this.#put(entryId, incoming, now);
    }
  }

  /** Returns all entries that were added or updated at or after `since`. */
  getDelta(since: EpochMs, now: EpochMs): LimitedSetDelta {
    this.#deltaAt = now;
    this.#sweep(now);
    const texts = new Map([["", 0]]);
    const hashes: string[] = [];
    const numbers: number[] = [];
    const limits: number[] = [];
    const ended: number[] = [];
    for (const entry of this.#entries.values()) {
      if (entry.newAt < since) {
        continue;
      }
      if (hasEndedEarly(entry)) {
        ended.push(hashes.length);
      }
      hashes.push(entry.hash);
      // Times are sent as differences, because clocks differ.
      const times = [now - entry.at, entry.until - now, now - entry.since].map((ms) => Math.max(0, ms));
      numbers.push(entry.id, entry.level, ...times, entry.denied, entry.regular);
      for (const [index, text] of entry.texts.entries()) {
        // The rule comes first, and is sent even beyond the limit.
        if (!texts.has(text) && (index === 0 || texts.size < TEXTS_MAX)) {
          texts.set(text, texts.size);
        }
        numbers.push(texts.get(text) ?? 0);
      }
      const { variantId = "", limit = 0 } = entry.ruleLimit ?? {};
      if (!texts.has(variantId)) {
        texts.set(variantId, texts.size);
      }
      limits.push(texts.get(variantId) ?? 0, limit);
    }
    return {
      at: now,
      texts: [...texts.keys()],
      hashes,
      numbers,
      ...(limits.some(Boolean) && { limits }),
      ...(ended.length > 0 && { ended }),
    };
  }

  /** The clients that are limited now. */
  listLimited(now: EpochMs): readonly LimitedSetEntry[] {
    return [...this.#entries.values()].filter(({ until }) => until > now);
  }

  #isSampled(id: number): boolean {
    return id % 2 ** this.#level === 0;
  }

  #put(entryId: number, entry: LimitedSetEntry, now: EpochMs): void {
    if (!this.#isSampled(entry.id)) {
      return;
    }
    this.#entries.set(entryId, entry);
    // Sweeping only at twice the maximum size keeps a full set from being scanned for every new client.
    if (this.#entries.size <= 2 * LIMITED_SET_MAX) {
      return;
    }
    this.#sweep(now);
    while (this.#entries.size > LIMITED_SET_MAX) {
      this.#level += 1;
      for (const [otherId, entry] of this.#entries) {
        if (this.#isSampled(entry.id)) {
          entry.level = Math.max(entry.level, this.#level);
        } else {
          this.#entries.delete(otherId);
        }
      }
    }
  }

  #sweep(now: EpochMs): void {
    const ended = [...this.#entries.values()].filter(
      (entry) => hasEndedEarly(entry) && after(entry.at, ENDED_RETENTION) > now,
    );
    const retained = new Set(ended.sort((a, b) => b.at - a.at).slice(0, ENDED_MAX));

    // Any other unblocked client stays until the other sets have received the update.
    for (const [entryId, entry] of this.#entries) {
      const expiresAt = earlier(
        later(entry.until, after(entry.newAt, LIMITED_FOR)),
        after(entry.at, ENTRY_RETENTION),
      );
      if (expiresAt <= now && !retained.has(entry)) {
        this.#entries.delete(entryId);
      }
    }

    // Clients that are denied again get the lower level. The others keep their weight.
    if (this.#entries.size < LIMITED_SET_MAX / 4 && this.#level > 0) {
      this.#level -= 1;
    }
  }
}
