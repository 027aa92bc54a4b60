/** Combines the rules of each `createLimiter` in a Worker's source with the variable RULES, as the Worker does. */
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import { type MergedTable, mergeRuleTables } from "../../shared/rules/parsing/rule-sources.ts";
import { isRuleTable, type RuleTable } from "../../shared/rules/parsing/rule-table.ts";
import { extractRules } from "../../shared/rules/parsing/rules-text.ts";
import type { ConfigFile } from "../config/config-file.ts";
import type { CodeAnalysis } from "../source/analysis.ts";
import type { SourceLimiter } from "../source/types.ts";

/** The rules of one limiter that can be checked. */
export interface LimiterTable extends MergedTable {
  /** `undefined` if the code seems to have rules, but the limiter was not found. */
  readonly limiter: SourceLimiter | undefined;
  /** The rules in code. `undefined` if the limiter has none that are constants. */
  readonly code: ConfigFile | undefined;
  /** The entries of RULES that `table` includes. */
  readonly entries: RuleTable;
}

export interface LimiterTables {
  /** The tables of the limiters that have rules in code. */
  readonly tables: readonly LimiterTable[];
  /** True if they include the rules of the variable, which is then a table. */
  readonly includesVariable: boolean;
  /** The variable for the other limiters: without the entries that change a rule in code. */
  readonly rest: unknown;
}

export function listLimiterTables(code: CodeAnalysis, variable: unknown): LimiterTables {
  const limiters = listLimiters(code).filter(
    (limiter) => limiter?.table ?? limiter?.unreadableNames?.length !== 0,
  );
  const rules = extractRules(variable);
  const includesVariable =
    limiters.length > 0 && (isRuleTable(rules) || (isTable(rules) && Object.keys(rules).length === 0));
  const changesCode = (name: string, entry: unknown): boolean =>
    limiters.some(
      (limiter) =>
        Object.hasOwn(getCodeRules(limiter), name) ||
        (limiter?.unreadableNames?.includes(name) ?? isPartialRule(entry)),
    );
  // An entry that changes a rule which is not a constant is left out, because it cannot be checked alone.
  const selectEntries = (own: RuleTable): RuleTable =>
    Object.fromEntries(
      Object.entries(includesVariable ? (rules as RuleTable) : {}).filter(
        ([name, entry]) => Object.hasOwn(own, name) || !changesCode(name, entry),
      ),
    );
  const tables = limiters.map((limiter) => {
    const entries = selectEntries(getCodeRules(limiter));
    return {
      limiter,
      code: limiter?.table,
      entries,
      ...mergeRuleTables(getCodeRules(limiter), entries),
    };
  });
  const rest = selectEntries({});
  return {
    tables: tables.filter(({ table }) => Object.keys(table).length > 0),
    includesVariable,
    rest: !includesVariable ? rules : Object.keys(rest).length > 0 ? rest : undefined,
  };
}

/** Returns the constant rules in the code of a limiter of `createLimiter`. */
export const getCodeRules = (limiter: SourceLimiter | undefined): RuleTable =>
  (limiter?.table?.config.rules ?? {}) as RuleTable;

function listLimiters({ sourceRules }: CodeAnalysis): readonly (SourceLimiter | undefined)[] {
  const limiters = sourceRules?.limiters?.filter(({ creator }) => creator === "createLimiter");
  return limiters ?? (sourceRules?.unreadable.length ? [undefined] : []);
}

const isPartialRule = (entry: unknown): boolean =>
  isTable(entry) && (entry.limit === undefined || (entry.window ?? entry.algorithm) === undefined);
