/** Finds the rules to replay: those that `check` finds for one deployment. */

import { existsSync } from "node:fs";
import { parseTrustedProxies, type TrustedProxies } from "../../shared/request/proxies.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { parseBoolean } from "../../shared/rules/variables.ts";
import { analyzeCode } from "../check/bundled.ts";
import { checkSource, getRuleLists, type RuleList } from "../check/check.ts";
import { formatProblems } from "../check/format.ts";
import { findAdjacentRulesFile, readSource } from "../check/source.ts";
import { DEFAULT_DESTINATION, findRulesDestination, type RulesDestination } from "../propose/destination.ts";
import { formatCount } from "../terminal/columns.ts";
import { fail } from "../terminal/run.ts";
import { getDefaultConfigFile } from "../terminal/wrangler-files.ts";
import type { TrialLimit } from "./quota.ts";
import type { RuleTable } from "./rule-table.ts";

export interface Deployment {
  /** Where the rules come from, for display. */
  readonly from: string;
  readonly tables: readonly RuleTable[];
  /** False if the variable ENFORCE puts every rule into shadow mode. */
  readonly enforce: boolean;
  readonly secret: string | undefined;
  /** The variable RULE_IDS, with which the plans of a rule share a counter. */
  readonly ruleIds?: unknown;
  readonly proxies?: TrustedProxies | undefined;
  readonly home: RulesDestination;
}

/** The limit to replay if there are no rules. It applies per IP address. */
const DEFAULT_LIMIT: TrialLimit = { limit: 100 };
const DEFAULT_WINDOW = "1m";

/**
 * Reads the rules. Exits with an error if they are invalid.
 * @param file the value of `--rules`. Defaults to the file that `wrangler` reads in this folder, or to a
 *   default rule if there is none.
 * @param defaultLimit the limit of that default rule
 */
export function findRules(
  file: string | undefined,
  env: string | undefined,
  defaultLimit: TrialLimit = DEFAULT_LIMIT,
): Deployment {
  const path = file ?? getDefaultConfigFile();
  if (file === undefined && env === undefined && !existsSync(path))
    return {
      ...createDefaultDeployment(defaultLimit, "no configuration file was found"),
      proxies: getTrustedProxies(),
    };
  const source = readSource(path);
  if (source.rulesIn !== undefined && env !== undefined)
    fail(`--env ${env}: a rules file has no environments`);
  const code = source.rulesIn === undefined ? analyzeCode(source) : undefined;
  const unread = code?.files.length === 0 ? findAdjacentRulesFile(path) : undefined;
  const options = { env, code, unread };
  const lists = selectDeployedLists(getRuleLists(source, options), path);
  const proxies = getTrustedProxies(lists[0]?.vars);
  const home = findRulesDestination(source, lists[0]);
  // The project has no rules yet.
  const isNew = lists.every(({ tables, vars }) => tables.length === 0 && vars.RULES === undefined);
  if (file === undefined && isNew && source.rulesIn === undefined && code?.ownRules === undefined)
    return { ...createDefaultDeployment(defaultLimit, `${path} has no rules`), proxies, home };
  const { problems, ...report } = checkSource(source, options);
  const envProblems = problems.filter((problem) => problem.env === lists[0]?.env);
  if (envProblems.length > 0) {
    console.error(formatProblems(path, { ...report, problems: envProblems, bindings: [], warnings: [] }));
    const hint =
      isNew && code?.ownRules !== undefined
        ? ". To replay rules that are defined in code, copy them into a file and pass it: --rules rules.json"
        : "";
    fail(`${path}: ${formatCount(envProblems.length, "problem")}${hint}`);
  }
  const [{ vars = {}, env: envName } = {}] = lists;
  return {
    from: envName === undefined ? path : `${path}, environment ${envName}`,
    tables: lists.flatMap(({ tables }) => tables.filter(isTable)),
    enforce: parseBoolean(vars.ENFORCE ?? true) !== false,
    secret: typeof vars.KEY_SECRET === "string" ? vars.KEY_SECRET : undefined,
    ruleIds: vars.RULE_IDS,
    proxies,
    home,
  };
}

/**
 * The environment variable `TRUSTED_PROXIES` has priority, because a Worker's secrets are not in its
 * configuration file.
 */
export function getTrustedProxies(vars: RuleList["vars"] = {}): TrustedProxies | undefined {
  const { proxies, problems } = parseTrustedProxies(process.env.TRUSTED_PROXIES ?? vars.TRUSTED_PROXIES);
  for (const { name, found, allowed } of problems) fail(`${name}: expected ${allowed}, got ${found}`);
  return proxies;
}

/**
 * Returns the rule lists that are deployed together: those of the top level, or of the only environment that
 * has any.
 */
function selectDeployedLists(lists: readonly RuleList[], path: string): readonly RuleList[] {
  const names = [...new Set(lists.map(({ env }) => env))];
  const [first] = names;
  if (names.length > 1 && first !== undefined)
    fail(`${path} has rules for ${names.join(", ")}: choose one with --env NAME`);
  return lists.filter(({ env }) => env === first);
}

function createDefaultDeployment({ limit, window = DEFAULT_WINDOW }: TrialLimit, reason: string): Deployment {
  const table = { name: "all", limit, window };
  const parsed = parseRules([table]);
  if (!parsed.ok) fail(`--limit ${limit}/${window}: expected ${parsed.problems[0]?.allowed}`);
  return {
    from: `a default limit per IP address, because ${reason}`,
    tables: [table],
    enforce: true,
    secret: undefined,
    home: DEFAULT_DESTINATION,
  };
}
