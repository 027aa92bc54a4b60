/**
 * Collects the activity of the clients that the report lists. Those clients are only known after all requests
 * are decided, so this is a second pass over the log. There are few of them, so their figures are exact.
 */

import { isCounted } from "../../../shared/rules/costs/response-cost.ts";
import { ParsedRequest } from "../../../shared/rules/keys/parsed-request.ts";
import { KeyExtractor } from "../../../shared/rules/keys/request-key.ts";
import { compileMatcher } from "../../../shared/rules/matching/match.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { DurationMs, EpochMs } from "../../../shared/time.ts";
import { getAssetExtension } from "../logs/asset-extension.ts";
import { getEndpointKey, type LogEntry } from "../logs/entry.ts";
import { toClientKey } from "../logs/fields/address.ts";
import { Memo } from "../logs/memo.ts";
import { toRequestAttributes, toResponseAttributes } from "./attributes.ts";
import type { SparseBitSet } from "./collections/bit-set.ts";
import { TopCounter } from "./collections/top-counter.ts";
import { type TimeAxis, Timeline } from "./report/timeline.ts";
import type { Trial } from "./simulation/trials.ts";
import type { RuleTally } from "./tally.ts";

/** The maximum number of distinct paths, and of user agents, that are counted per client. */
export const DISTINCT_PATHS_MAX = 2_000;
/** Paths and user agents are truncated to this many characters. */
const CHARS_MAX = 200;

/** How many of a client's latest charged requests are retained to show what used up its quota. */
const CHARGED_MAX = 5_000;

/**
 * The labels of a request. `asked` is used in the list of all of a client's requests. `deed` is used in the
 * lists of rejected requests and of those that used up the quota.
 */
const requestLabels = new Memo((text) => {
  const label = (text.startsWith("/") ? `GET ${text}` : text).slice(0, CHARS_MAX);
  // Group static files by extension. Otherwise a page with 190 files would give 190 lines with one request
  // each.
  const ending = getAssetExtension(text);
  return { asked: label, deed: ending === undefined ? label : `${label.split(" ", 1)[0]} files *.${ending}` };
});

export class ClientHistory {
  requests = 0;
  denied = 0;
  first = 0 as EpochMs;
  last = 0 as EpochMs;
  readonly paths = new TopCounter(DISTINCT_PATHS_MAX);
  readonly agents = new TopCounter(DISTINCT_PATHS_MAX);
  readonly timeline: Timeline;
  firstDenied = 0 as EpochMs;
  lastDenied = 0 as EpochMs;
  readonly deniedPaths = new TopCounter(DISTINCT_PATHS_MAX);
  /** The requests that were charged within one window before a rejection. */
  readonly usedBy = new TopCounter(DISTINCT_PATHS_MAX);
  /** The charged requests since the last rejection, oldest first. */
  #charged: { readonly at: EpochMs; readonly deed: string }[] = [];

  constructor(axis: TimeAxis) {
    this.timeline = new Timeline(axis);
  }

  add(entry: LogEntry, result: RequestResult, window: DurationMs): void {
    const { at, userAgent } = entry;
    const isDenied = result === "denied";
    if (this.requests === 0) {
      this.first = at;
    }
    this.requests += 1;
    this.last = at;
    if (isDenied) {
      this.denied += 1;
    }
    this.timeline.add(at, isDenied);
    const { asked: label, deed: groupLabel } = requestLabels.get(getEndpointKey(entry));
    this.paths.add(label);
    if (userAgent !== undefined) {
      this.agents.add(userAgent.slice(0, CHARS_MAX));
    }
    if (result === "charged") {
      this.#charge(at, groupLabel);
    } else if (isDenied) {
      this.#deny(at, groupLabel, window);
    }
  }

  #charge(at: EpochMs, groupLabel: string): void {
    this.#charged.push({ at, deed: groupLabel });
    if (this.#charged.length > 2 * CHARGED_MAX) {
      this.#charged.splice(0, CHARGED_MAX);
    }
  }

  #deny(at: EpochMs, groupLabel: string, window: DurationMs): void {
    if (this.denied === 1) {
      this.firstDenied = at;
    }
    this.lastDenied = at;
    this.deniedPaths.add(groupLabel);
    for (const charged of this.#charged) {
      if (at - charged.at <= window) {
        this.usedBy.add(charged.deed);
      }
    }
    this.#charged = [];
  }
}

/**
 * How a rule treated a request. It is `free` if another rule rejected it, or if the rule does not count its
 * response.
 */
type RequestResult = "denied" | "charged" | "free";

/** A rule, with the clients that the report lists for it. */
export interface TrackedRule {
  readonly tally: RuleTally;
  /** The requests that any rule of its trial rejected. */
  readonly denied: SparseBitSet;
  /** The activity of each listed client, by key. */
  readonly stories: ReadonlyMap<string, ClientHistory>;
}

export class HistoryCollector {
  readonly #collectors: readonly ((entry: LogEntry, number: number) => void)[];
  /**
   * The IP addresses and /64 networks of the listed clients. Only set if all their keys are plain IP
   * addresses.
   */
  readonly #addresses: ReadonlySet<string> | undefined;

  /** @param trackedRules for each trial, the tracked rules by name */
  constructor(trials: readonly Trial[], trackedRules: readonly ReadonlyMap<string, TrackedRule>[]) {
    this.#collectors = trials.map((trial, index) => createCollector(trial, trackedRules[index] ?? new Map()));
    const keys = trackedRules.flatMap((rules) =>
      [...rules.values()].flatMap(({ stories }) => [...stories.keys()]),
    );
    const isPlain = keys.every((key) => /^ip=(?:[\d.]+|[\da-f:]+\/64)$/.test(key));
    this.#addresses = isPlain ? new Set(keys.map((key) => key.slice("ip=".length))) : undefined;
  }

  add(entry: LogEntry, number: number): void {
    // Fast path: nearly all requests come from other clients.
    if (this.#addresses?.has(toClientKey(entry.client)) === false) {
      return;
    }
    for (const collect of this.#collectors) {
      collect(entry, number);
    }
  }
}

function createCollector(
  { rules }: Trial,
  trackedRules: ReadonlyMap<string, TrackedRule>,
): (entry: LogEntry, number: number) => void {
  const match = compileMatcher(rules);
  const extractors = rules.map((rule) => new KeyExtractor(rule));
  const trackedByIndex = rules.map(({ name }) => trackedRules.get(name));
  return (entry, number) => {
    const attributes = toRequestAttributes(entry);
    const keys = new ParsedRequest(extractors, attributes);
    const { indexes, refusedBy } = match(attributes, keys.client);
    const denyListIndex = refusedBy === undefined ? -1 : rules.indexOf(refusedBy);
    const ruleIndexes =
      denyListIndex < 0 || indexes.includes(denyListIndex) ? indexes : [...indexes, denyListIndex];
    for (const index of ruleIndexes) {
      const tracked = trackedByIndex[index];
      const history = tracked?.stories.get(keys.getKeyText(index));
      if (tracked === undefined || history === undefined) {
        continue;
      }
      const rule = rules[index] as Rule;
      const isFree =
        tracked.denied.has(number) ||
        (rule.count !== undefined && !isCounted(rule.count, toResponseAttributes(entry)));
      history.add(
        entry,
        tracked.tally.marks.has(number) ? "denied" : isFree ? "free" : "charged",
        rule.window,
      );
    }
  };
}
