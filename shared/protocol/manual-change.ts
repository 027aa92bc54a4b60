/** The changes that operators make, with their authors. Hubs store them, and show them in the dashboard. */

import type { RuleChange } from "./change.ts";

/** A manual change. */
export interface ManualChangeView {
  readonly at: number;
  /** `by` is the token's name or `service-binding`. `who` is the name that the operator entered. */
  readonly by: string;
  readonly who?: string;
  readonly what: string;
  /** The rule's name. */
  readonly rule: string;
  readonly hash: string;
  readonly key: string;
  readonly seconds?: number;
  /** Set instead of `seconds` for a permanent ban or override. */
  readonly forever?: true;
  readonly limit?: number | null;
  /** For a top-up. It is negative if credits were taken back. */
  readonly amount?: number;
  /** Set if a top-up has changed the client's credits. */
  readonly carryOver?: true | undefined;
  /** For a group of clients: how many were changed. `hash` then holds their common attributes as JSON. */
  readonly clients?: number;
  /** For the site-wide ban of an IP address: that client under the rules, as rule version and key hash. */
  readonly others?: readonly (readonly [rule: string, hash: string])[];
  /** True if the change was ended or replaced. */
  readonly isOver?: boolean;
}

/** A change of a rule or of one of its plans, and who made it. */
export interface AttributedRuleChange extends RuleChange, Pick<ManualChangeView, "by" | "who" | "rule"> {
  readonly plan?: string | undefined;
}
