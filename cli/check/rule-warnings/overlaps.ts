/**
 * Checks whether one rule counts every request that another rule counts. When in doubt, the result is false.
 */

import { findPartTraits } from "../../../shared/request/key-part-kinds.ts";
import { listExceptions } from "../../../shared/rules/matching/exceptions.ts";
import { compilePathMatcher } from "../../../shared/rules/matching/path-matcher.ts";
import { expandPattern, isLiteral } from "../../../shared/rules/matching/path-pattern.ts";
import type { Conditions, Rule } from "../../../shared/rules/rule.ts";

/** True if clients cannot influence the key, so the limit holds whatever they send. */
export const hasTrustedKey = ({ key }: Rule): boolean =>
  key.every((part) => findPartTraits(part)?.source === "connection");

/**
 * True if `wide` covers all requests of `narrow`. Only these cases are recognised, and all others return
 * false:
 * - equal paths, and paths below the literal prefix of a `/…/*` pattern
 * - lists of which one contains the other
 * - exceptions of `wide` that `narrow` has too, or that none of its requests can meet
 * - the same plan, or none in `wide`
 */
export function coversRule(wide: Rule, narrow: Rule): boolean {
  const { paths } = wide.match;
  return (
    narrow.match.paths.length > 0 &&
    narrow.match.paths.every((path) => paths.some((wider) => pathCovers(wider, path))) &&
    coversNonPathConditions(wide.match, narrow.match) &&
    listExceptions(wide.match).every(
      (not) =>
        isDisjoint(not, narrow.match) || listExceptions(narrow.match).some((own) => isDeepEqual(not, own)),
    ) &&
    isSubset(wide.allow, narrow.allow) &&
    (wide.plan === undefined || isDeepEqual(wide.plan, narrow.plan))
  );
}

/** True if an exception excludes no request that meets `match`. */
function isDisjoint(not: Conditions, match: Rule["match"]): boolean {
  const hasDisjointList = (["methods", "country", "asn"] as const).some((field) => {
    const excluded: readonly unknown[] | undefined = not[field];
    return excluded !== undefined && match[field]?.every((value) => !excluded.includes(value));
  });
  if (hasDisjointList || not.paths === undefined) {
    return hasDisjointList;
  }
  const patterns = match.paths.flatMap((path) => expandPattern(path));
  return not.paths
    .flatMap((path) => expandPattern(path, true))
    .every((excluded) => patterns.every((pattern) => isDisjointPath(excluded, pattern)));
}

/** Both arguments are the segments of a pattern. */
function isDisjointPath(excluded: readonly string[], pattern: readonly string[]): boolean {
  if (pattern.every(isLiteral)) {
    return !compilePathMatcher(excluded)(`/${pattern.join("/")}`);
  }
  if (excluded.every(isLiteral)) {
    return !compilePathMatcher(pattern)(`/${excluded.join("/")}`);
  }
  const at = pattern.findIndex((segment, index) => !isLiteral(segment) || segment !== excluded[index]);
  return isLiteral(pattern[at] as string) && isLiteral(excluded[at] as string);
}

/** True if every request that meets `narrow` also meets `wide`. When in doubt, the result is false. */
export const coversConditions = (wide: Conditions, narrow: Conditions): boolean =>
  coversNonPathConditions(wide, narrow) &&
  (wide.paths ?? ["*"]).some((wider) => (narrow.paths ?? ["*"]).every((path) => pathCovers(wider, path)));

/** Matches a pattern that is a literal prefix followed by `/*` or `/**`. */
const PREFIX_PATTERN = /^([\w.~/-]*\/)\*{1,2}$/;

function pathCovers(wide: string, narrow: string): boolean {
  const [wider, path] = [wide.toLowerCase(), narrow.toLowerCase()];
  if (wider === path || wider === "*" || wider === "/**") {
    return true;
  }
  const prefix = PREFIX_PATTERN.exec(wider)?.[1];
  return prefix !== undefined && (path.startsWith(prefix) || `${path}/` === prefix || prefix === "/");
}

function coversNonPathConditions(wide: Conditions, narrow: Conditions): boolean {
  const lists = (["methods", "hosts", "country", "asn"] as const).every((field) =>
    listCovers(wide[field], narrow[field]),
  );
  const tables = (["headers", "query"] as const).every((field) =>
    Object.entries(wide[field] ?? {}).every(([name, values]) => {
      const narrowValues = narrow[field]?.[name];
      return narrowValues !== undefined && (values.includes("*") || isSubset(narrowValues, values));
    }),
  );
  return lists && tables;
}

const listCovers = (wide: readonly unknown[] | undefined, narrow: readonly unknown[] | undefined): boolean =>
  wide === undefined || (narrow !== undefined && isSubset(narrow, wide));

/** Caches the Set for each list, because lists with thousands of entries are compared pairwise. */
const setCache = new WeakMap<readonly unknown[], ReadonlySet<unknown>>();

function isSubset(items: readonly unknown[], list: readonly unknown[]): boolean {
  const set = setCache.getOrInsertComputed(list, () => new Set(list));
  return items.every((item) => set.has(item));
}

/** Compares values regardless of the order of their fields. */
const isDeepEqual = (a: unknown, b: unknown): boolean => toSortedJson(a) === toSortedJson(b);

const toSortedJson = (value: unknown): string =>
  JSON.stringify(value, (_, inner: unknown) =>
    typeof inner === "object" && inner !== null && !Array.isArray(inner)
      ? Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)))
      : inner,
  ) ?? "";
