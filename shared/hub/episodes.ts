/**
 * The episodes in which a region denies clients: one for each client and rule, however many isolates see it.
 * Isolates report cumulative numbers, so an episode has a part for each isolate, and keeps the largest number
 * of each.
 */
import * as v from "valibot";
import { count, time } from "../protocol/fields.ts";
import { EPISODE_GAP } from "../telemetry/denials.ts";
import type { EpisodeTold } from "../telemetry/live.ts";
import { deniedSchema, type Report } from "../telemetry/report.ts";
import { after, between, type EpochMs, earlier, later, NEVER } from "../time.ts";

/** Open episodes of a hub, about 400 bytes each. Beyond that, the one with the fewest denials ends. */
export const EPISODES_OPEN_MAX = 256;

/**
 * Parts of all open episodes together, 50 bytes each: 32 per episode at full size. Denials of further
 * isolates are not counted.
 */
export const PARTS_MAX = 8_192;

/** The denial rate is averaged over this time. */
const PACE_MS = 5_000;

export const episodeSchema = v.object({
  ...deniedSchema.entries,
  /** Set if a person admitted the client, which ended the episode. */
  letInAt: v.exactOptional(time),
  /** Stored by name, because the rule's version may have changed when somebody reads this. */
  name: v.string(),
  /**
   * Isolate, data centre, first denial, last denial, number. An empty isolate stands for all finished parts
   * at that data centre.
   */
  parts: v.array(v.tuple([v.string(), v.string(), time, time, count])),
});
type StoredEpisode = v.InferOutput<typeof episodeSchema>;
export type Episode = Omit<StoredEpisode, "denied">;

/** The current denial rate. */
interface Pace {
  at: EpochMs;
  denied: number;
  perSecond: number;
}

const deniedIn = ({ parts }: Episode): number => parts.reduce((sum, [, , , , denied]) => sum + denied, 0);

export class Episodes {
  /** By rule version and hash; the episode without a report for longest comes first. */
  readonly #open = new Map<string, Episode>();
  readonly #paces = new Map<string, Pace>();
  /** When a person admitted clients. */
  readonly #letIn = new Map<string, EpochMs>();
  #ended: Episode[] = [];

  /** Restores the open episodes from storage. */
  restore(stored: readonly StoredEpisode[]): void {
    for (const episode of stored) this.#open.set(`${episode.rule}.${episode.hash}`, episode);
  }

  take({ source, pop, rules, denied = [] }: Report, now: EpochMs): void {
    this.#end(now);
    const isolate = source.slice(0, source.indexOf("."));
    for (const { denied: times, ...said } of denied) {
      const name = `${said.rule}.${said.hash}`;
      const letInAt = this.#letIn.get(name) ?? NEVER;
      // The denials were over before the report came, so they belong to no open episode.
      if (after(said.last, EPISODE_GAP) <= now || said.last <= letInAt) continue;
      // An isolate of an older release keeps counting the previous episode: leave out that time.
      const told = { ...said, since: later(said.since, letInAt) };
      const known = this.#open.get(name);
      const rule = rules.find(({ version }) => version === told.rule)?.name ?? told.rule;
      const episode: Episode = {
        ...{ ...known, ...told, name: rule, parts: known?.parts ?? [] },
        limit: told.limit,
        since: earlier(known?.since ?? told.since, told.since),
        last: later(known?.last ?? told.last, told.last),
      };
      const most = Math.floor(PARTS_MAX / Math.max(1, this.#open.size));
      note(episode.parts, [isolate, pop, told.since, told.last, times], most, now);
      this.#open.delete(name);
      this.#open.set(name, episode);
    }
    this.#end(now);
  }

  /** A person admitted the client. The episode ends, and a later denial begins another one. */
  letIn(rule: string, hash: string, now: EpochMs): void {
    const name = `${rule}.${hash}`;
    const episode = this.#open.get(name);
    if (episode === undefined) return;
    // Entries only need to outlast reports that are on their way.
    if (this.#letIn.size >= EPISODES_OPEN_MAX) this.#letIn.clear();
    this.#letIn.set(name, now);
    this.#endOne(name, { ...episode, letInAt: now });
  }

  #end(now: EpochMs): void {
    for (const [name, episode] of this.#open)
      if (after(episode.last, EPISODE_GAP) <= now) this.#endOne(name, episode);
    const surplus = this.#open.size - EPISODES_OPEN_MAX;
    if (surplus <= 0) return;
    // Ending those with the fewest denials keeps an attack visible among many clients that are denied once.
    const least = [...this.#open].sort(([, a], [, b]) => deniedIn(a) - deniedIn(b)).slice(0, surplus);
    for (const [name, episode] of least) this.#endOne(name, episode);
  }

  #endOne(name: string, episode: Episode): void {
    this.#open.delete(name);
    this.#paces.delete(name);
    const parts: Episode["parts"] = [];
    for (const part of episode.parts) addTo(parts, part);
    this.#ended.push({ ...episode, parts });
  }

  /** The open episodes, for storage. */
  open(): readonly StoredEpisode[] {
    return Array.from(this.#open.values(), stored);
  }

  /** Deletes episodes that are open or have just ended, and returns how many there were. */
  delete(isMeant: (client: Episode) => boolean): number {
    const found = [...this.#open].filter(([, episode]) => isMeant(episode));
    for (const [name] of found) {
      this.#open.delete(name);
      this.#paces.delete(name);
    }
    const kept = this.#ended.filter((episode) => !isMeant(episode));
    const deleted = found.length + this.#ended.length - kept.length;
    this.#ended = kept;
    return deleted;
  }

  /** The episodes that ended since the last call. */
  ended(now: EpochMs): readonly StoredEpisode[] {
    this.#end(now);
    return this.#ended.splice(0).map(stored);
  }

  /** The open episodes, highest rate first. */
  told(now: EpochMs): readonly EpisodeTold[] {
    this.#end(now);
    return Array.from(this.#open, ([name, episode]) => ({
      ...toldOf(episode),
      perSecond: this.#paceOf(name, episode, now),
    })).sort((a, b) => b.perSecond - a.perSecond || b.denied - a.denied);
  }

  #paceOf(name: string, episode: Episode, now: EpochMs): number {
    const denied = deniedIn(episode);
    const known = this.#paces.get(name);
    const pace = known ?? { at: episode.since, denied: 0, perSecond: 0 };
    const ms = between(pace.at, now);
    if (ms >= PACE_MS || known === undefined) {
      const perSecond = (1_000 * (denied - pace.denied)) / Math.max(ms, 1_000);
      this.#paces.set(name, { at: now, denied, perSecond });
      return perSecond;
    }
    return pace.perSecond;
  }
}

const stored = (episode: Episode): StoredEpisode => ({ ...episode, denied: Math.max(1, deniedIn(episode)) });

/** An episode for the live page. */
export const toldOf = (episode: Episode): EpisodeTold => {
  const { rule, name, hash, label, others, since, last, about = null, parts, letInAt, limit } = episode;
  const pops: Record<string, number> = {};
  for (const [, pop, , , denied] of parts) pops[pop] = (pops[pop] ?? 0) + denied;
  const who = { rule, name, hash, key: label ?? hash, others, ...(limit !== undefined && { limit }) };
  const told = { ...who, since, last, denied: deniedIn(episode), pops, about, perSecond: 0 };
  return letInAt === undefined ? told : { ...told, letInAt };
};

type EpisodePart = Episode["parts"][number];

function note(parts: EpisodePart[], told: EpisodePart, most: number, now: EpochMs): void {
  const [isolate, , since, , times] = told;
  const at = parts.findIndex(([known]) => known === isolate);
  const known = parts[at];
  if (known !== undefined) {
    // An older report arrived late.
    if (known[2] > since || (known[2] === since && known[4] >= times)) return;
    parts.splice(at, 1);
    // The isolate began a new count after a pause, while others went on denying: finish its previous part.
    if (known[2] < since) addTo(parts, known);
  }
  if (parts.length >= most) {
    // After such a pause the isolate would begin a new count, so its part is finished.
    const isOver = ([name, , , last]: EpisodePart): boolean => name !== "" && after(last, EPISODE_GAP) <= now;
    for (const over of parts.filter(isOver)) {
      parts.splice(parts.indexOf(over), 1);
      addTo(parts, over);
    }
    if (parts.length >= most) return;
  }
  parts.push(told);
}

/** Adds a part to the finished ones of its data centre. */
function addTo(parts: EpisodePart[], [, pop, since, last, denied]: EpisodePart): void {
  const known = parts.find(([isolate, where]) => isolate === "" && where === pop);
  if (known === undefined) parts.unshift(["", pop, since, last, denied]);
  else known[4] += denied;
}
