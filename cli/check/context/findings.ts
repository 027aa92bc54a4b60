/** The findings of `check`, and their positions in the project's files. */
import type { ProblemPath } from "../../../shared/rules/parsing/rule-problem.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import type { Position } from "../../config/positions.ts";
import type { SharedCode } from "../../project/warning-codes.ts";
import type { ConfiguredRuleSet } from "./rule-sets.ts";

export interface Warning<Code extends string = never> {
  /** A machine-readable identifier for the type of warning. */
  readonly kind: Code | SharedCode;
  readonly rule: string;
  /** Dotted path; empty when it is about the rule as a whole. */
  readonly field: string;
  readonly text: string;
  /** The path of the offending field, from the top level of the configuration or from the rule's index. */
  readonly at: ProblemPath;
}

/**
 * The location of a finding. `file` is set only if it differs from the checked file, and `env` only inside an
 * environment.
 */
export interface FindingLocation extends Partial<Position> {
  readonly file?: string;
  readonly env?: string;
  /** Set only for the preview settings of the environment or of the top level. */
  readonly previews?: true;
}

/** A finding whose path has been replaced by a line and a column, where the position is known. */
export type Located<T extends { readonly at: ProblemPath }> = Omit<T, "at"> & FindingLocation;

/**
 * Adds a line and a column to a finding.
 * @param source the checked file
 * @param from the file that has the finding. The finding's path must be relative to its top level.
 */
export function locate<T extends { readonly at: ProblemPath }>(
  source: ConfigFile,
  scope: Pick<ConfiguredRuleSet, "env" | "isPreview">,
  { at, ...rest }: T,
  from = source,
): Located<T> {
  return {
    ...rest,
    ...(from !== source && { file: from.file }),
    ...from.findPosition(at),
    ...getScopeFields(scope),
  };
}

/** Like `locate`, for a finding whose path starts with a rule's index. */
export function locateInTable<T extends { readonly at: ProblemPath }>(
  source: ConfigFile,
  ruleSet: ConfiguredRuleSet,
  finding: T,
): Located<T> {
  const origin = ruleSet.findOrigin(finding.at);
  return locate(source, ruleSet, { ...finding, at: origin.at }, origin.source);
}

/** Every limiter of a Worker has the rules of a table in RULES, but they are reported once. */
export function removeRepeats<T>(
  items: readonly T[],
  identify: (item: T) => unknown = (item) => item,
): readonly T[] {
  const keys = items.map((item) => JSON.stringify(identify(item)));
  return items.filter((_, index) => keys.indexOf(keys[index] as string) === index);
}

export const getScopeFields = ({
  env,
  isPreview,
}: Pick<ConfiguredRuleSet, "env" | "isPreview">): Pick<FindingLocation, "env" | "previews"> => ({
  ...(env !== undefined && { env }),
  ...(isPreview === true && { previews: true }),
});
