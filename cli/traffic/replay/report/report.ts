/**
 * The replay's report, as one JSON document. `onecount replay` has no network, so all its latencies are 0.
 * The optional measurements are only taken by `npm run replay` in a checkout.
 */
import type { DecisionSource } from "../../../../shared/isolate/decision-source.ts";
import type { Algorithm } from "../../../../shared/protocol/policy.ts";
import type { FileSummary } from "../../logs/summary.ts";
import type { Proposal } from "../../propose/proposal.ts";
import type { LogGap } from "../gaps.ts";
import type { TimeAxis } from "./timeline.ts";

/**
 * The number of requests with one path or user agent. Lists of these are sorted with the most frequent first.
 */
export interface RequestCount {
  readonly text: string;
  readonly requests: number;
}

/** The allowed and rejected requests in each time bucket of the log. */
export interface TimelineCounts {
  readonly admitted: readonly number[];
  readonly denied: readonly number[];
}

/** A client that a rule would reject, or that came close to the limit. */
export interface ClientReport {
  /** The client's key under the rule: an IP address, or parts such as `header:x-api-key=k1`. */
  readonly key: string;
  readonly requests: number;
  /** The requests that this rule rejected. */
  readonly denied: number;
  /** The client's peak usage, as a fraction of the limit. */
  readonly peak: number;
  readonly first: string;
  readonly last: string;
  /** The most frequent methods and paths. */
  readonly paths: readonly RequestCount[];
  /** The number of distinct paths, capped at 2,000. */
  readonly pathCount: number;
  readonly agents: readonly RequestCount[];
  readonly timeline: TimelineCounts;
  /** Absent if no request was rejected. */
  readonly denials?: DenialReport;
}

/** The requests of one client that a rule rejected. Static files are grouped by their extension. */
export interface DenialReport {
  readonly first: string;
  readonly last: string;
  readonly paths: readonly RequestCount[];
  /** The number of distinct paths, capped at 2,000. */
  readonly pathCount: number;
  /** The requests that used up the quota: those that were charged within one window before a rejection. */
  readonly usedBy: readonly RequestCount[];
  readonly usedByCount: number;
}

export interface LimitRow {
  readonly limit: number;
  readonly window: string;
  readonly requests: number;
  readonly denied: number;
  readonly deniedClients: number;
  /** True for the rule's configured limit. */
  readonly own: boolean;
}

export interface RuleReport {
  readonly name: string;
  readonly requests: number;
  readonly admitted: number;
  readonly denied: number;
  readonly deniedByOthers: number;
  readonly waited: number;
  readonly claims: number;
  /** The most requests that were allowed for one client in one window. */
  readonly admittedPerWindowMax: number;
  /**
   * The overshoot: requests allowed beyond what an exact counter allows, summed over clients and windows.
   * Absent in shadow mode.
   */
  readonly excess?: number;
  /**
   * Requests that an exact counter allows and the limiter rejected, summed over clients and windows. Absent
   * in shadow mode.
   */
  readonly falseDenials?: number;
  readonly limit: number;
  /** As in the rules, such as `1m`. */
  readonly window: string;
  /** The window's length, divided by the replay speed. */
  readonly windowRunMs: number;
  readonly threshold: number;
  readonly algorithm: Algorithm;
  /** The mode in which the rule is deployed. */
  readonly mode: "enforce" | "shadow";
  /**
   * The most requests that can be allowed in one window: L + (k−1)(T−1+N), for limit L, threshold T, grace N
   * and k POPs per client.
   */
  readonly bound: number;
  /**
   * Why the rule currently rejects nothing, and was replayed as if it were enforced. Absent for an enforced
   * rule.
   */
  readonly dormant?: string;
  readonly key: readonly string[];
  readonly deniedClients: number;
  /** The ten clients with the most rejections. */
  readonly most: readonly ClientReport[];
  /** The clients that came closest to the limit without a rejection. */
  readonly nearest: readonly ClientReport[];
  readonly timeline: TimelineCounts;
  /** The results for the rule's configured limit, and for the limits of `--limit`. */
  readonly limits: readonly LimitRow[];
}

export interface DecisionRow {
  readonly decision: DecisionSource | "unlimited";
  readonly requests: number;
  /** The time until the client received the response headers, in ms. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export interface BusyClient {
  readonly client: string;
  readonly requests: number;
  readonly admitted: number;
  readonly denied: number;
  readonly pops: readonly string[];
}

export interface ReplayReport {
  readonly requests: number;
  readonly admitted: number;
  readonly denied: number;
  readonly statuses: Readonly<Record<string, number>>;
  /** Requests that got a response before they reached a Worker. */
  readonly undecided: number;
  /** Requests that got no response, by cause. */
  readonly failures: Readonly<Record<string, number>>;
  readonly rules: readonly RuleReport[];
  readonly decisions: readonly DecisionRow[];
  /** The busiest clients. */
  readonly clients: readonly BusyClient[];
  readonly clientCount: number;
  /** How far behind schedule requests were sent, in ms. */
  readonly late: { readonly p50Ms: number; readonly p99Ms: number; readonly maxMs: number };
  /**
   * False if this machine was too slow for the replay speed. The added delay then blurs which window a
   * request belongs to, which distorts `excess` and `falseDenials`.
   */
  readonly keptPace: boolean;
  readonly log: {
    readonly path: string;
    readonly lines: number;
    readonly parsed: number;
    readonly unparsed: number;
    readonly shown: readonly {
      readonly lineNumber: number;
      readonly problem: string;
      readonly text: string;
    }[];
    readonly files: readonly FileSummary[];
  };
  readonly slice: {
    readonly from: string;
    readonly forMs: number;
    readonly open: boolean;
    readonly spanMs: number;
    readonly sorted: boolean;
    readonly malformed: number;
    readonly unsendable: number;
  };
  readonly run: {
    readonly startedAt: string;
    readonly tookMs: number;
    readonly rules: string;
    readonly speed: number;
    readonly spread: number;
    readonly seed: number;
    readonly pops: readonly string[];
  };
  readonly timeline: TimeAxis;
  /** Data that the rules need and the log does not contain. */
  readonly gaps: readonly LogGap[];
  /** Caveats and other notes, as sentences. */
  readonly notes: readonly string[];
  readonly proposal?: Proposal;
}
