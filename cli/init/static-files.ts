/**
 * Finds the paths that static assets serve before the Worker runs, and the patterns that `run_worker_first`
 * needs to prevent that.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { normalizePathStrict } from "../../shared/request/path.ts";
import { compilePathMatcher } from "../../shared/rules/path-matcher.ts";
import { expandPattern } from "../../shared/rules/path-pattern.ts";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { readServedAssets } from "../check/assets.ts";
import type { Assets } from "../check/worker-config.ts";

/** Whether a static asset matches a path or path pattern. */
export function matchesAsset(path: string, assets: Assets, folder: string): boolean {
  const tests = expandPattern(path).map(compilePathMatcher);
  const matches = (other: string): boolean => tests.some((test) => test(normalizePathStrict(other)));
  const files = readServedAssets({ ...assets, workerFirst: false }, folder)?.files;
  if (files !== undefined) return [...files.keys()].some(matches);
  // The assets have not been built yet. Vite builds a home page only from an index.html next to the
  // configuration.
  return matches("/") && (assets.directory !== undefined || existsSync(join(folder, "index.html")));
}

/**
 * Converts the rules' paths to `run_worker_first` patterns, and omits those that overlap with existing
 * entries.
 */
export function findWorkerFirstPatterns(
  rules: unknown,
  { workerFirst: first, answersNavigation }: Assets,
): readonly WorkerFirstPattern[] {
  if (first === true) return [];
  const existing = Array.isArray(first) ? first : [];
  // When a fallback page serves unknown paths, creating the list would stop all unlisted paths from reaching
  // the Worker.
  if (answersNavigation && existing.length === 0) return [];
  const rulePaths = (Array.isArray(rules) ? rules : []).flatMap(getRulePaths);
  return rulePaths
    .map((path) => ({ path, pattern: toWranglerPattern(path) }))
    .filter(
      ({ pattern }, index, all) =>
        pattern !== "/*" &&
        pattern.startsWith("/") &&
        !existing.some((entry) => covers(entry, pattern) || covers(pattern, entry)) &&
        !all.some((other, otherIndex) =>
          other.pattern !== pattern ? covers(other.pattern, pattern) : otherIndex < index,
        ),
    );
}

export interface WorkerFirstPattern {
  /** The path as written in the rule. */
  readonly path: string;
  readonly pattern: string;
}

const getRulePaths = (rule: unknown): readonly string[] => {
  const path = isTable(rule) && isTable(rule.match) ? rule.match.path : undefined;
  return [path].flat().filter((value) => typeof value === "string");
};

/** Converts a rule's path to the syntax of `run_worker_first`, whose only wildcard is `*`. */
const toWranglerPattern = (path: string): string =>
  path
    .replace(/[{(\\].*$/, "*")
    .replace(/:\w+/g, "*")
    .replace(/\*+/g, "*");

/** Whether `pattern` makes `other` redundant. Wrangler rejects a list that contains a redundant pattern. */
const covers = (pattern: string, other: string): boolean =>
  pattern === other || (pattern.endsWith("*") && other.startsWith(pattern.slice(0, -1)));
