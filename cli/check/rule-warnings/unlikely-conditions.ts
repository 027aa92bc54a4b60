/** Finds conditions that a request could meet, but that the requests of real clients probably do not. */
import { listExceptions } from "../../../shared/rules/matching/exceptions.ts";
import type { ProblemPath } from "../../../shared/rules/parsing/rule-problem.ts";
import { parseHeaderEntry } from "../../../shared/rules/parsing/rule-schema.ts";
import type { Conditions, Rule } from "../../../shared/rules/rule.ts";
import type { Suspicion } from "../context/finding.ts";
import { findPartialHeader } from "./partial-headers.ts";
import { findForeignSyntax, findTrailingSlashes } from "./path-syntax.ts";

type UnlikelyCondition = Suspicion & { readonly at: ProblemPath };

export function findUnlikelyConditions(
  { match, deny }: Rule,
  plans: readonly Rule[],
): readonly UnlikelyCondition[] {
  return [
    ...checkConditions(match, ["match"]),
    ...listExceptions(match).flatMap((not, index) =>
      checkConditions(not, Array.isArray(match.not) ? ["match", "not", index] : ["match", "not"]),
    ),
    ...plans.flatMap(({ plan }) =>
      plan?.name !== undefined && plan.like === undefined && plan.by.startsWith("header:")
        ? checkHeader(
            plan.by.slice("header:".length),
            plan.name,
            ["limits", plan.name],
            "Put a pattern under limits.like",
          )
        : [],
    ),
    ...deny.flatMap((entry, index) => {
      const header = parseHeaderEntry(entry);
      const advice = 'To reject by a pattern, use a rule with limit = 0 and { like = "…" } in match.headers';
      return header === undefined ? [] : checkHeader(header.name, header.value, ["deny", index], advice);
    }),
  ];
}

const checkConditions = (
  { paths = [], headers = {} }: Conditions,
  at: ProblemPath,
): readonly UnlikelyCondition[] => [
  ...[...paths.flatMap((path) => findForeignSyntax(path) ?? []), ...findTrailingSlashes(paths)].map(
    (found) => ({ ...found, at: [...at, "path"] }),
  ),
  ...Object.entries(headers).flatMap(([name, values]) =>
    (values.includes("*") ? [] : values).flatMap((value) =>
      checkHeader(name, value, [...at, "headers", name], `Use { like = ${JSON.stringify(`*${value}*`)} }`),
    ),
  ),
];

function checkHeader(
  name: string,
  value: string,
  at: ProblemPath,
  advice: string,
): readonly UnlikelyCondition[] {
  const found = findPartialHeader(name, value);
  return found === undefined ? [] : [{ level: found.level, at, text: `${found.text}. ${advice}` }];
}
