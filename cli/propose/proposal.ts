/** The rules proposed for a log, with their reasons. This is part of the replay's result. */
import type { ProposalStats } from "../../shared/proposals/limit.ts";
import type { RuleTable } from "../replay/rule-table.ts";
import type { SuspicionReason } from "./suspicion.ts";

export interface ProposedRule extends ProposalStats {
  readonly name: string;
  /** A description of what the rule counts. */
  readonly what: string;
  readonly limit: number;
  /** The busiest legitimate client, which the limit must not reject. */
  readonly busiest?: string;
  /** Reasons why the log is insufficient evidence. If there are any, the rule is proposed in shadow mode. */
  readonly doubts: readonly string[];
  /** The rule as it is written in a configuration. */
  readonly rule: RuleTable;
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

export interface Proposal {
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
