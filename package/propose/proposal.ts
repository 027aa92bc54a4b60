/** Rules that are proposed for a log, with their reasons: part of the replay's answer. */
import type { ProposalFigures } from "../../shared/proposals/limit.ts";
import type { Table } from "../replay/rules.ts";
import type { Reason } from "./suspicion.ts";

export interface ProposedRule extends ProposalFigures {
  readonly name: string;
  /** What it counts, in words. */
  readonly what: string;
  readonly limit: number;
  /** The honest client that the limit has to leave room for. */
  readonly busiest?: string;
  /** Why the log cannot tell. With any the rule is in shadow mode. */
  readonly doubts: readonly string[];
  /** As it is written in a configuration. */
  readonly rule: Table;
}

export interface NamedSuspect {
  readonly client: string;
  readonly requests: number;
  readonly reasons: readonly Reason[];
  /** The proposed rules that deny it. */
  readonly deniedBy: readonly string[];
}

export interface NamedCrawler {
  readonly name: string;
  readonly requests: number;
  /** The published networks that it came from; none if it could not be verified. */
  readonly networks: readonly string[];
}

export interface Proposal {
  readonly rules: readonly ProposedRule[];
  /** The busiest. */
  readonly suspects: readonly NamedSuspect[];
  readonly suspectCount: number;
  readonly crawlers: readonly NamedCrawler[];
  readonly notes: readonly string[];
  /** The rules in the language of the project's configuration, and the file that they belong into. */
  readonly text: string;
  readonly file: string;
  /** The object of a JSON file that the text belongs into, such as `vars`. Absent for the top level, and where the text says it. */
  readonly under?: string;
}
