/** What a row of the table in checks.ts is. */
import type { Rule } from "../../../shared/rules/rule.ts";
import type { Deployment } from "../../config/deployments.ts";
import type { CodeEntry } from "../../project/warning-codes.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import type { SourceLimiter } from "../../source/types.ts";
import type { ServedAssets } from "./assets.ts";
import type { CheckContext } from "./context.ts";
import type { Finding } from "./finding.ts";
import type { Located, Warning } from "./findings.ts";
import type { RuleWithPlans } from "./rule-groups.ts";

export interface Findings<Code extends string = never> {
  /** Settings that are valid but may be unintended. Each has a path from the top level of the checked file, or a position. */
  readonly warnings?: readonly (Warning<Code> | Located<Warning<Code>>)[];
  /** Information that is useful before a deploy. */
  readonly notes?: readonly string[];
}

/** A check of the configuration or the code. It need not remove repeated findings. */
export interface Check<Code extends string = never> {
  /** The codes that only this check gives. It may also give those in `SHARED_CODES`. */
  readonly codes: Readonly<Record<Code, CodeEntry>>;
  run(context: CheckContext): Findings<Code>;
}

/** A table of rules, and what is known about its use. */
export interface RuleTableContext {
  readonly all: readonly RuleWithPlans[];
  readonly code?: CodeAnalysis;
  /** The limiters in the code that have these rules. */
  readonly limiters?: readonly SourceLimiter[];
  /** The static assets that are served before the Worker runs. */
  readonly served?: ServedAssets | undefined;
  /** The deployment that receives the requests. */
  readonly receiver?: Deployment | undefined;
  /** The configuration of `receiver`, if it is not the one that has the rules. */
  readonly receiverFile?: string | undefined;
}

export interface RuleContext extends RuleTableContext {
  readonly entry: RuleWithPlans;
  /** The rule for requests without a plan. */
  readonly rule: Rule;
  /** The rule as it is written. */
  readonly raw: unknown;
}

/** A check that runs once for each rule. */
export interface RuleCheck<Code extends string = never> {
  readonly codes: Check<Code>["codes"];
  run(context: RuleContext): readonly Finding<Code>[];
}
