/**
 * Finds rules that a client can bypass with a format suffix. Some origins treat `/login.json` like `/login`.
 */

import { quote } from "../../../shared/quote.ts";
import { compilePathMatcher } from "../../../shared/rules/matching/path-matcher.ts";
import { expandPattern, isLiteral } from "../../../shared/rules/matching/path-pattern.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { DEMO_PATH } from "../../config/rule-forms.ts";
import type { Check } from "../context/check-types.ts";

/** Appends an optional format suffix to the path pattern. */
const addFormatSuffix = (path: string): string => `${path.replace(/\/+$/, "")}{.:format}?`;

/** Returns the rule's first path that ends in a literal segment and is not covered with a format suffix. */
function findUncoveredPath({ match }: Rule): string | undefined {
  const tests = match.paths.flatMap((path) => expandPattern(path).map(compilePathMatcher));
  return match.paths.find((path) =>
    expandPattern(path).some((segments) => {
      const last = segments.at(-1);
      if (last === undefined || !isLiteral(last) || last.includes(".")) {
        return false;
      }
      const jsonPath = `/${segments.map((segment) => (isLiteral(segment) ? segment : "x")).join("/")}.json`;
      return !tests.some((covers) => covers(jsonPath));
    }),
  );
}

/** Returns one note for all such rules, with the first rule as the example. */
export function buildFormatSuffixNotes(rules: readonly Rule[]): readonly string[] {
  const found = new Map<string, string>();
  for (const rule of rules) {
    const path = found.has(rule.name) ? undefined : findUncoveredPath(rule);
    if (path !== undefined) {
      found.set(rule.name, path);
    }
  }
  const [first] = found;
  if (first === undefined) {
    return [];
  }
  const [name, path] = first;
  const others = found.size === 1 ? "" : ` and ${found.size - 1} more`;
  return [
    `format suffixes such as .json, which some origins serve as the same page, are not covered by the rule ${quote(name)} on ${quote(path)}${others}; use ${quote(addFormatSuffix(path))} to cover them, unless your router matches only the exact path`,
  ];
}

export const formatSuffixCheck: Check = {
  codes: {},
  run: ({ rules }) => ({
    notes: buildFormatSuffixNotes(rules.filter(({ match }) => !match.paths[0]?.endsWith(DEMO_PATH))),
  }),
};
