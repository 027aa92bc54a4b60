/** What isolates report and hubs keep, in the form in which other plug-ins receive it. Times are Unix time in milliseconds. */

import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import type { DurationMs, EpochMs } from "../../../shared/time.ts";
import { durationMs } from "../../../shared/time.ts";

/**
 * A hub notifies its isolates that a dashboard is open. The notice lasts this long, which is longer than an isolate's
 * connection. Each new connection receives it again.
 */
export const WATCHED_FOR: DurationMs = durationMs(30_000);

/** The requests under one rule in one minute, and how many of them were rejected. `rule` is the rule's name. */
export type RuleMinute = readonly [at: number, rule: string, requests: number, denied: number];

/** A hub's first `Counts` repeats the minutes of this time, so that a dashboard can reconnect without a query. */
export const MINUTES_REPEATED_FOR: DurationMs = durationMs(300_000);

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
  /** The client's key in usage records, if its rule has those and only its hash is displayed. */
  readonly usageKey?: string;
  readonly window: number;
  /** The cost that this isolate allowed in the window. */
  readonly used: number;
  /** The limit that the Worker's code passed, if any; `null` if the isolate has forgotten it. */
  readonly limit?: number | null;
  /** The quota that top-ups and credits add to the limit. */
  readonly topUp?: number;
  /** The end of a fixed window, after which `used` no longer counts. */
  readonly resetAt?: number;
  /** The unused part of this isolate's lease. Omitted if there is none. */
  readonly ahead?: number;
  /** The threshold in effect at this isolate, if the rule's threshold is automatic. */
  readonly threshold?: number;
  readonly claimed: boolean;
  readonly blockedUntil: number | null;
  /** When this isolate learnt of the current block, by its own clock. */
  readonly blockedSince: number | null;
}

/** A POP that cannot reach the owners of a rule. */
export interface UnreachableOwners {
  readonly pop: string;
  readonly rule: string;
  readonly since: number;
}

/** The changes that one `LimitedClientSet` sends to another. */
export interface LimitedSetDelta {
  readonly at: EpochMs;
  readonly texts: string[];
  readonly hashes: string[];
  /** A fixed number of entries for each hash. */
  readonly numbers: number[];
  /**
   * Two numbers for each hash: the index in `texts` of the rule or plan whose limit rejected the client, and that limit.
   * The index is 0 if the client has its own limit. Omitted if all numbers are 0.
   */
  readonly limits?: number[];
  /** The indexes in `hashes` of the clients that got quota before their retry time. */
  readonly ended?: number[];
}

/**
 * The ways in which a request can be decided, and whether it was allowed. `blocked` can be allowed, because
 * a shadow rule does not reject. Arrays of counts use this order, so do not change it.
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

export interface TimelineEvent {
  readonly at: number;
  /**
   * `found`: a hub claimed the client, because many isolates saw it. `moved`: the owner's Durable Object
   * restarted and continues counting.
   */
  readonly what: "seen" | "claimed" | "found" | "moved" | "blocked" | "released";
  /** The POP that saw the client, or whose lease request claimed it. */
  readonly pop: string | null;
  readonly epoch: number;
  /** The end of the block or claim. */
  readonly until: number | null;
}

/** One denial period: a run of rejections of one client in one region. */
export interface DenialPeriodView {
  readonly rule: string;
  /** The rule's name. */
  readonly name: string;
  readonly hash: string;
  /** The readable key where KEY_DISPLAY allows it, otherwise the hash. */
  readonly key: string;
  /** See `KeyCount`. */
  readonly usageKey?: string;
  /** The same client under other rules: rule version and key hash. */
  readonly others: readonly (readonly [rule: string, hash: string])[];
  /** The limit of the latest rejected request, if that was not the rule's own. */
  readonly limit?: number;
  /** When the latest rejected request could be retried. A stored period may lack it. */
  readonly retryAt?: number;
  /** Set if the latest request was rejected because its network is banned. */
  readonly networkBan?: FoundBan | undefined;
  /** True if the hash is that of an IP address. A stored period may lack it. */
  readonly isAddress?: boolean | undefined;
  /** The key of a site-wide ban of the client's IP address, if the client is counted by that address. */
  readonly siteKey?: string | undefined;
  readonly since: number;
  readonly last: number;
  readonly denied: number;
  /** The current denial rate, or 0 once the period has ended. */
  readonly perSecond: number;
  /** Denials by POP. */
  readonly pops: Readonly<Record<string, number>>;
  /** Details of one rejected request, if DENIED_DETAILS allows them. */
  readonly about: { readonly path: string; readonly country: string; readonly agent: string } | null;
  /** When an operator unblocked the client, which ended the period. A later denial begins a new period. */
  readonly letInAt?: number;
}

/**
 * The history stored by one region's hub. Each minute and hour has its start, its number of requests, and how
 * many of them were rejected.
 */
export interface HistoryView {
  readonly minutes: readonly (readonly [at: number, requests: number, denied: number])[];
  readonly hours: readonly (readonly [at: number, requests: number, denied: number])[];
  /** Past denial periods. */
  readonly episodes: readonly DenialPeriodView[];
  /** The requested rule, if this history covers only one rule. */
  readonly rule?: string;
}

/**
 * The decisions under one rule at one POP within a minute or an hour. The counts are of requests decided
 * locally (`credit`), by an owner, by a cached block and by `on_failure`, followed by the number rejected.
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
