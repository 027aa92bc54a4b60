/** Adds "did you mean" hints to problems about an unknown field name or enum value. */

import { findNearestWord } from "../../../shared/nearest.ts";
import type { RuleProblem } from "../../../shared/rules/parsing/rule-problem.ts";

/** Extracts the field names and quoted values from a problem's `allowed` text. */
const ALLOWED_WORDS = /(?<=^one of .*)\b[a-z][\w-]+|(?<=")[A-Za-z][\w-]{2,}(?=")/g;

/** Appends a suggestion to the problem's `allowed` text, if there is a close match. */
export function withHint(problem: RuleProblem): RuleProblem {
  const { found, allowed, at } = problem;
  const input = found === "an unknown field" ? at.at(-1) : /^"([\w-]+)"$/.exec(found)?.[1];
  if (typeof input !== "string" || allowed.includes("Did you mean")) {
    return problem;
  }
  const word = findNearestWord(input, allowed.match(ALLOWED_WORDS) ?? []);
  return word === undefined ? problem : { ...problem, allowed: `${allowed}. Did you mean "${word}"?` };
}
