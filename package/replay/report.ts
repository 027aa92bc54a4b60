/**
 * The answer as one document. Without a cluster there is no distance, so all times are 0. What is optional only `npm run replay`
 * of a checkout measures.
 */
import type { How } from "../../shared/isolate/how.ts";
import type { Algorithm } from "../../shared/protocol/policy.ts";
import type { FileSummary } from "../logs/summary.ts";
import type { Proposal } from "../propose/proposal.ts";
import type { Gap } from "./gaps.ts";
import type { Axis } from "./timeline.ts";

/** How often something was, with the most frequent first. */
export interface Counted {
  readonly text: string;
  readonly requests: number;
}

/** Admitted and denied requests in each part of the log's time. */
export interface Course {
  readonly admitted: readonly number[];
  readonly denied: readonly number[];
}

/** A client that a rule would deny, or that came near to it. */
export interface ClientStory {
  /** What the rule counts by: an address, or parts such as `header:x-api-key=k1`. */
  readonly key: string;
  readonly requests: number;
  /** By this rule. */
  readonly denied: number;
  /** The most that it used of the limit at a time, as a share. */
  readonly peak: number;
  readonly first: string;
  readonly last: string;
  /** Methods and paths, the most frequent ones. */
  readonly paths: readonly Counted[];
  /** Different ones, counted up to 2,000. */
  readonly pathCount: number;
  readonly agents: readonly Counted[];
  readonly timeline: Course;
  /** Absent if nothing was denied. */
  readonly denials?: Denials;
}

/** What a rule denied a client. Files are counted by their endings. */
export interface Denials {
  readonly first: string;
  readonly last: string;
  readonly paths: readonly Counted[];
  /** Different ones, counted up to 2,000. */
  readonly pathCount: number;
  /** What was charged within a window before a denial. */
  readonly usedBy: readonly Counted[];
  readonly usedByCount: number;
}

export interface LimitRow {
  readonly limit: number;
  readonly window: string;
  readonly requests: number;
  readonly denied: number;
  readonly deniedClients: number;
  /** True of the rule's own limit. */
  readonly own: boolean;
}

export interface RuleAnswer {
  readonly name: string;
  readonly requests: number;
  readonly admitted: number;
  readonly denied: number;
  readonly deniedByOthers: number;
  readonly waited: number;
  readonly claims: number;
  /** The most that was admitted for one client in one window. */
  readonly admittedPerWindowMax: number;
  /** Σ over clients and windows of what was admitted beyond an exact count. Absent in shadow mode. */
  readonly excess?: number;
  /** Σ over clients and windows of what an exact count admits and the limiter did not. Absent in shadow mode. */
  readonly falseDenials?: number;
  readonly limit: number;
  /** As in the rules, such as `1m`. */
  readonly window: string;
  /** Divided by the speed. */
  readonly windowRunMs: number;
  readonly threshold: number;
  readonly algorithm: Algorithm;
  /** As the rule is deployed. */
  readonly mode: "enforce" | "shadow";
  /** What may be admitted in one window at most: L + (k−1)(T−1+N), N being the grace and k the POPs that a client uses. */
  readonly bound: number;
  /** Why the rule denies nobody today, and was tried as one that does; absent if it does. */
  readonly dormant?: string;
  readonly key: readonly string[];
  readonly deniedClients: number;
  /** The ten that were denied most. */
  readonly most: readonly ClientStory[];
  /** Those who came closest without a denial. */
  readonly nearest: readonly ClientStory[];
  readonly timeline: Course;
  /** The rule with its own limit, and with those that were asked for. */
  readonly limits: readonly LimitRow[];
}

export interface DecisionRow {
  readonly decision: How | "unlimited";
  readonly requests: number;
  /** Time to the answer's headers at the client, ms. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The same minus the median answer without I/O; absent when no request was answered so. */
  readonly addedP50Ms?: number;
  readonly addedP99Ms?: number;
}

export interface BusyClient {
  readonly client: string;
  readonly requests: number;
  readonly admitted: number;
  readonly denied: number;
  readonly pops: readonly string[];
}

export interface Answer {
  readonly requests: number;
  readonly admitted: number;
  readonly denied: number;
  readonly statuses: Readonly<Record<string, number>>;
  /** Answered before any Worker saw them. */
  readonly undecided: number;
  /** Never answered, by cause. */
  readonly failures: Readonly<Record<string, number>>;
  readonly rules: readonly RuleAnswer[];
  readonly decisions: readonly DecisionRow[];
  /** The busiest. */
  readonly clients: readonly BusyClient[];
  readonly clientCount: number;
  /** How late requests were sent, ms. */
  readonly late: { readonly p50Ms: number; readonly p99Ms: number; readonly maxMs: number };
  /**
   * False when this machine was too slow for the speed: what it added to each request's time blurs which window the request
   * belongs to, and with it excess and missing.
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
    /** The cluster's URL when it was not started for this run. */
    readonly cluster?: string;
  };
  readonly timeline: Axis;
  /** What rules ask for and the log does not have. */
  readonly gaps: readonly Gap[];
  /** What is not exact, and other things to know: sentences. */
  readonly notes: readonly string[];
  readonly proposal?: Proposal;
}
