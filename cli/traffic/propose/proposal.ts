/** The rules proposed for a log, with their reasons. This is part of the replay's result. */

import type { LimitBasis } from "../../../shared/proposals/distribution.ts";
import type { RawRule } from "../../../shared/rules/parsing/rule-table.ts";
import type { SuspicionReason } from "./suspicion.ts";

export interface ProposedRule {
  readonly name: string;
  /** A description of what the rule counts. */
  readonly what: string;
  readonly limit: number;
  readonly windowMs: number;
  /** The highest peak of a legitimate client within the limit. */
  readonly honest: number;
  /** The peak of each suspect that the limit rejects. */
  readonly suspects: readonly number[];
  /** The clients that the limit is derived from. Absent if too few clients need more than the lowest limit. */
  readonly basis?: LimitBasis;
  /** The busiest legitimate client within the limit. `honest` is its peak. */
  readonly busiest?: string;
  /** Only the busiest outliers. `outlierCount` is the total. */
  readonly outliers: readonly OutlierSummary[];
  readonly outlierCount: number;
  /** Reasons why the log is insufficient evidence. If there are any, the rule is proposed in shadow mode. */
  readonly doubts: readonly string[];
  /** The fields of the rule as in `Proposal.text`, and its `name`. */
  readonly rule: RawRule;
}

/** A client that exceeds a proposed limit, although there is too little evidence to call it a suspect. */
export interface OutlierSummary {
  readonly client: string;
  readonly requests: number;
  /** The most requests that it sent within the rule's window. */
  readonly peak: number;
  /** What the client did, so that the user can judge it. */
  readonly evidence: string;
  /** The limit that would allow all of its requests. */
  readonly limitToAllow: number;
}

export interface SuspectSummary {
  readonly client: string;
  readonly requests: number;
  readonly reasons: readonly SuspicionReason[];
  /** The names of the proposed rules that would reject this client. */
  readonly deniedBy: readonly string[];
}

export interface CrawlerSummary {
  readonly name: string;
  readonly requests: number;
  /** The published networks that its requests came from. Empty if it could not be verified. */
  readonly networks: readonly string[];
}

export const SAMPLED =
  "the log has only a sample of the requests (sampleInterval is above 1), so limits from it would be too low";
export const SAMPLED_ADVICE = "Query shorter periods, or use Logpush.";

export interface Proposal {
  /** Set if no rules are proposed because the log has only a sample of the requests. */
  readonly isSampled?: true;
  readonly rules: readonly ProposedRule[];
  /** Only the busiest suspects. `suspectCount` is the total. */
  readonly suspects: readonly SuspectSummary[];
  readonly suspectCount: number;
  readonly crawlers: readonly CrawlerSummary[];
  readonly notes: readonly string[];
  /** The rules in the format of the project's configuration, to be pasted into `file`. */
  readonly text: string;
  readonly file: string;
  /**
   * The object in a JSON file that the text belongs in, such as `vars`. Absent for the top level, and for
   * TOML, whose headers include the path.
   */
  readonly under?: string;
}
