/**
 * What the clients did that the answer names. Who they are is known only when everything was counted, so the log is gone through
 * once more; and for so few of them it is exact.
 */
import { isCounted } from "../../shared/rules/answers.ts";
import { compileMatcher } from "../../shared/rules/match.ts";
import { Counting, Requested } from "../../shared/rules/requested.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { DurationMs, EpochMs } from "../../shared/time.ts";
import { networkOf } from "../logs/address.ts";
import { askedFor, type LogEntry } from "../logs/entry.ts";
import { fileEnding } from "../logs/file-ending.ts";
import { Memo } from "../logs/memo.ts";
import type { Marks } from "./marks.ts";
import { Ranked } from "./ranked.ts";
import type { RuleTally } from "./tally.ts";
import { type Axis, Timeline } from "./timeline.ts";
import { answerOf, traitsOf } from "./traits.ts";
import type { Trial } from "./trials.ts";

/** Different paths, and agents, that are counted of one client. */
export const DIFFERENT_MAX = 2_000;
/** Characters of a path or an agent that are told apart. */
const CHARS_MAX = 200;

/** The latest requests of one client that are named as having used a limit up. */
const CHARGED_MAX = 5_000;

/** How a request is named among all that a client asked for, and among what was denied or used a limit up. */
const names = new Memo((text) => {
  const asked = (text.startsWith("/") ? `GET ${text}` : text).slice(0, CHARS_MAX);
  // A page's 190 files would be 190 lines with one request each.
  const ending = fileEnding(text);
  return { asked, deed: ending === undefined ? asked : `${asked.split(" ", 1)[0]} files *.${ending}` };
});

export class Story {
  requests = 0;
  denied = 0;
  first = 0 as EpochMs;
  last = 0 as EpochMs;
  readonly paths = new Ranked(DIFFERENT_MAX);
  readonly agents = new Ranked(DIFFERENT_MAX);
  readonly timeline: Timeline;
  firstDenied = 0 as EpochMs;
  lastDenied = 0 as EpochMs;
  readonly deniedPaths = new Ranked(DIFFERENT_MAX);
  /** Requests that were charged within a window before a denial. */
  readonly usedBy = new Ranked(DIFFERENT_MAX);
  /** Charged requests since the last denial, the oldest first. */
  #charged: { readonly at: EpochMs; readonly deed: string }[] = [];

  constructor(axis: Axis) {
    this.timeline = new Timeline(axis);
  }

  add(entry: LogEntry, fate: Fate, window: DurationMs): void {
    const { at, userAgent } = entry;
    const isDenied = fate === "denied";
    if (this.requests === 0) this.first = at;
    this.requests += 1;
    this.last = at;
    if (isDenied) this.denied += 1;
    this.timeline.add(at, isDenied);
    const { asked, deed } = names.get(askedFor(entry));
    this.paths.add(asked);
    if (userAgent !== undefined) this.agents.add(userAgent.slice(0, CHARS_MAX));
    if (fate === "charged") this.#charge(at, deed);
    else if (isDenied) this.#deny(at, deed, window);
  }

  #charge(at: EpochMs, deed: string): void {
    this.#charged.push({ at, deed });
    if (this.#charged.length > 2 * CHARGED_MAX) this.#charged.splice(0, CHARGED_MAX);
  }

  #deny(at: EpochMs, deed: string, window: DurationMs): void {
    if (this.denied === 1) this.firstDenied = at;
    this.lastDenied = at;
    this.deniedPaths.add(deed);
    for (const one of this.#charged) if (at - one.at <= window) this.usedBy.add(one.deed);
    this.#charged = [];
  }
}

/** What a rule made of a request. It is free if another rule denied it, or if the rule does not count its answer. */
type Fate = "denied" | "charged" | "free";

/** A rule whose clients are wanted. */
export interface Wanted {
  readonly tally: RuleTally;
  /** Requests that any rule of its trial denied. */
  readonly denied: Marks;
  /** By the client's key. */
  readonly stories: ReadonlyMap<string, Story>;
}

export class StoryTeller {
  readonly #trials: readonly ((entry: LogEntry, number: number) => void)[];
  /** Wanted addresses and /64 networks, if clients are told apart by nothing else. */
  readonly #addresses: ReadonlySet<string> | undefined;

  /** @param wanted by the rule's name, for each trial */
  constructor(trials: readonly Trial[], wanted: readonly ReadonlyMap<string, Wanted>[]) {
    this.#trials = trials.map((trial, at) => tellerOf(trial, wanted[at] ?? new Map()));
    const keys = wanted.flatMap((rules) => [...rules.values()].flatMap(({ stories }) => [...stories.keys()]));
    const isPlain = keys.every((key) => /^ip=(?:[\d.]+|[\da-f:]+\/64)$/.test(key));
    this.#addresses = isPlain ? new Set(keys.map((key) => key.slice("ip=".length))) : undefined;
  }

  add(entry: LogEntry, number: number): void {
    // Nearly all requests are of others.
    if (this.#addresses?.has(networkOf(entry.client)) === false) return;
    for (const tell of this.#trials) tell(entry, number);
  }
}

function tellerOf(
  { rules }: Trial,
  wanted: ReadonlyMap<string, Wanted>,
): (entry: LogEntry, number: number) => void {
  const match = compileMatcher(rules);
  const requested = new Requested(rules.map((rule) => new Counting(rule)));
  const wantedOf = rules.map(({ name }) => wanted.get(name));
  return (entry, number) => {
    const traits = traitsOf(entry);
    const keys = requested.read(traits, 1);
    const { indexes, refusedBy } = match(traits, keys.client);
    const refusing = refusedBy === undefined ? -1 : rules.indexOf(refusedBy);
    const all = refusing < 0 || indexes.includes(refusing) ? indexes : [...indexes, refusing];
    for (const index of all) {
      const one = wantedOf[index];
      const story = one?.stories.get(keys.textOf(index));
      if (one === undefined || story === undefined) continue;
      const rule = rules[index] as Rule;
      const isFree =
        one.denied.has(number) || (rule.count !== undefined && !isCounted(rule.count, answerOf(entry)));
      story.add(entry, one.tally.marks.has(number) ? "denied" : isFree ? "free" : "charged", rule.window);
    }
  };
}
