/** The rules that a deploy of one environment would have, as far as its files show them. */
import { quote } from "../../shared/quote.ts";
import { type CounterIdentity, identifyCounters } from "../../shared/rules/ids/counter-identity.ts";
import { parseRuleIds, RuleIds } from "../../shared/rules/ids/rule-ids.ts";
import { createVersionResolver } from "../../shared/rules/ids/rule-versions.ts";
import { isRuleTable } from "../../shared/rules/parsing/rule-table.ts";
import { extractRules } from "../../shared/rules/parsing/rules-text.ts";
import { formatProblem, parseRules } from "../../shared/rules/rule.ts";
import { formatVariableProblem } from "../../shared/rules/variables/variables.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { ConfigFile } from "../config/config-file.ts";
import { getFileRules } from "../config/config-file.ts";
import { readScopes, type Scope } from "../config/worker-config.ts";
import { analyzeCode } from "../source/analysis.ts";
import { findRuleOptions } from "../source/rule-options.ts";
import { addSourceRules } from "../source/rules-in-code.ts";
import { fail } from "../terminal/run.ts";
import { listLimiterTables } from "./limiter-tables.ts";

export interface Project {
  readonly scope: Scope;
  readonly code: ReturnType<typeof addSourceRules>;
  readonly rules: readonly CounterIdentity[];
  /** The rules in the list form, as they would be without RULE_IDS. */
  readonly rulesWithoutIds: readonly CounterIdentity[];
  /** False if the environment has no rules. */
  readonly hasRules: boolean;
  /** True if rules are in the list form, or may be. Adding RULE_IDS changes the ids of such rules. */
  readonly hasLists: boolean;
  readonly ids: RuleIds | undefined;
  /** The ids of the rules of `createLimiter`, which are stable also without RULE_IDS. `undefined` if the code does not call it. */
  readonly limiterIds: RuleIds | undefined;
  readonly problems: readonly string[];
  /** How many places in the code pass the option `rules`. */
  readonly optionCount: number;
  /** Why the Worker may have more rules than these; `undefined` if it has none. */
  readonly unreadable: string | undefined;
  /**
   * Why the rules' versions without RULE_IDS depend on how the code runs; `undefined` if the files alone
   * determine them.
   */
  readonly uncertain: string | undefined;
  /** One message for each plan whose burst changes when RULE_IDS is added. */
  readonly rescaledPlans: readonly string[];
}

/** Reads the code that an environment deploys. */
export function readCode(source: ConfigFile, { main }: Scope): ReturnType<typeof addSourceRules> {
  return addSourceRules(source.file, analyzeCode(source, main));
}

export function readProject(
  source: ConfigFile,
  scope: Scope,
  now: EpochMs,
  code: ReturnType<typeof readCode> = readCode(source, scope),
): Project {
  const { sourceRules } = code;
  const { RULES: variable } = scope.vars;
  const options = findRuleOptions(code);
  const { tables: limiterTables, includesVariable } = listLimiterTables(code, variable);
  // Use the same order as the Worker: rules from code come before the RULES variable. If the variable is set,
  // it replaces a rules file that is only a fallback.
  const configured = [
    ...code.files
      .filter(({ isOption }) => isOption || variable === undefined)
      .map((file) => getFileRules(file.source))
      .filter((rules) => typeof rules !== "object" || Object.keys(Object(rules)).length > 0),
    ...(variable === undefined || includesVariable ? [] : [extractRules(variable)]),
  ];
  const tablesInCode = sourceRules.lists.filter((list) => isRuleTable(getFileRules(list.source)));
  const tables = [
    ...limiterTables.map(({ table }) => table),
    ...tablesInCode.flatMap((list) => (list.isCreateLimiter ? [] : [getFileRules(list.source)])),
    ...configured.filter(isRuleTable),
  ];
  const lists = configured.filter((rules) => !isRuleTable(rules));
  const { ids, problems: idProblems } = parseRuleIds(scope.vars.RULE_IDS, now);
  const versions = createVersionResolver();
  const tableIds = ids ?? new RuleIds();
  const parsed = [
    ...tables.map((list) => ({ list, result: parseRules(list, undefined, tableIds) })),
    ...lists.map((list) => ({ list, result: parseRules(list, versions, ids) })),
  ];
  // The versions of other rules in code depend on how the code runs, so those count as unreadable.
  const inCodeOptions = options.filter(({ isFile }) => !isFile);
  const isFullyRead =
    sourceRules.unreadable.length === 0 &&
    Math.max(inCodeOptions.length, sourceRules.lists.length) === tablesInCode.length;
  const inCode = isFullyRead ? undefined : inCodeOptions[0];
  const inFunction = options.find(({ isFile, isInFunction }) => isFile && isInFunction && lists.length > 0);
  const isVisible = code.files.length > 0 || (code.usesPackage === true && code.uncalled === undefined);
  const rulesWithoutIds = lists.flatMap((list) => identifyCounters(list, parseRules(list, versions).rules));
  const parsedSeparately = lists.flatMap((list) => identifyCounters(list, parseRules(list).rules));
  const hasDuplicates = JSON.stringify(rulesWithoutIds) !== JSON.stringify(parsedSeparately);
  return {
    scope,
    code,
    rules: parsed.flatMap(({ list, result }) => identifyCounters(list, result.rules)),
    rulesWithoutIds,
    hasRules: parsed.length > 0 || options.length > 0,
    hasLists:
      lists.length > 0 ||
      (inCode !== undefined &&
        (sourceRules.limiters?.some(({ creator }) => creator !== "createLimiter") ?? true)),
    ids,
    limiterIds: sourceRules.callsCreateLimiter ? tableIds : undefined,
    problems: [
      ...limiterTables.flatMap(({ problems }) => problems.map(formatProblem)),
      ...parsed.flatMap(({ result }) => (result.ok ? [] : result.problems.map(formatProblem))),
      ...idProblems.map(formatVariableProblem),
    ],
    optionCount: options.length,
    unreadable:
      inCode !== undefined
        ? `${inCode.module} has rules in code`
        : isVisible
          ? undefined
          : "the code that creates the limiter was not found, and it may have rules of its own",
    uncertain:
      inFunction !== undefined
        ? `${inFunction.module} passes its rules inside a function`
        : hasDuplicates
          ? "two lists have equal rules under different names"
          : undefined,
    rescaledPlans: lists.flatMap(findRescaledPlans),
  };
}

/**
 * Reads the environment `env`. Without `env`, reads the top level if it has rules, and otherwise the only
 * environment that has rules.
 */
export function chooseProject(source: ConfigFile, env: string | undefined, now: EpochMs): Project {
  const scopes = readScopes(source.config).filter(({ isPreview }) => !isPreview);
  const selectedScope = scopes.find((scope) => scope.env === env);
  if (selectedScope === undefined) {
    return fail(`there is no environment ${quote(env)} in ${source.file}`);
  }
  const project = readProject(source, selectedScope, now);
  if (project.hasRules || env !== undefined) {
    return project;
  }
  const others = scopes.map((scope) => readProject(source, scope, now)).filter(({ hasRules }) => hasRules);
  if (others.length > 1) {
    fail(
      `${source.file} has rules for ${others.map(({ scope }) => scope.env).join(", ")}. Choose the deployed one with --env NAME`,
    );
  }
  return others[0] ?? project;
}

function findRescaledPlans(list: unknown): readonly string[] {
  const before = parseRules(list).rules;
  return parseRules(list, undefined, new RuleIds()).rules.flatMap(({ name, plan, burst }, index) => {
    const old = before[index]?.burst;
    return old === burst
      ? []
      : `rule ${quote(name)}, plan ${quote(plan?.name)}: the burst changes from ${old} to ${burst}`;
  });
}

/** `the top level`, `environment "live"`, or the previews of either. */
export function describeScope({ env, isPreview }: Scope): string {
  const name = env === undefined ? "the top level" : `environment ${quote(env)}`;
  return isPreview ? `the previews of ${name}` : name;
}
