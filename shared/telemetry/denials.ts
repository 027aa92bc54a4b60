/**
 * The clients that one isolate denies: since when, how often, and what they asked for. Counts only grow
 * during an episode, so the hub keeps the largest number it has heard.
 *
 *    admitted ──denied──▶ episode ──EPISODE_GAP without a denial──▶ over; the next denial begins another
 */
import type { KeyHash } from "../protocol/policy.ts";
import { after, type DurationMs, durationMs, type EpochMs } from "../time.ts";
import { nameIn, nameOf, type Tag } from "./roster.ts";

/** Longer than most retry times: a client that waits a minute and is denied again is in the same episode. */
export const EPISODE_GAP: DurationMs = durationMs(300_000);

/**
 * Clients tracked at once, about 400 bytes each. Beyond that, the one with the oldest denial is forgotten.
 */
export const DENIED_KEPT_MAX = 512;

/** Clients in one report, most denied first: about 150 bytes each. */
export const DENIED_REPORTED_MAX = 100;

/**
 * Other rules under which a client is also named, so that a person can block or admit it under all of them.
 */
export const OTHER_RULES_MAX = 16;

/** Longest path or user agent, in characters. */
export const ABOUT_MAX = 200;

/**
 * Details of one denied request. They are personal data, so they are kept only where DENIED_DETAILS allows
 * it.
 */
export interface About {
  readonly path: string;
  readonly country: string;
  readonly agent: string;
}

/** Identifies a denied client. */
export interface DeniedWho {
  /** The rule's version. */
  readonly rule: string;
  readonly hash: KeyHash;
  /** The readable key, only where KEY_DISPLAY allows it. */
  readonly label: string | null;
  /** The same client under other rules that count by the same key: rule version and key hash. */
  readonly others: [version: string, hash: KeyHash][];
}

export interface DeniedClient extends DeniedWho {
  readonly since: EpochMs;
  readonly last: EpochMs;
  readonly denied: number;
  /** The limit of the latest rejected request, if that was not the rule's own. */
  readonly limit?: number | undefined;
  readonly about?: About;
}

interface OpenEpisode extends DeniedWho {
  readonly since: EpochMs;
  last: EpochMs;
  denied: number;
  limit?: number | undefined;
  about?: About;
}

export class Denials {
  /** By 53 bits of the tag; the client with the oldest denial comes first. */
  readonly #episodes = new Map<number, OpenEpisode>();
  #newest: OpenEpisode | undefined;

  /**
   * Counts a denied request.
   * @param who called once per episode
   * @param about called for the 1st, 2nd, 4th, 8th … denial; returns `undefined` where details are not
   *   allowed
   * @param limit the request's limit, if it is not the rule's own
   */
  note(tag: Tag, now: EpochMs, who: () => DeniedWho, about: () => About | undefined, limit?: number): void {
    const name = nameOf(tag);
    const known = this.#episodes.get(name);
    const isOn = known !== undefined && after(known.last, EPISODE_GAP) > now;
    const episode = isOn ? known : { ...who(), since: now, last: now, denied: 0 };
    // A client that fires on stands at the end already.
    if (episode !== this.#newest) this.#putLast(name, episode);
    episode.last = now;
    episode.denied += 1;
    if (limit !== episode.limit) episode.limit = limit;
    // Scrapers change their path with each request. Reading the details at powers of two keeps them recent at
    // little cost.
    const shown = (episode.denied & (episode.denied - 1)) === 0 ? about() : undefined;
    if (shown !== undefined) episode.about = shown;
  }

  #putLast(name: number, episode: OpenEpisode): void {
    this.#newest = episode;
    this.#episodes.delete(name);
    this.#episodes.set(name, episode);
    for (const oldest of this.#episodes.keys()) {
      if (this.#episodes.size <= DENIED_KEPT_MAX) break;
      this.#episodes.delete(oldest);
    }
  }

  /** A person admitted the client: a later denial begins a new episode. */
  letIn(hash: KeyHash): void {
    this.#episodes.delete(nameIn(hash));
  }

  /** Current episodes, most denied first. */
  read(now: EpochMs): readonly DeniedClient[] {
    for (const [name, { last }] of this.#episodes)
      if (after(last, EPISODE_GAP) <= now) this.#episodes.delete(name);
    return [...this.#episodes.values()].sort((a, b) => b.denied - a.denied).slice(0, DENIED_REPORTED_MAX);
  }
}
