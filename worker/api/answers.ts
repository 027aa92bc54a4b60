/** Answers to callers of the limiter's API and of its service binding. */
import type { How } from "../../shared/isolate/how.ts";
import type { CommandResult } from "../../shared/protocol/command-result.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { Switches } from "../../shared/telemetry/live.ts";

/** A key's quota under one rule. */
export interface RuleQuota {
  readonly rule: string;
  readonly limit: number;
  /** Cost that is left. */
  readonly remaining: number;
  /** When quota comes back, ms since 1970. */
  readonly resetAt: number;
}

/** The decision on a request that was made by name, or would be made. */
export interface LimitDecision {
  readonly admitted: boolean;
  /** `credit`, `owner`, `blocked`, or `degraded`: the owner was not reached, and the rule's `on_failure` decided. */
  readonly how: How;
  readonly rule: string;
  readonly limit: number;
  /** Cost that is left; absent where nobody is told, as under a shadow rule. */
  readonly remaining?: number;
  /** When quota comes back, ms since 1970. */
  readonly resetAt?: number;
  /** Not admitted: in how many seconds trying again may help. Absent where it never does, as the cost is more than there ever is. */
  readonly retryAfterSeconds?: number;
  /** For `settle`, of a request that holds its cost. */
  readonly receipt?: string;
  /** A caller who asks again within a minute, with this ticket, keeps his place. */
  readonly ticket?: string;
  /** Of several rules that were asked together: what each says. `rule` is the one that denied, if one did. */
  readonly quotas?: readonly RuleQuota[];
}

/** The answer to a settlement. */
export interface SettlementResult {
  /** False if it was settled before, or not in time: then it was charged what it held. */
  readonly found: boolean;
}

/** One key as its owner knows it, under a rule or one of its plans. */
export interface AccountState extends CommandResult {
  readonly plan?: string;
}

/** A rule as people are shown it. */
export interface RuleSummary extends Switches {
  readonly name: string;
  readonly version: string;
  /** Only for a plan that shares `version` with its rule: the id that a temporary change of this plan has as `ruleVersion`. */
  readonly variantId?: string;
  readonly plan?: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly threshold: number;
  readonly algorithm: Rule["algorithm"] | "concurrent";
  readonly mode: Rule["mode"];
  readonly guarantee: string;
  /** Whether the rule keeps clients' usage. */
  readonly usage?: true;
  readonly onFailure: Rule["onFailure"];
}

/** A key that an owner counts for everyone. */
export interface Claim {
  readonly rule: string;
  readonly plan?: string;
  /** The readable key where it is shown, else its hash. */
  readonly key: string;
  readonly claimedUntil: number | null;
  readonly blockedUntil: number | null;
}
