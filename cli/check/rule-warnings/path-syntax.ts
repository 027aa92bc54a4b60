/** Recognizes the syntax of other routers, of shell globs and of regular expressions in a path pattern. */
import type { Suspicion } from "../context/finding.ts";

const USE_NAME = 'Use ":name" to match one path segment';
const USE_ASTERISK = 'Use "*" alone to match the rest of the path';

/** The first entry that matches is reported. */
const SYNTAXES: readonly (readonly [syntax: RegExp, level: Suspicion["level"], advice: string])[] = [
  [/\\[dwsDWS]|\[[^\]]+\]|<[\w:.-]+>|\{[\w.-]+\}(?!\?)|(?<=\/)\{\w\w+:\w+\}(?!\?)/, "warning", USE_NAME],
  [/\{[^{}]*,[^{}]*\}|\||,(?= *\/)/, "warning", "Use a list of paths"],
  [
    /(?<=\/)\$$|\{\/?\*\w+\}|(?<=\/)\*(?:\w*path|splat|rest|slug|any|all|wildcard)$/i,
    "warning",
    USE_ASTERISK,
  ],
  [/\$$|(?<=^\/)\^/, "warning", "Remove it, because a pattern always matches the whole path"],
  // OData's paths really have the excluded segments.
  [
    /(?<=[/{])\$(?!(?:metadata|batch|count|value|ref|all|entity|query|each)\b)[a-zA-Z_]\w*/,
    "warning",
    `${USE_NAME}, or put a backslash before a "$" that the URL really has`,
  ],
  [
    /(?<=\/)\.(?=\*)/,
    "warning",
    'Use "*" instead of ".*", or put a backslash before the dot to match names that begin with one',
  ],
  [/\.(?=\*)/, "note", 'If ".*" is meant as a regular expression, use "*" instead'],
  [/(?<=\/\*)[a-zA-Z]\w*$/, "note", "If that is meant as the wildcard's name, remove it"],
];

/** In Express and nginx, a path such as `/api/` covers everything below it. It may also be a real page, such as `/login/`. */
export const findTrailingSlashes = (paths: readonly string[]): readonly Suspicion[] =>
  paths
    .filter((path) => /[^/*]\/$/.test(path) && !paths.some((other) => other.startsWith(`${path}*`)))
    .map((path) => ({
      level: "note",
      text: `${JSON.stringify(path)} matches no path below it. To include those, use ${JSON.stringify(`${path}*`)}`,
    }));

export function findForeignSyntax(path: string): Suspicion | undefined {
  // An escaped character is meant literally, unless it is a character class of regular expressions.
  const unescaped = path.replace(/\\./g, (pair) => (/[dws]/i.test(pair) ? pair : "~"));
  for (const [syntax, level, advice] of SYNTAXES) {
    const [found] = syntax.exec(unescaped) ?? [];
    if (found !== undefined) {
      return {
        level,
        text: `${JSON.stringify(path)} is matched literally, including ${JSON.stringify(found)}. ${advice}`,
      };
    }
  }
  return undefined;
}
