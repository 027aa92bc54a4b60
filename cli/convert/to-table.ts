/** Turns the rules of a list into a table with the same behavior. It writes out what a table's defaults would change. */

import { isDeepStrictEqual } from "node:util";
import { quote } from "../../shared/quote.ts";
import { RuleIds } from "../../shared/rules/ids/rule-ids.ts";
import { listExceptions } from "../../shared/rules/matching/exceptions.ts";
import { EVERY_PATH } from "../../shared/rules/matching/path-pattern.ts";
import type { RuleTable } from "../../shared/rules/parsing/rule-table.ts";
import { parseRules, parseRuleTable, type Rule } from "../../shared/rules/rule.ts";
import { applyConfigChange, type ConfigChange } from "../config/edit/config-change.ts";
import type { SourceLimiter } from "../source/types.ts";

type Fields = Readonly<Record<string, unknown>>;

/** What happens to one rule of a list, apart from its name becoming its key. */
export interface RuleEdit {
  readonly name: string;
  /** The `match` that takes the place of the field `name`. */
  readonly match: unknown;
}

export interface Conversion {
  readonly edits: readonly RuleEdit[];
  /** Further changes. Their paths start with a rule's name. */
  readonly changes: readonly ConfigChange[];
  readonly table: RuleTable;
  readonly notes: readonly string[];
}

export const EVERY_REQUEST = { path: EVERY_PATH };

/** True unless the code is known to name the rules in all of this limiter's middlewares. */
export const mayApplyByMatch = ({ uses }: SourceLimiter): boolean =>
  uses.some(
    ({ kind, rules, appliesMatching }) =>
      appliesMatching === true || kind === "unknown" || (kind === "middleware" && rules === undefined),
  );

/** Returns the `match` for a rule that has none. In a list, such a rule covers every request. */
function chooseMatch(name: string, limiters: readonly SourceLimiter[] | undefined): unknown {
  if (limiters === undefined || limiters.some(mayApplyByMatch)) {
    return EVERY_REQUEST;
  }
  const uses = limiters.flatMap((limiter) => limiter.uses).filter(({ kind }) => kind !== "operation");
  const isForApi = uses.every(({ kind, rules }) => kind === "call" && rules?.includes(name) === false);
  return isForApi ? false : undefined;
}

/**
 * @param list valid rules
 * @param limiters all limiters of the Worker, or `undefined` if its code was not found
 */
export function convertList(
  list: readonly Fields[],
  limiters: readonly SourceLimiter[] | undefined,
): Conversion {
  const edits: RuleEdit[] = [];
  const changes: ConfigChange[] = [];
  const notes: string[] = [];
  const entries = list.map((raw) => {
    const { name: rawName, ...written } = raw;
    const name = String(rawName);
    const match = written.match === undefined ? chooseMatch(name, limiters) : undefined;
    edits.push({ name, match });
    const fields = match === undefined ? written : { match, ...written };
    const before = parseRules([raw], undefined, new RuleIds()).rules;
    const after = parseRuleTable({ [name]: fields }).rules;
    if (before.some(({ threshold }, index) => threshold !== after[index]?.threshold)) {
      changes.push({ at: [name, "exact"], value: false });
      notes.push(
        `the rule ${quote(name)} has exact = false, as before. Without that field it is exact, which is the better choice for a small limit or a long quota`,
      );
    }
    const excluded = findMethodsToExclude(before[0]);
    if (excluded !== undefined) {
      changes.push({ at: [name, "match", "not", "methods"], value: excluded });
      notes.push(
        `the rule ${quote(name)} leaves out HEAD requests in match.not, as before. It is better to limit them too, because most frameworks run the GET handler for them`,
      );
    }
    return [name, fields] as const;
  });
  return { edits, changes, notes, table: changes.reduce(applyConfigChange, Object.fromEntries(entries)) };
}

/** In a table, GET includes HEAD. Returns the `match.not.methods` that undoes this, if that is needed and possible. */
function findMethodsToExclude(rule: Rule | undefined): readonly string[] | undefined {
  if (rule === undefined || Array.isArray(rule.match.not)) {
    return undefined;
  }
  const { methods = [] } = rule.match;
  const [{ methods: excluded = [], ...others } = {}] = listExceptions(rule.match);
  const isNeeded = methods.includes("GET") && !methods.includes("HEAD") && !excluded.includes("HEAD");
  return isNeeded && Object.keys(others).length === 0 ? [...excluded, "HEAD"] : undefined;
}

/** Stands for every method that a rule does not list. */
const OTHER_METHOD = "";

/** Describes a rule so that two rules with the same behavior are equal. Ids are compared separately. */
function describeBehavior(rule: Rule, allMethods: readonly string[], isPathKnown: boolean): Fields {
  const {
    version: _version,
    stableId: _stableId,
    sharesId: _sharesId,
    exactUpTo: _exactUpTo,
    match,
    ...fields
  } = rule;
  const { methods, paths, not: _not, ...conditions } = match;
  const describeMethod = (method: string): unknown => {
    if (methods?.includes(method) === false) {
      return false;
    }
    const exceptions = listExceptions(match).flatMap(({ methods: excluded, ...exception }) =>
      excluded?.includes(method) === false ? [] : [exception],
    );
    return exceptions.every((exception) => Object.keys(exception).length > 0) && exceptions;
  };
  return { ...fields, conditions, paths: isPathKnown && paths, methods: allMethods.map(describeMethod) };
}

/**
 * Says how the table would behave differently from the list, and what to do. Returns `undefined` if it would not.
 * @param hasIds whether the list is deployed with the variable RULE_IDS
 */
export function findDifference(
  list: readonly Fields[],
  table: RuleTable,
  hasIds: boolean,
): string | undefined {
  const before = parseRules(list, undefined, hasIds ? new RuleIds() : undefined).rules;
  const after = parseRuleTable(table).rules;
  if (after.length !== before.length) {
    return "the rules cannot be written as a table";
  }
  const listed = [...before, ...after].flatMap(({ match }) => [
    ...(match.methods ?? []),
    ...listExceptions(match).flatMap((not) => not.methods ?? []),
  ]);
  const methods = [OTHER_METHOD, ...new Set(listed)];
  for (const [index, old] of before.entries()) {
    const next = after[index] as Rule;
    // A rule that code names covers every request of that code, with or without a path.
    const isPathKnown = list.some(({ name, match }) => name === old.name && match !== undefined);
    const [was, is] = [old, next].map((rule) => describeBehavior(rule, methods, isPathKnown)) as [
      Fields,
      Fields,
    ];
    const field = Object.keys({ ...was, ...is }).find((name) => !isDeepStrictEqual(was[name], is[name]));
    if (field === undefined) {
      continue;
    }
    const rule = `the rule ${quote(old.name)}${old.plan?.name === undefined ? "" : `, plan ${quote(old.plan.name)},`}`;
    const runIds = "run onecount ids";
    if (field === "methods") {
      return `${rule} would treat HEAD requests differently, because GET includes HEAD in a table. To accept that, ${hasIds ? "" : `${runIds}, `}add "HEAD" next to each "GET", and run this again`;
    }
    const advice = hasIds ? "" : `. To accept that, ${runIds}, and run this again`;
    return `${rule} would change its ${field} from ${quote(was[field])} to ${quote(is[field])}${advice}`;
  }
  return undefined;
}
