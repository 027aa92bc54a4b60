/** The rules to be tried: those that `check` finds, of one deployment. */
import { existsSync } from "node:fs";
import { readProxies, type TrustedProxies } from "../../shared/request/proxies.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { readSwitch } from "../../shared/rules/variables.ts";
import { readCode } from "../check/bundled.ts";
import { checkSource, type RuleList, ruleLists } from "../check/check.ts";
import { formatProblems } from "../check/format.ts";
import { readSource, rulesBeside } from "../check/source.ts";
import { fail } from "../cli/cli.ts";
import { count } from "../cli/columns.ts";
import { defaultFile } from "../cli/wrangler-place.ts";
import { type Home, homeOf, NEW_HOME } from "../propose/home.ts";
import type { Quota } from "./quota.ts";

/** A rule as it is written, by the names of its fields. */
export type Table = Readonly<Record<string, unknown>>;

export interface Deployment {
  /** Where the rules stand, for people. */
  readonly from: string;
  readonly tables: readonly Table[];
  /** False where the variable ENFORCE makes every rule a shadow. */
  readonly enforce: boolean;
  readonly secret: string | undefined;
  /** The variable RULE_IDS, with which the plans of a rule share a counter. */
  readonly ruleIds?: unknown;
  readonly proxies?: TrustedProxies | undefined;
  readonly home: Home;
}

/** What is tried where there are no rules: each client by its address. */
const NO_RULES: Quota = { limit: 100 };
const WINDOW = "1m";

/**
 * Reads the rules. Ends the command when there is something wrong with them.
 * @param file as it was named; by default the one that `wrangler` reads here, and where there is none a rule of our own
 * @param wanted what a rule of our own admits
 */
export function findRules(
  file: string | undefined,
  env: string | undefined,
  wanted: Quota = NO_RULES,
): Deployment {
  const path = file ?? defaultFile();
  if (file === undefined && env === undefined && !existsSync(path))
    return { ...ownRule(wanted, "there is no file of them here"), proxies: trustedBy() };
  const source = readSource(path);
  if (source.rulesIn !== undefined && env !== undefined)
    fail(`--env ${env}: a file of rules has no environments`);
  const code = source.rulesIn === undefined ? readCode(source) : undefined;
  const unread = code?.files.length === 0 ? rulesBeside(path) : undefined;
  const options = { env, code, unread };
  const lists = deployed(ruleLists(source, options), path);
  const proxies = trustedBy(lists[0]?.vars);
  const home = homeOf(source, lists[0]);
  // A project that is to get its first rule.
  const isNew = lists.every(({ tables, vars }) => tables.length === 0 && vars.RULES === undefined);
  if (file === undefined && isNew && source.rulesIn === undefined && code?.ownRules === undefined)
    return { ...ownRule(wanted, `${path} has none`), proxies, home };
  const { problems, ...report } = checkSource(source, options);
  const own = problems.filter((problem) => problem.env === lists[0]?.env);
  if (own.length > 0) {
    console.error(formatProblems(path, { ...report, problems: own, bindings: [], warnings: [] }));
    const hint =
      isNew && code?.ownRules !== undefined
        ? ". To try rules that are in code, copy them into a file and name it: --rules rules.json"
        : "";
    fail(`${path}: ${count(own.length, "problem")}${hint}`);
  }
  const [{ vars = {}, env: of } = {}] = lists;
  return {
    from: of === undefined ? path : `${path}, environment ${of}`,
    tables: lists.flatMap(({ tables }) => tables.filter(isTable)),
    enforce: readSwitch(vars.ENFORCE ?? true) !== false,
    secret: typeof vars.KEY_SECRET === "string" ? vars.KEY_SECRET : undefined,
    ruleIds: vars.RULE_IDS,
    proxies,
    home,
  };
}

/** `TRUSTED_PROXIES` of the environment comes first: a Worker's secret is in no file. */
export function trustedBy(vars: RuleList["vars"] = {}): TrustedProxies | undefined {
  const { proxies, problems } = readProxies(process.env.TRUSTED_PROXIES ?? vars.TRUSTED_PROXIES);
  for (const { name, found, allowed } of problems) fail(`${name} has ${found}: ${allowed} is allowed`);
  return proxies;
}

/** The lists that are deployed together: of the top level, or of the only environment that has some. */
function deployed(lists: readonly RuleList[], path: string): readonly RuleList[] {
  const names = [...new Set(lists.map(({ env }) => env))];
  const [first] = names;
  if (names.length > 1 && first !== undefined)
    fail(`${path} has rules for ${names.join(", ")}: choose one with --env NAME`);
  return lists.filter(({ env }) => env === first);
}

function ownRule({ limit, window = WINDOW }: Quota, why: string): Deployment {
  const table = { name: "all", limit, window };
  const parsed = parseRules([table]);
  if (!parsed.ok) fail(`--limit ${limit}/${window}: ${parsed.problems[0]?.allowed} is allowed`);
  return {
    from: `none, as ${why}: each client is counted by its address`,
    tables: [table],
    enforce: true,
    secret: undefined,
    home: NEW_HOME,
  };
}
