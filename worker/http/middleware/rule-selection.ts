import { compileMatcher, type Matcher } from "../../../shared/rules/matching/match.ts";
import { EVERY_PATH } from "../../../shared/rules/matching/path-pattern.ts";
import { getConfiguredName } from "../../../shared/rules/rule.ts";
import type { RuleSet } from "../../../shared/rules/rule-set.ts";
import type { Limiter } from "../../engine/limiter.ts";

export interface RuleSelection {
  /** These rules apply. One with `match = false` then covers every request. */
  readonly named: readonly string[];
  /** True if all other rules apply too, to the requests that they match. */
  readonly keepsOthers: boolean;
  readonly skipped: readonly string[];
}

export const ALL_RULES: RuleSelection = { named: [], keepsOthers: true, skipped: [] };

/** True if the limiter's own matcher finds the selected rules. */
export const isAllRules = ({ named, keepsOthers, skipped }: RuleSelection): boolean =>
  keepsOthers && named.length === 0 && skipped.length === 0;

/**
 * Bounds the cache, because requests can cause many combinations of skipped rules. Further matchers are
 * compiled on each use.
 */
const MATCHERS_MAX = 256;

/** Keyed by the limiter's empty set, which is replaced whenever a temporary change alters a rule's mode. */
const matchers = new WeakMap<RuleSet, Map<string, Matcher>>();

export function getMatcher(limiter: Limiter, selection: RuleSelection): Matcher {
  const cache = matchers.get(limiter.noRules) ?? new Map<string, Matcher>();
  matchers.set(limiter.noRules, cache);

  const id = `${selection.keepsOthers} ${selection.named} ${selection.skipped}`;
  const match = cache.get(id) ?? compileSelection(limiter, selection);
  if (cache.size < MATCHERS_MAX) {
    cache.set(id, match);
  }
  return match;
}

function compileSelection(
  { rules, noRules, clients }: Limiter,
  { named, keepsOthers, skipped }: RuleSelection,
): Matcher {
  const selectPaths = (name: string, paths: readonly string[]): readonly string[] => {
    if (skipped.includes(name)) {
      return [];
    }
    if (named.includes(name)) {
      return paths.length === 0 ? [EVERY_PATH] : paths;
    }
    return keepsOthers ? paths : [];
  };

  const copies = rules.map((rule) => ({
    ...rule,
    match: { ...rule.match, paths: selectPaths(getConfiguredName(rule), rule.match.paths) },
  }));
  const match = compileMatcher(copies, true, clients.modes);

  // The limiter compares rules by identity, so the set is rebuilt from the originals.
  return (attributes, client, isBanned) => {
    const { indexes, refusedBy, isAllowListed } = match(attributes, client, isBanned);
    const set = (isAllowListed ? noRules.withAllowListed() : noRules).withRules(indexes);
    return refusedBy === undefined ? set : set.withRejection(copies.indexOf(refusedBy));
  };
}
