/** Warns about a route's limit that no client reaches, because a rule for more paths has a lower one. */
import { listExceptions } from "../../../shared/rules/matching/exceptions.ts";
import { EVERY_PATH } from "../../../shared/rules/matching/path-pattern.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleUse, SourceLimiter } from "../../source/types.ts";
import type { Finding } from "../context/finding.ts";
import type { RuleWithPlans } from "../context/rule-groups.ts";
import { isCappedBy } from "./redundant-rules.ts";

/** Stands for the path of a route that names its rule. Only a rule for all paths covers it. */
const UNKNOWN_ROUTE = "/:route";

export function findUnreachableLimit(
  route: RuleWithPlans,
  all: readonly RuleWithPlans[],
): readonly Finding<"limit-unreachable">[] {
  const cap = all.find(({ rules }) =>
    route.rules.every((rule) => rules.some((other) => isCappedBy(rule, other))),
  );
  return cap === undefined
    ? []
    : [{ kind: "limit-unreachable", at: [], text: describeCap(route.rules[0], cap.rules[0]) }];
}

/** Compares only rules that middlewares apply to the same requests, without functions that change how they count. */
export function findUnreachableLimitInCode(
  route: RuleWithPlans,
  all: readonly RuleWithPlans[],
  limiters: readonly SourceLimiter[],
): readonly Finding<"limit-unreachable">[] {
  const listPlainUses = (entry: RuleWithPlans): readonly RuleUse[] => {
    const applying = limiters.flatMap(({ uses }) => uses).filter((use) => mayApply(use, entry));
    return applying.every(
      ({ rules, rulesWithFunctions }) => rules && rulesWithFunctions?.includes(entry.name) === false,
    )
      ? applying
      : [];
  };
  const routeUses = listPlainUses(route);
  if (routeUses.length === 0) {
    return [];
  }
  const wider = all.filter((other) => {
    // The exception may be this very route.
    if (!hasMatch(route) && listExceptions(other.rules[0].match).some(({ paths }) => paths)) {
      return false;
    }
    const uses = listPlainUses(other);
    const isSiteWide = uses.some(
      ({ name, appliesMatching }) => name === "protect" || (appliesMatching && hasMatch(other)),
    );
    return routeUses.every((use) =>
      uses.includes(use) ? hasMatch(route) : isSiteWide && use.name !== "protect",
    );
  });
  return findUnreachableLimit(
    withDefaultPath(route, UNKNOWN_ROUTE),
    wider.map((other) => withDefaultPath(other, EVERY_PATH)),
  );
}

const hasMatch = ({ rules }: RuleWithPlans): boolean => rules[0].match.paths.length > 0;

const mayApply = ({ kind, rules, appliesMatching }: RuleUse, entry: RuleWithPlans): boolean =>
  kind !== "operation" &&
  (rules?.includes(entry.name) !== false || (appliesMatching === true && hasMatch(entry)));

function withDefaultPath(entry: RuleWithPlans, path: string): RuleWithPlans {
  const addPath = (rule: Rule): Rule => ({ ...rule, match: { paths: [path] } });
  const [first, ...plans] = entry.rules;
  return hasMatch(entry) ? entry : { ...entry, rules: [addPath(first), ...plans.map(addPath)] };
}

function describeCap({ limit, match }: Rule, cap: Rule): string {
  const name = JSON.stringify(cap.name);
  const place = cap.match.not === undefined ? "" : ", as a separate item of a list";
  return `the limit ${limit} cannot be reached, because the rule ${name} also counts these requests and rejects them first. To exempt the route, add ${describeException(match)} to match.not of ${name}${place}`;
}

/** The exception needs all conditions of the route. Otherwise some requests would have no limit at all. */
function describeException({ paths, not: _, ...conditions }: Rule["match"]): string {
  if (Object.keys(conditions).length > 0) {
    return "the conditions of this rule's match";
  }
  return paths[0] === UNKNOWN_ROUTE
    ? "its path"
    : `{ path = ${JSON.stringify(paths.length === 1 ? paths[0] : paths)} }`;
}
