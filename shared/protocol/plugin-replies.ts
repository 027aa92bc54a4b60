/** The replies of plug-ins that `platform/object-methods.ts` names. */

import type { FoundBan } from "../rules/lists/network-table.ts";

/**
 * The accuracy of one rule, measured on the 1 % of its keys that are also counted exactly. Only complete
 * windows are included.
 */
export interface AccuracyStats {
  /** The rule's name. */
  readonly rule: string;
  /** The total allowed cost. */
  readonly admitted: number;
  /** Allowed cost that an exact count of the same requests would have rejected. */
  readonly over: number;
  /** Rejected cost that the exact count would have allowed. */
  readonly under: number;
  /** The largest overshoot of one key in one window, and the documented maximum overshoot for that window. */
  readonly worst: number;
  readonly bound: number;
  /** Omitted for token buckets, where no single number determines which clients a limit rejects. */
  readonly demand?: DemandSummary;
}

/** The demand of clients within the last day. */
export interface DemandSummary {
  /** The fraction of all clients that was audited. */
  readonly share: number;
  /** The number of audited clients. */
  readonly clients: number;
  /** Each client's peak demand in one window, largest first. The smallest may be missing. */
  readonly peaks: readonly number[];
}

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
