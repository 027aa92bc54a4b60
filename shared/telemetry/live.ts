/**
 * The messages of the live page's stream, as JSON. Times are ms since 1970. `rule` is a rule's version (16
 * hex digits), which refers to the rules in `hello`.
 *
 *    isolates ──reports──▶ RegionHub ──counts, keys, news──▶ the Worker ──one stream of these──▶ the page
 *                          KeyOwner ──────client──────────▶
 */

import type { Calendar } from "../calendar.ts";
import type { Region } from "../places/region.ts";
import type { RuleChange } from "../protocol/change.ts";
import type { CommandResult } from "../protocol/command-result.ts";
import type { DurationMs, EpochMs } from "../time.ts";
import { durationMs } from "../time.ts";

/** A hub tells its isolates that a live page is open for this long, and renews it at half time. */
export const WATCHED_FOR: DurationMs = durationMs(30_000);

/** The shortest time between two updates of a live page. News of claims and blocks is sent at once. */
export const LIVE_PAUSE: DurationMs = durationMs(1_000);

/**
 * Clients per call that changes several. Each client has an owner for each plan of its rule, and a request
 * may make at most 1,000 calls.
 */
export const TOGETHER_MAX = 50;

/** The settings of a rule that change its guarantee or who waits. Missing, 0 and `off` mean off. */
export interface Switches {
  /** With an automatic threshold: the share of the limit that may be admitted beyond it. */
  readonly excessMax?: number | undefined;
  readonly lease?: "auto" | number;
  readonly grace?: number;
  /** As written in the rule. A strict rule's threshold is 1, whatever this number is. */
  readonly strict?: number;
  readonly spread?: "auto" | "off";
  /** Only where windows follow the calendar. */
  readonly calendar?: Calendar | undefined;
}

/** A rule of the Worker that serves the page. */
export interface LiveRule extends Switches {
  readonly version: string;
  /** Only for a plan that shares `version` with its rule: the id that a temporary change of this plan has as `ruleVersion`. */
  readonly variantId?: string;
  readonly name: string;
  readonly plan?: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly threshold: number;
  readonly algorithm: string;
  readonly mode: "enforce" | "shadow";
  /** The published bound, in words. */
  readonly guarantee: string;
  /** Decides while an owner is out of reach. Workers of older releases leave it out. */
  readonly onFailure?: "local" | "open" | "closed";
  /** True if the rule records usage. */
  readonly usage?: true;
}

/** The first message of every stream. */
export interface Hello {
  readonly kind: "hello";
  readonly now: number;
  /** The data centre of the Worker that serves the stream. */
  readonly pop: string;
  readonly rules: readonly LiveRule[];
  /**
   * False for `VIEW_TOKEN`: changes are refused. Workers of older releases leave it out and allow changes.
   */
  readonly mayChange?: boolean;
}

/** Decisions at one data centre since its isolates started. The numbers only grow. */
export interface PopCounts {
  readonly pop: string;
  /** Isolates that reported within the last minute. */
  readonly isolates: number;
  /** By rule version: one number for each of `OUTCOMES`, in that order. */
  readonly rules: Readonly<Record<string, readonly number[]>>;
  /** Requests that no rule covered. */
  readonly unlimited: number;
}

/** Counts of one region. Replaces the region's previous message. */
export interface Counts {
  readonly kind: "counts";
  readonly at: number;
  readonly region: Region;
  readonly pops: readonly PopCounts[];
}

/** One client as one isolate sees it. */
export interface KeyCount {
  readonly pop: string;
  /** The isolate's id. */
  readonly source: string;
  readonly rule: string;
  /** The readable key where KEY_DISPLAY allows it, otherwise the hash or its first 16 digits. */
  readonly key: string;
  /** 32 hex digits, known once the key has been claimed. */
  readonly hash: string | null;
  readonly window: number;
  /** Cost admitted here in the window. */
  readonly used: number;
  /** Unused credit that the owner has lent to this isolate; missing for none. */
  readonly ahead?: number;
  /** The threshold in force at this isolate, if the rule's threshold is automatic. */
  readonly threshold?: number;
  readonly claimed: boolean;
  readonly blockedUntil: number | null;
  /** When this isolate learnt of the current block, by its own clock. */
  readonly blockedSince: number | null;
}

/** The busiest clients of one region, busiest first. Replaces the region's previous message. */
export interface Keys {
  readonly kind: "keys";
  readonly at: number;
  readonly region: Region;
  readonly keys: readonly KeyCount[];
}

/** An owner's announcement to all data centres. */
export interface LiveNews {
  readonly rule: string;
  readonly key: string;
  readonly hash: string;
  readonly epoch: number;
  readonly version: number;
  /** The data centre that sent the first Ask. */
  readonly claimedBy: string | null;
  readonly claimedUntil: number | null;
  readonly blockedUntil: number | null;
  /** True if a block was lifted by hand. */
  readonly released: boolean;
}

/** Begins with everything in force (`standing` is true), then follows with each announcement as it comes. */
export interface NewsBatch {
  readonly kind: "news";
  readonly at: number;
  readonly standing: boolean;
  readonly news: readonly LiveNews[];
}

export interface StoryEvent {
  readonly at: number;
  /**
   * `found`: claimed by a hub, because many isolates saw the client. `moved`: the owner's object restarted
   * and counts on.
   */
  readonly what: "seen" | "claimed" | "found" | "moved" | "blocked" | "released";
  /** The data centre that saw the client, or whose Ask claimed it. */
  readonly pop: string | null;
  readonly epoch: number;
  /** The end of the block or claim. */
  readonly until: number | null;
}

/**
 * The selected client: its owners' accounts, one for each plan of the rule, and its history, oldest first.
 */
export interface LiveClient {
  readonly kind: "client";
  readonly at: number;
  /** The rule's name and the key, as requested. */
  readonly rule: string;
  readonly key: string;
  /** The key's hash. Workers of older releases leave it out. */
  readonly hash?: string;
  readonly accounts: readonly (CommandResult & { readonly plan?: string })[];
  readonly story: readonly StoryEvent[];
  /** A sentence that says why the accounts are missing. */
  readonly problem: string | null;
}

/**
 * The accuracy of one rule, from the hundredth of its keys that are also counted exactly. Whole windows only.
 */
export interface AccuracyFigures {
  /** The rule's name. */
  readonly rule: string;
  /** All admitted cost. */
  readonly admitted: number;
  /** Admitted cost that an exact count of the same requests would have denied. */
  readonly over: number;
  /** Denied cost that the exact count would have admitted. */
  readonly under: number;
  /** The largest excess of one key in one window, and the published bound for that window. */
  readonly worst: number;
  readonly bound: number;
  /**
   * Left out by older releases, and for token buckets, where no single number tells which clients a limit
   * denies.
   */
  readonly demand?: DemandTold;
}

/** How much clients asked for within the last day. */
export interface DemandTold {
  /** The share of all clients that was counted. */
  readonly share: number;
  /** The number of clients in that sample. */
  readonly clients: number;
  /** Each client's highest demand in one window, largest first. The smallest may be missing. */
  readonly peaks: readonly number[];
}

export interface Accuracy {
  readonly kind: "accuracy";
  readonly at: number;
  readonly rules: readonly AccuracyFigures[];
}

/** One episode in which a region denied a client. */
export interface EpisodeTold {
  readonly rule: string;
  /** The rule's name. */
  readonly name: string;
  readonly hash: string;
  /** The readable key where KEY_DISPLAY allows it, otherwise the hash. */
  readonly key: string;
  /** The same client under other rules: rule version and key hash. */
  readonly others: readonly (readonly [rule: string, hash: string])[];
  /** The limit of the latest rejected request, if that was not the rule's own. */
  readonly limit?: number;
  readonly since: number;
  readonly last: number;
  readonly denied: number;
  /** The current rate; 0 once the episode is over. */
  readonly perSecond: number;
  /** Denials by data centre. */
  readonly pops: Readonly<Record<string, number>>;
  /** One of the denied requests, where DENIED_DETAILS allows it. */
  readonly about: { readonly path: string; readonly country: string; readonly agent: string } | null;
  /** When a person admitted the client, which ended the episode. A later denial begins another one. */
  readonly letInAt?: number;
}

/** A data centre that cannot reach the owners of a rule. */
export interface OwnersOutOfReach {
  readonly pop: string;
  readonly rule: string;
  readonly since: number;
}

/** A manual change. */
export interface ChangeTold {
  readonly at: number;
  /** `by` is the token's name or `service-binding`; `who` is the name that the person gave. */
  readonly by: string;
  readonly who?: string;
  readonly what: string;
  /** The rule's name. */
  readonly rule: string;
  readonly hash: string;
  readonly key: string;
  readonly seconds?: number;
  readonly limit?: number | null;
  /** For a group of clients: how many were reached. `hash` then holds their common traits as JSON. */
  readonly clients?: number;
  /** True if the change was ended or replaced. Hubs of older releases leave it out. */
  readonly isOver?: boolean;
}

/** A change of a rule or of one of its plans, and who made it. */
export interface SignedChange extends RuleChange, Pick<ChangeTold, "by" | "who" | "rule"> {
  readonly plan?: string | undefined;
}

/** Traits that a group of clients shares. A missing trait differs among them, or may not be shown. */
export interface SharedTraits {
  /** Method and path, user agent and country, where DENIED_DETAILS allows them. */
  readonly path?: string;
  readonly agent?: string;
  readonly country?: string;
  /** The beginning of their addresses, `ip=203.0.113.*`, where KEY_DISPLAY allows it. */
  readonly network?: string;
}

/**
 * The clients that one region denies, worst first and at most 100; `Everywhere` knows their full number.
 * Replaces the region's previous message.
 */
export interface LimitedClients {
  readonly kind: "limited";
  readonly at: number;
  readonly region: Region;
  readonly clients: readonly EpisodeTold[];
  readonly adrift: readonly OwnersOutOfReach[];
  readonly changes: readonly ChangeTold[];
  /** Also those that are over. Hubs of older releases leave it out. */
  readonly ruleChanges?: readonly SignedChange[];
}

/** The message from one `Roster` to another. */
export interface RosterTold {
  readonly at: EpochMs;
  readonly texts: string[];
  readonly hashes: string[];
  /** A fixed number of entries for each hash. */
  readonly numbers: number[];
}

/**
 * Changes among the clients that are limited in one region: denied within the last minute, or told to come
 * back later. `Everywhere` joins those of all regions.
 */
export interface RosterNews extends RosterTold {
  readonly kind: "roster";
  readonly region: Region;
}

/** An answer to `POST /v1/find`: the client with that key under one rule. */
export interface FoundClient {
  /** The rule's name. */
  readonly rule: string;
  readonly hash: string;
  /** One account for each plan; empty while the owners are out of reach. */
  readonly accounts: readonly (CommandResult & { readonly plan?: string })[];
  /**
   * How the rule reads the given text, as in `header:x-api-key=acme-prod`. Workers of older releases leave it
   * out.
   */
  readonly key?: string;
}

/**
 * The answer of `POST /v1/block`, `unblock` and `override` for several clients, whose hashes are in `keys`.
 */
export interface ChangedTogether {
  /**
   * `reached` clients were changed. The owners of `failed` ones did not answer, so their state is unknown.
   */
  readonly reached: number;
  readonly failed: number;
}

/**
 * The history kept by one region's hub. Each minute and hour has its start, its requests, and how many of
 * them were denied.
 */
export interface HistoryTold {
  readonly minutes: readonly (readonly [at: number, requests: number, denied: number])[];
  readonly hours: readonly (readonly [at: number, requests: number, denied: number])[];
  /** Past episodes. */
  readonly episodes: readonly EpisodeTold[];
  /**
   * The rule that was asked for, if all this is about one rule. Hubs of older releases always report all
   * rules.
   */
  readonly rule?: string;
}

/**
 * The decisions under one rule at one data centre within a minute or an hour: by credit, by an owner, by a
 * known block and by `on_failure`; then the number denied.
 */
export type Cell = [
  pop: string,
  rule: string,
  credit: number,
  owner: number,
  blocked: number,
  degraded: number,
  denied: number,
];

/**
 * The region's hub is out of reach, so its earlier messages are out of date. Any later message of the region
 * ends this.
 */
export interface Silent {
  readonly kind: "silent";
  readonly at: number;
  readonly region: Region;
  /** The platform's error message, if there is one. */
  readonly error?: string;
}

/** Sent after a few seconds without any other message. */
export interface Beat {
  readonly kind: "beat";
  readonly at: number;
}

export type LiveMessage =
  | Hello
  | Counts
  | Keys
  | LimitedClients
  | RosterNews
  | NewsBatch
  | LiveClient
  | Accuracy
  | Silent
  | Beat;

/**
 * The ways in which a request can be decided, and whether it was admitted. A shadow rule admits requests that
 * it would deny.
 */
export const OUTCOMES = [
  { decision: "credit", admitted: false },
  { decision: "credit", admitted: true },
  { decision: "owner", admitted: false },
  { decision: "owner", admitted: true },
  { decision: "blocked", admitted: false },
  { decision: "blocked", admitted: true },
  { decision: "degraded", admitted: false },
  { decision: "degraded", admitted: true },
] as const;
