/** What the check knows about the rules in a Worker's source. */
import type { Position } from "../positions.ts";
import type { Source } from "../source.ts";

/** The rules of one limiter. `source.config.rules` has them as `parseRules` reads them. */
export interface SourceRuleList {
  readonly source: Source;
  /** True for `createLimiter`, whose rules have stable ids and apply in addition to the variable RULES. */
  readonly isCreateLimiter: boolean;
}

/** A value that is known only at run time. */
export interface UnreadableRules extends Partial<Position> {
  readonly file: string;
  /** The rule that needs the value. `undefined` if all rules of a limiter depend on it, or if the name is not known. */
  readonly rule?: string | undefined;
}

export interface SourceRules {
  readonly lists: readonly SourceRuleList[];
  readonly unreadable: readonly UnreadableRules[];
  /** False if every limiter has its own `rules` option, and therefore ignores the variable RULES. */
  readonly readsVariable: boolean;
  readonly callsCreateLimiter: boolean;
}
