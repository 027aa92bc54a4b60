/**
 * Finds the rules that cover a request: first by path and method, then by the other conditions.
 *
 * Paths are URLPattern patterns; see path-pattern.ts. Methods match exactly; rule-table.ts adds HEAD to a rule
 * for GET. A request with a method override is covered by the rules for either method.
 *
 * Paths are normalised before they are compared, and a rule matches if any reading of an ambiguous path
 * matches. Otherwise a client could bypass a rule by spelling the path differently. See `path.ts`.
 */

import type { ClientAddress } from "../../request/address.ts";
import type { RequestAttributes } from "../../request/attributes.ts";
import { listMethodOverrides } from "../../request/method-override.ts";
import {
  escapeStrayPercents,
  foldEscapedCase,
  getPathVariants,
  isAmbiguousPath,
  normalizePathStrict,
} from "../../request/path.ts";
import { isPrintableAscii } from "../../unicode.ts";
import { KeyExtractor, type Treatment } from "../keys/request-key.ts";
import type { Conditions, Rule } from "../rule.ts";
import { type ChangedModes, RuleSet } from "../rule-set.ts";
import { type Condition, compileConditions, compileLowestPlanCondition } from "./conditions.ts";
import { listExceptions } from "./exceptions.ts";
import { compilePathMatcher, type PathMatcher } from "./path-matcher.ts";
import { expandPattern, GLOBSTAR, isLiteral, isOneSegment } from "./path-pattern.ts";

/** Returns the index of the next slash, or the path's length. Segments are short, so a loop is faster than `indexOf`. */
function findSegmentEnd(path: string, start: number): number {
  let end = start;
  while (end < path.length && path.charCodeAt(end) !== SLASH) {
    end += 1;
  }
  return end;
}

const SLASH = 0x2f;

/**
 * A map keyed by path segment. Most misses are detected from the first character, without slicing and hashing
 * the segment.
 */
class SegmentMap<Value> {
  readonly all = new Map<string, Value>();
  /** One bit for each first character, modulo 32. */
  #firstCharMask = 0;

  set(segment: string, value: Value): void {
    this.all.set(segment, value);
    this.#firstCharMask |= 1 << segment.charCodeAt(0);
  }

  get(path: string, start: number, end: number): Value | undefined {
    const mayExist = start === end || (this.#firstCharMask & (1 << path.charCodeAt(start))) !== 0;
    return mayExist ? this.all.get(path.slice(start, end)) : undefined;
  }
}

/** One path pattern of a rule, compiled for matching. */
interface CompiledPattern {
  readonly index: number;
  readonly methods: readonly string[] | undefined;
  /** The pattern's segments. */
  readonly globs: readonly string[];
  /** `undefined` if the pattern matches every path. */
  readonly test: PathMatcher | undefined;
  /** The last segment, if it has no wildcards. */
  readonly last: string | undefined;
}

const NONE: readonly CompiledPattern[] = [];
const compareRuleOrder = (a: CompiledPattern, b: CompiledPattern): number => a.index - b.index;

/** Indexes patterns by their last segment. Each list is in rule order. */
class LastSegmentIndex {
  readonly #wildcardEndings: readonly CompiledPattern[];
  readonly #byLast = new SegmentMap<readonly CompiledPattern[]>();

  constructor(candidates: readonly CompiledPattern[] = []) {
    const ordered = [...candidates].sort(compareRuleOrder);
    this.#wildcardEndings = ordered.filter(({ last }) => last === undefined);
    for (const { last } of ordered) {
      if (last !== undefined) {
        this.#byLast.set(
          last,
          ordered.filter((other) => other.last === undefined || other.last === last),
        );
      }
    }
  }

  lookup(path: string): readonly CompiledPattern[] {
    if (this.#byLast.all.size === 0) {
      return this.#wildcardEndings;
    }

    let start = path.length;
    while (start > 0 && path.charCodeAt(start - 1) !== SLASH) {
      start -= 1;
    }
    return this.#byLast.get(path, start, path.length) ?? this.#wildcardEndings;
  }
}

/** Merges two lists and keeps the order of the rules. */
function mergeSorted(
  left: readonly CompiledPattern[],
  right: readonly CompiledPattern[],
): readonly CompiledPattern[] {
  if (right.length === 0) {
    return left;
  }
  if (left.length === 0) {
    return right;
  }

  const all: CompiledPattern[] = [];
  let position = 0;
  for (const candidate of left) {
    for (
      let other = right[position];
      other !== undefined && other.index < candidate.index;
      other = right[++position]
    ) {
      all.push(other);
    }
    all.push(candidate);
  }

  for (; position < right.length; position++) {
    all.push(right[position] as CompiledPattern);
  }
  return all;
}

/**
 * A trie of all patterns, keyed by their leading literal segments. Each node's patterns are then indexed by
 * their last segment. Rules that cannot match a path therefore cost nothing.
 *
 * A lookup follows the path as far as the trie goes and returns a precomputed list. It merges one more list
 * for each `:name` segment on the way.
 */
class PathTrie {
  readonly #literalChildren = new SegmentMap<PathTrie>();
  /**
   * The child for patterns that continue with one non-literal segment. It does not inherit the wildcards of
   * its ancestors.
   */
  #paramChild: PathTrie | undefined;
  /** Patterns that end here. */
  readonly #endingHere: CompiledPattern[] = [];
  /** Patterns that continue with any number of segments. */
  readonly #wildcardTails: CompiledPattern[] = [];
  /**
   * The candidates for paths that end at this node, and (`#fallbackIndex`) for paths that continue with no
   * matching child.
   */
  #exactIndex = new LastSegmentIndex();
  #fallbackIndex = new LastSegmentIndex();

  insert(candidate: CompiledPattern, from = 0): void {
    const glob = candidate.globs[from];
    if (glob === undefined) {
      this.#endingHere.push(candidate);
    } else if (isLiteral(glob)) {
      const node = this.#literalChildren.all.get(glob) ?? new PathTrie();
      this.#literalChildren.set(glob, node);
      node.insert(candidate, from + 1);
    } else if (isOneSegment(glob)) {
      this.#paramChild ??= new PathTrie();
      this.#paramChild.insert(candidate, from + 1);
    } else {
      this.#wildcardTails.push(candidate);
    }
  }

  /**
   * Builds the lists after all patterns have been inserted. Each node also lists the wildcard patterns of its
   * ancestors.
   */
  finalize(inherited: readonly CompiledPattern[] = []): void {
    const wildcards = [...inherited, ...this.#wildcardTails];
    this.#fallbackIndex = new LastSegmentIndex(wildcards);
    this.#exactIndex = new LastSegmentIndex([...wildcards, ...this.#endingHere]);
    for (const node of this.#literalChildren.all.values()) {
      node.finalize(wildcards);
    }
    this.#paramChild?.finalize();
  }

  /**
   * Returns all candidates for one reading of a path, in rule order. No other pattern can match.
   * @param from the start of the next segment
   */
  findCandidates(path: string, from = path === "/" ? path.length : 1): readonly CompiledPattern[] {
    let node: PathTrie = this;
    let paramCandidates: readonly CompiledPattern[] = NONE;

    for (let position = from; position < path.length;) {
      if (node.#literalChildren.all.size === 0 && node.#paramChild === undefined) {
        return mergeSorted(node.#fallbackIndex.lookup(path), paramCandidates);
      }

      const end = findSegmentEnd(path, position);
      if (node.#paramChild !== undefined) {
        paramCandidates = mergeSorted(paramCandidates, node.#paramChild.findCandidates(path, end + 1));
      }

      const child = node.#literalChildren.get(path, position, end);
      if (child === undefined) {
        return mergeSorted(node.#fallbackIndex.lookup(path), paramCandidates);
      }
      node = child;
      position = end + 1;
    }

    return mergeSorted(node.#exactIndex.lookup(path), paramCandidates);
  }
}

/** True if the pattern matches the path, and the request's method or one of its overrides. Methods are case-sensitive. */
const matchesRequest = (
  { methods, test }: CompiledPattern,
  attributes: RequestAttributes,
  path: string,
): boolean =>
  (test === undefined || test(path)) &&
  (methods === undefined ||
    methods.includes(attributes.method) ||
    listMethodOverrides(attributes).some((method) => methods.includes(method)));

/** True if the candidate covers every request. */
const matchesEveryRequest = ({ methods, test }: CompiledPattern): boolean =>
  methods === undefined && test === undefined;

/** The remaining conditions of a rule, which are tested once method and path match. */
interface CompiledRule {
  /** Most rules have no further conditions. */
  readonly conditions: readonly Condition[];
  readonly except: ((attributes: RequestAttributes, readings: readonly string[]) => boolean) | undefined;
  readonly extractor: KeyExtractor;
  /** True if the rule covers every request with a matching method and path. */
  readonly isUnconditional: boolean;
}

function compileRule(rule: Rule, _index: number, rules: readonly Rule[]): CompiledRule {
  const conditions = [...compileConditions(rule.match), ...compileLowestPlanCondition(rule, rules)];
  const exceptions = listExceptions(rule.match).map(compileException);
  const except: CompiledRule["except"] =
    exceptions.length > 1
      ? (attributes, readings) => exceptions.some((excludes) => excludes(attributes, readings))
      : exceptions[0];
  const extractor = new KeyExtractor(rule);
  const isUnconditional = conditions.length === 0 && except === undefined && extractor.countsAll;
  return { conditions, except, extractor, isUnconditional };
}

/**
 * `match.not` excludes a request only if all readings of its path and its method match. When in doubt, the
 * rule covers the request.
 */
function compileException(not: Conditions): Exclude<CompiledRule["except"], undefined> {
  const conditions = compileConditions(not, true);
  const tests = not.paths?.flatMap((path) => expandPattern(path, true).map(compilePathMatcher));
  const isExcluded = (method: string): boolean | undefined => not.methods?.includes(method);

  return (attributes, readings) => {
    const excludesMethods =
      !not.methods || (isExcluded(attributes.method) && listMethodOverrides(attributes).every(isExcluded));
    if (!excludesMethods) {
      return false;
    }
    if (!conditions.every((condition) => condition(attributes))) {
      return false;
    }
    if (tests === undefined) {
      return true;
    }
    return readings.every((path) => tests.some((test) => test(path)));
  };
}

/** Adds a rule to the set if the request meets its remaining conditions. */
function addIfMatching(
  set: RuleSet,
  index: number,
  rule: CompiledRule,
  attributes: RequestAttributes,
  client: ClientAddress,
  isBanned: NetworkCheck | undefined,
): RuleSet {
  if (rule.isUnconditional) {
    return set.withRule(index);
  }

  for (const condition of rule.conditions) {
    if (!condition(attributes)) {
      return set;
    }
  }
  if (!rule.extractor.isInPlan(attributes)) {
    return set;
  }
  return addRule(set, index, rule.extractor.screen(attributes, client), client, isBanned);
}

/** Adds a rule to a request's set if it counts or rejects the request. */
export function addRule(
  set: RuleSet,
  index: number,
  treatment: Treatment,
  client: ClientAddress | undefined,
  isBanned: NetworkCheck | undefined,
): RuleSet {
  if (treatment === "refused") {
    return set.withRejection(index);
  }
  if (treatment === "exempt") {
    return set.withAllowListed();
  }

  // A rule that skips the request still applies while the client's network is banned, because that ban needs no key.
  const applies = treatment === "counted" || (client && isBanned?.(index, client));
  return applies ? set.withRule(index) : set;
}

/** True if a rule rejects the network of this IP address. */
export type NetworkCheck = (ruleIndex: number, client: ClientAddress) => boolean;

/**
 * Returns the rules that cover a request.
 * @param client the client's IP address
 */
export type Matcher = (
  attributes: RequestAttributes,
  client: ClientAddress,
  isBanned?: NetworkCheck,
) => RuleSet;

/** Compiles each path of a rule. A path with optional parts expands to several patterns. */
const compilePatterns = ({ match }: Rule, index: number): readonly CompiledPattern[] =>
  match.paths
    .flatMap((path) => expandPattern(path))
    .map((globs): CompiledPattern => {
      const matchesAllPaths = globs.length === 1 && globs[0] === GLOBSTAR;
      const last = globs.at(-1);
      return {
        index,
        methods: match.methods,
        globs,
        test: matchesAllPaths ? undefined : compilePathMatcher(globs),
        last: last !== undefined && isLiteral(last) ? last : undefined,
      };
    });

function buildTrie(patterns: readonly CompiledPattern[]): PathTrie {
  const trie = new PathTrie();
  for (const pattern of patterns) {
    trie.insert(pattern);
  }
  trie.finalize();
  return trie;
}

const hasPathException = ({ match }: Rule): boolean =>
  listExceptions(match).some(({ paths }) => paths !== undefined);

const hasNonAsciiPath = ({ match }: Rule): boolean =>
  [match, ...listExceptions(match)].some(({ paths = [] }) => !paths.every(isPrintableAscii));

/** Returns the strict reading of a path. */
type Normalize = (path: string) => string;

const normalizeAndFold: Normalize = (path) => foldEscapedCase(normalizePathStrict(path));

/** Lists the ways in which origins can interpret a path. Returns `undefined` if `strict` is the only reading. */
function listReadings(path: string, strict: string, normalize: Normalize): readonly string[] | undefined {
  const escaped = path === strict ? path : escapeStrayPercents(path);
  if (escaped !== path) {
    return [strict, normalize(escaped)].flatMap(getPathVariants);
  }
  return isAmbiguousPath(strict) ? getPathVariants(strict) : undefined;
}

/**
 * Lists the readings of the parsed path, of the raw path, and of the raw path up to `#`. Some routers end the path there,
 * and others do not.
 */
const listRawReadings = (path: string, raw: string, normalize: Normalize): readonly string[] =>
  [...new Set([path, raw, ...raw.split("#", 1)])].flatMap((spelling) => {
    const strict = normalize(spelling);
    return listReadings(spelling, strict, normalize) ?? strict;
  });

/** Looks up each reading of a path separately, and returns the patterns that match any of them, in rule order. */
const matchReadings = (
  trie: PathTrie,
  readings: readonly string[],
  attributes: RequestAttributes,
): readonly CompiledPattern[] =>
  readings
    .flatMap((path) =>
      trie.findCandidates(path).filter((candidate) => matchesRequest(candidate, attributes, path)),
    )
    .sort(compareRuleOrder);

/**
 * Compiles the rules into a matcher. The matcher never throws. It allocates nothing for an already normalised
 * path that no rule covers.
 * @param enforce false puts every rule into shadow mode
 */
export function compileMatcher(rules: readonly Rule[], enforce = true, modes?: ChangedModes): Matcher {
  const none = RuleSet.empty(rules, enforce, modes);
  const compiledRules = rules.map(compileRule);
  const patterns = rules.flatMap(compilePatterns);

  // If the result does not depend on the request, compute it once.
  const isConstant =
    compiledRules.every(({ isUnconditional }) => isUnconditional) && patterns.every(matchesEveryRequest);
  if (isConstant) {
    const allRules = [...new Set(patterns.map(({ index }) => index))].reduce(
      (set, index) => set.withRule(index),
      none,
    );
    return () => allRules;
  }

  const trie = buildTrie(patterns);
  const needsPath = patterns.some(({ test }) => test !== undefined) || rules.some(hasPathException);
  const normalize: Normalize = rules.some(hasNonAsciiPath) ? normalizeAndFold : normalizePathStrict;

  return (attributes, client, isBanned) => {
    // If all rules cover every path, the path is not read at all.
    const path = needsPath ? attributes.pathname : "/";
    const strict = normalize(path);
    const raw = needsPath ? attributes.rawPath : undefined;
    const readings =
      raw === undefined ? listReadings(path, strict, normalize) : listRawReadings(path, raw, normalize);

    // The candidates for an ambiguous path are known to match. Those for a single reading are tested in the loop.
    const candidates =
      readings === undefined ? trie.findCandidates(strict) : matchReadings(trie, readings, attributes);

    let found = none;
    let previousIndex = -1;
    for (const candidate of candidates) {
      const { index } = candidate;
      // Test each rule once. A rule with several paths can occur several times in a row.
      if (index === previousIndex) {
        continue;
      }
      if (readings === undefined && !matchesRequest(candidate, attributes, strict)) {
        continue;
      }
      previousIndex = index;

      const rule = compiledRules[index] as CompiledRule;
      if (rule.except?.(attributes, readings ?? [strict]) === true) {
        continue;
      }
      found = addIfMatching(found, index, rule, attributes, client, isBanned);
    }
    return found;
  };
}
