import { parseRuleIds, type RuleIds } from "../../../shared/rules/ids/rule-ids.ts";
import type { ProblemPath, RuleProblem } from "../../../shared/rules/parsing/rule-problem.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import {
  getDefinition,
  isRuleTable,
  type RuleTable,
  toRawRules,
} from "../../../shared/rules/parsing/rule-table.ts";
import { extractRules } from "../../../shared/rules/parsing/rules-text.ts";
import { findStartupProblems } from "../../../shared/rules/parsing/startup-problems.ts";
import { type ParsedRules, parseRules, parseRuleTable, type Rule } from "../../../shared/rules/rule.ts";
import { parseBoolean } from "../../../shared/rules/variables/variables.ts";
import { epochMs } from "../../../shared/time.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { getFileRules } from "../../config/config-file.ts";
import type { Deployment } from "../../config/deployments.ts";
import { type ScopeSelection, type Scopes, selectScopes } from "../../config/deployments.ts";
import { VARIABLE_BYTES_MAX } from "../../config/variable-size.ts";
import { getCodeRules, type LimiterTable, listLimiterTables } from "../../project/limiter-tables.ts";
import { type CodeAnalysis, findBundledRules, listAppliedFiles } from "../../source/analysis.ts";
import type { SourceLimiter } from "../../source/types.ts";
import type { Addition } from "./additions.ts";
import { readServedAssets, type ServedAssets } from "./assets.ts";
import { type BindingProblem, findBindingProblems } from "./bindings.ts";
import { withHint } from "./hints.ts";
import { findHubExportProblems } from "./hub-export.ts";
import { findScopeVariableProblems } from "./variables.ts";

export interface RuleSetOptions extends ScopeSelection {
  /** The result of scanning the Worker's source. */
  readonly code?: CodeAnalysis | undefined;
  /** Selects the deployments that have `code` as their source. The default is all. */
  readonly runsCode?: (deployment: Deployment) => boolean;
  /** A rules file that is next to the configuration but is not imported. */
  readonly unread?: string | undefined;
  /** The version of Wrangler that deploys the Worker, if known. */
  readonly wrangler?: string | undefined;
}

/** Returns the file's scopes, and one rule set (in `parts`) for each table of rules. */
export function readRuleSets(
  source: ConfigFile,
  { code = { files: [] }, unread, wrangler, runsCode = () => true, ...choice }: RuleSetOptions,
): { readonly scopes: Scopes | undefined; readonly parts: readonly ConfiguredRuleSet[] } {
  const selected =
    source.rulesIn === undefined
      ? selectScopes(source, choice, findBundledRules(code) !== undefined)
      : undefined;
  const scopes = selected && {
    checked: selected.checked.filter(runsCode),
    withoutRules: selected.withoutRules.filter(runsCode),
  };
  const parts = scopes?.checked.flatMap((scope) =>
    readScopeRuleSets(scope, source, code, { unread, wrangler }),
  ) ?? [{ ...readFileRules(source), env: undefined }];
  return { scopes, parts };
}

/** One table of rules, with its deployment and its problems. */
export interface ConfiguredRuleSet {
  readonly env: string | undefined;
  readonly isPreview?: boolean;
  /** The file that contains the rules. */
  readonly source: ConfigFile;
  /** Returns the file and the path of a finding whose path starts with a rule's index. */
  findOrigin(at: ProblemPath): { readonly source: ConfigFile; readonly at: ProblemPath };
  readonly rules: readonly Rule[];
  /** The rules as they are written, with the changes from RULES. `undefined` if they are no table. */
  readonly table: RuleTable | undefined;
  /** The fields of each rule in `table`, with its name and its defaults. */
  readonly tables: readonly unknown[];
  /** The limiters in the code that have these rules. */
  readonly limiters: readonly SourceLimiter[];
  readonly problems: readonly RuleProblem[];
  /**
   * Problems with variables. Their paths, like those of `bindings`, are relative to the top level of the
   * checked file.
   */
  readonly variables: readonly RuleProblem[];
  readonly bindings: readonly BindingProblem[];
  /** What must be added to the file, apart from the additions in `bindings`. */
  readonly additions: readonly Addition[];
  readonly served?: ServedAssets | undefined;
  /** Whether the variable ENFORCE is off. */
  readonly isOff?: boolean;
  /** The deployment that uses these rules. Absent for a standalone rules file. */
  readonly scope?: Deployment;
}

/** Replaces the index at the start of a path with the rule's name. */
export function toConfiguredPath(rules: unknown, at: ProblemPath): ProblemPath {
  const [index, ...rest] = at;
  const name = isRuleTable(rules) ? Object.keys(rules)[Number(index)] : undefined;
  return name === undefined ? at : [name, ...rest];
}

type CheckedRules = Omit<ConfiguredRuleSet, "env">;

const NO_FINDINGS = { variables: [], bindings: [], additions: [] } as const;

/** @param path where `rules` is in `source` */
function readRules(source: ConfigFile, path: ProblemPath, rules: unknown, ids?: RuleIds): CheckedRules {
  const table = isRuleTable(rules) ? rules : undefined;
  return {
    source,
    findOrigin: (at) => ({ source, at: [...path, ...toConfiguredPath(rules, at)] }),
    table,
    tables: table === undefined ? [] : toRawRules(table),
    limiters: [],
    ...splitResult(parseRules(rules, ids)),
    ...NO_FINDINGS,
  };
}

/** Reads a rules file. */
const readFileRules = (source: ConfigFile, ids?: RuleIds): CheckedRules =>
  readRules(source, [source.rulesIn ?? "rules"], getFileRules(source), ids);

/**
 * Reads the rules of `createLimiter`, together with a table in RULES.
 * @param path where RULES is in `config`
 */
function readLimiterRules(
  { limiter, code, entries, table, problems }: LimiterTable,
  config: ConfigFile,
  path: ProblemPath,
  ids: RuleIds,
): CheckedRules {
  const own = splitResult(parseRuleTable(table, ids));
  const inCode = getCodeRules(limiter);
  const isRepeated = ({ rule, field, found }: RuleProblem): boolean =>
    own.problems.some((other) => other.rule === rule && other.field === field && other.found === found);
  return {
    source: code ?? config,
    findOrigin(indexPath) {
      const at = toConfiguredPath(table, indexPath);
      const [name = "", field = ""] = at.map(String);
      const isChanged = table[name] !== inCode[name] && getDefinition(entries, name)?.[field] !== undefined;
      return code !== undefined && Object.hasOwn(inCode, name) && !isChanged
        ? { source: code, at: ["rules", ...at] }
        : { source: config, at: [...path, ...at] };
    },
    table,
    tables: toRawRules(table),
    limiters: limiter === undefined ? [] : [limiter],
    ...own,
    ...NO_FINDINGS,
    variables: problems
      .filter((problem) => !isRepeated(problem))
      .map((problem) => withHint({ ...problem, at: [...path, ...toConfiguredPath(entries, problem.at)] })),
  };
}

/** Reads a Worker's rules, from its code, the bundled files and the RULES variable. */
function readScopeRuleSets(
  scope: Deployment,
  source: ConfigFile,
  code: CodeAnalysis,
  { unread, wrangler }: Pick<RuleSetOptions, "unread" | "wrangler">,
): readonly ConfiguredRuleSet[] {
  const { env, isPreview, vars, assets } = scope;
  const raw = vars.RULES;
  const path = [...scope.at, "vars", "RULES", ...getWrapperPath(raw)];
  const { ids } = parseRuleIds(vars.RULE_IDS, epochMs(Date.now()));
  const limiters = code.sourceRules?.limiters ?? [];
  const { tables, includesVariable, rest } = listLimiterTables(code, raw);
  const sets: CheckedRules[] = [
    ...tables.map((table) => readLimiterRules(table, source, path, ids)),
    ...listAppliedFiles(code, raw).map((file) => ({
      ...readFileRules(file, ids),
      limiters: limiters.filter(mayReadFile),
    })),
  ];
  if (rest !== undefined) {
    const set = readRules(source, path, rest, ids);
    const readers = limiters.filter(
      (limiter) => !(includesVariable && tables.some((table) => table.limiter === limiter)),
    );
    if (!includesVariable || readers.length > 0) {
      sets.push({ ...set, limiters: readers });
    }
  }
  const isMissing = raw === undefined && findBundledRules(code) === undefined;
  const [first, ...others] = sets;
  const main = first ?? {
    ...readRules(source, path, undefined, ids),
    problems: isMissing ? [buildNoRulesProblem(unread)] : [],
    additions:
      isMissing && unread === undefined
        ? [{ into: scope.at, at: ["vars", "RULES"], value: STARTER_RULES }]
        : [],
  };
  const withScopeProblems = {
    ...main,
    variables: [
      ...main.variables,
      ...findUnparsedEntryProblems(raw, path, sets),
      ...findSizeProblems(raw).map((problem) => ({ ...problem, at: path })),
      ...findScopeVariableProblems(scope, code),
    ],
    // Missing bindings in previews must not block a deploy.
    bindings: isPreview
      ? []
      : [
          ...findBindingProblems(scope, { ...code, wrangler, tool: scope.tool }),
          ...findHubExportProblems(scope, code),
        ],
  };
  const served = scope.hasCode ? readServedAssets(assets, source.file) : undefined;
  const isOff = parseBoolean(vars.ENFORCE) === false;
  return [withScopeProblems, ...others].map((set) => ({ ...set, env, scope, isPreview, served, isOff }));
}

const mayReadFile = ({ unreadableNames }: SourceLimiter): boolean => unreadableNames === undefined;

/** An entry that changes a rule which is not a constant is in no set, but a typo in it would still stop the Worker. */
function findUnparsedEntryProblems(
  raw: unknown,
  path: ProblemPath,
  sets: readonly CheckedRules[],
): readonly RuleProblem[] {
  const entries = extractRules(raw);
  const names = isRuleTable(entries) ? Object.keys(entries) : [];
  const isParsed = (name: string): boolean => sets.some(({ table = {} }) => Object.hasOwn(table, name));
  return findStartupProblems({}, raw)
    .certain.filter(({ at }) => at.length > 0 && !isParsed(names[Number(at[0])] as string))
    .map((problem) => withHint({ ...problem, at: [...path, ...toConfiguredPath(entries, problem.at)] }));
}

/** A first rule for a project that has none. The user is expected to edit it. */
const STARTER_RULES = { all: { match: { path: "/**" }, limit: 100, window: "1m" } };

function buildNoRulesProblem(unread: string | undefined): RuleProblem {
  const reason = unread === undefined ? "" : ` (the Worker's code does not import ${unread})`;
  const found = `nothing${reason}`;
  const allowed = 'rules by name in the variable RULES, or in the option "rules" of createLimiter';
  return { rule: "RULES", field: "", found, allowed, at: [] };
}

/** If the rules are inside a field `rules` or `RULES` of the variable, returns that field. */
const getWrapperPath = (raw: unknown): readonly string[] =>
  isTable(raw) && extractRules(raw) !== raw ? [raw.rules === undefined ? "RULES" : "rules"] : [];

const splitResult = (parsed: ParsedRules): Pick<ConfiguredRuleSet, "rules" | "problems"> =>
  parsed.ok ? { rules: parsed.rules, problems: [] } : { rules: [], problems: parsed.problems.map(withHint) };

function findSizeProblems(rules: unknown): RuleProblem[] {
  const text = typeof rules === "string" ? rules : (JSON.stringify(rules) ?? "");
  const bytes = new TextEncoder().encode(text).length;
  if (bytes <= VARIABLE_BYTES_MAX) {
    return [];
  }
  const allowed = `at most ${VARIABLE_BYTES_MAX} bytes. A variable of a Worker cannot hold more, so move the rules into your code, or into a rules.json that it imports`;
  return [{ rule: "RULES", field: "", found: `${bytes} bytes as JSON`, allowed, at: [] }];
}
