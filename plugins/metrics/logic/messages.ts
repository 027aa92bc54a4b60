/** What isolates report and hubs keep, in the form in which other plug-ins receive it. Times are Unix time in milliseconds. */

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

export type {
  Cell,
  DenialPeriodView,
  HistoryView,
  TimelineEvent,
} from "../../../shared/protocol/plugin-replies.ts";
