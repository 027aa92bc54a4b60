/**
 * Finds the rules that cover a request: by path and method, then by the other conditions.
 *
 * Paths are URLPattern patterns, see path-pattern.ts. Methods match exactly: a rule for GET does not cover
 * HEAD.
 *
 * All spellings of a path are compared in one form, and in doubt a rule matches, so that clients cannot avoid
 * a rule by another spelling. See path.ts.
 */
import type { ClientAddress } from "../request/address.ts";
import { isDisputed, readingsOf, strictReading } from "../request/path.ts";
import { isPreflight } from "../request/preflight.ts";
import type { Traits } from "../request/traits.ts";
import { type Condition, conditionsOf, planOf } from "./conditions.ts";
import { type Lists, listsOf } from "./lists.ts";
import { alternativesOf, GLOBSTAR, isLiteral, isOneSegment } from "./path-pattern.ts";
import { type PathTest, pathTest } from "./path-test.ts";
import { Counting } from "./requested.ts";
import type { Conditions, Rule } from "./rule.ts";
import { type ChangedModes, RuleSet } from "./rule-set.ts";

/** Segments are short: a loop takes less time than a call of `indexOf`. */
function segmentEnd(path: string, start: number): number {
  let end = start;
  while (end < path.length && path.charCodeAt(end) !== SLASH) end += 1;
  return end;
}

const SLASH = 0x2f;

/** Values by a segment of a path. Most segments that are not here are told by their first character, without being cut out and hashed. */
class BySegment<Value> {
  readonly all = new Map<string, Value>();
  /** One bit for each first character, modulo 32. */
  #firsts = 0;

  set(segment: string, value: Value): void {
    this.all.set(segment, value);
    this.#firsts |= 1 << segment.charCodeAt(0);
  }

  get(path: string, start: number, end: number): Value | undefined {
    const mayBeHere = start === end || (this.#firsts & (1 << path.charCodeAt(start))) !== 0;
    return mayBeHere ? this.all.get(path.slice(start, end)) : undefined;
  }
}

/** One path pattern of a rule, prepared for matching. */
interface Candidate {
  readonly index: number;
  readonly methods: readonly string[] | undefined;
  /** The pattern's segments. */
  readonly globs: readonly string[];
  /** `undefined` if the pattern matches every path. */
  readonly test: PathTest | undefined;
  /** The last segment, if it has no wildcards. */
  readonly last: string | undefined;
}

const NONE: readonly Candidate[] = [];
const inOrder = (a: Candidate, b: Candidate): number => a.index - b.index;

/** Candidates by the last segment of the requested path, in the order of the rules. */
class ByLast {
  readonly #others: readonly Candidate[];
  readonly #byLast = new BySegment<readonly Candidate[]>();

  constructor(candidates: readonly Candidate[] = []) {
    const ordered = [...candidates].sort(inOrder);
    this.#others = ordered.filter(({ last }) => last === undefined);
    for (const { last } of ordered)
      if (last !== undefined)
        this.#byLast.set(
          last,
          ordered.filter((other) => other.last === undefined || other.last === last),
        );
  }

  of(path: string): readonly Candidate[] {
    if (this.#byLast.all.size === 0) return this.#others;
    let start = path.length;
    while (start > 0 && path.charCodeAt(start - 1) !== SLASH) start -= 1;
    return this.#byLast.get(path, start, path.length) ?? this.#others;
  }
}

/** Merges two lists and keeps the order of the rules. */
function merged(some: readonly Candidate[], others: readonly Candidate[]): readonly Candidate[] {
  if (others.length === 0) return some;
  if (some.length === 0) return others;
  const all: Candidate[] = [];
  let at = 0;
  for (const one of some) {
    for (let other = others[at]; other !== undefined && other.index < one.index; other = others[++at])
      all.push(other);
    all.push(one);
  }
  for (; at < others.length; at++) all.push(others[at] as Candidate);
  return all;
}

/**
 * A tree of all patterns by their leading literal segments, with each list then divided by the last segment.
 * Rules that cannot match a path cost nothing. A lookup follows the path as far as the tree goes and returns
 * a prepared list. One more list is merged for each `:name` segment on the way.
 */
class Branch {
  readonly #longer = new BySegment<Branch>();
  /** Patterns that continue with a single non-literal segment. Its lists contain only its own candidates. */
  #any: Branch | undefined;
  /** Patterns that end here. */
  readonly #own: Candidate[] = [];
  /** Patterns that continue with any number of segments. */
  readonly #wild: Candidate[] = [];
  /** Candidates for paths that end here, and for those that continue outside the tree. */
  #here = new ByLast();
  #below = new ByLast();

  grow(candidate: Candidate, from = 0): void {
    const glob = candidate.globs[from];
    if (glob === undefined) this.#own.push(candidate);
    else if (isLiteral(glob)) {
      const branch = this.#longer.all.get(glob) ?? new Branch();
      this.#longer.set(glob, branch);
      branch.grow(candidate, from + 1);
    } else if (isOneSegment(glob)) {
      this.#any ??= new Branch();
      this.#any.grow(candidate, from + 1);
    } else this.#wild.push(candidate);
  }

  /**
   * Builds the lists once all patterns are added. Each branch also lists the wildcards of the branches above
   * it.
   */
  ripen(before: readonly Candidate[] = []): void {
    const wild = [...before, ...this.#wild];
    this.#below = new ByLast(wild);
    this.#here = new ByLast([...wild, ...this.#own]);
    for (const branch of this.#longer.all.values()) branch.ripen(wild);
    this.#any?.ripen();
  }

  /**
   * All candidates for one reading of a path, in the order of the rules. No other pattern matches.
   * @param from the start of the next segment
   */
  candidates(path: string, from = path === "/" ? path.length : 1): readonly Candidate[] {
    let branch: Branch = this;
    let others: readonly Candidate[] = NONE;
    for (let at = from; at < path.length; ) {
      if (branch.#longer.all.size === 0 && branch.#any === undefined)
        return merged(branch.#below.of(path), others);
      const end = segmentEnd(path, at);
      if (branch.#any !== undefined) others = merged(others, branch.#any.candidates(path, end + 1));
      const longer = branch.#longer.get(path, at, end);
      if (longer === undefined) return merged(branch.#below.of(path), others);
      branch = longer;
      at = end + 1;
    }
    return merged(branch.#here.of(path), others);
  }
}

/** Methods are case-sensitive. */
const covers = ({ methods, test }: Candidate, traits: Traits, path: string): boolean =>
  (methods === undefined || methods.includes(traits.method)) && (test === undefined || test(path));

/** True if the candidate covers every request. */
const isForAll = ({ methods, test }: Candidate): boolean => methods === undefined && test === undefined;

/** The rest of a rule, tested once method and path match. */
interface Prepared {
  /** Most rules have no further conditions. */
  readonly conditions: readonly Condition[];
  readonly except: ((traits: Traits, readings: readonly string[]) => boolean) | undefined;
  readonly lists: Lists | undefined;
  readonly counting: Counting;
  readonly missing: Rule["missing"];
  /** True if the rule covers every request with a matching method and path. */
  readonly isBare: boolean;
}

function prepare(rule: Rule): Prepared {
  const plan = planOf(rule);
  const conditions = [...conditionsOf(rule.match), ...(plan === undefined ? [] : [plan])];
  const { not } = rule.match;
  const except = not === undefined ? undefined : exceptionOf(not);
  const lists = listsOf(rule);
  const isBare = conditions.length === 0 && except === undefined && lists === undefined;
  return {
    conditions,
    except,
    lists,
    counting: new Counting(rule),
    missing: rule.missing,
    isBare: isBare && rule.missing === "ip",
  };
}

/** A request is excepted only if all readings of its path match. In doubt, the rule covers it. */
function exceptionOf(not: Conditions): Exclude<Prepared["except"], undefined> {
  const conditions = conditionsOf(not, true);
  const tests = not.paths?.flatMap((path) => alternativesOf(path, true).map(pathTest));
  return (traits, readings) => {
    if (not.methods !== undefined && !not.methods.includes(traits.method)) return false;
    if (!conditions.every((holds) => holds(traits))) return false;
    if (tests === undefined) return true;
    return readings.every((path) => tests.some((test) => test(path)));
  };
}

/** Adds a rule to the set, if the rest of its conditions hold. */
function extend(set: RuleSet, index: number, rule: Prepared, traits: Traits, client: ClientAddress): RuleSet {
  if (rule.isBare) return set.and(index);
  for (const holds of rule.conditions) if (!holds(traits)) return set;
  const admits = rule.lists?.(traits, client);
  if (admits !== undefined) return admits ? set : set.refusing(index);
  if (rule.missing === "ip" || !rule.counting.lacks(traits)) return set.and(index);
  // A preflight request carries nothing but its address, so a missing part is no reason to refuse it.
  if (rule.missing === "deny") return isPreflight(traits) ? set.and(index) : set.refusing(index);
  // A client must not avoid the rule by sending two different values.
  return rule.counting.isTorn(traits) ? set.and(index) : set;
}

/**
 * Returns the rules that cover a request.
 * @param client the request's address
 */
export type Matcher = (traits: Traits, client: ClientAddress) => RuleSet;

/**
 * Prepares the rules for many requests. The matcher never throws. Nothing is allocated for a normally spelled
 * path outside all rules.
 * @param enforce false makes every rule act as shadow
 */
export function compileMatcher(rules: readonly Rule[], enforce = true, modes?: ChangedModes): Matcher {
  const none = RuleSet.none(rules, enforce, modes);
  const prepared = rules.map(prepare);
  const all = rules.flatMap(({ match }, index) =>
    match.paths
      .flatMap((path) => alternativesOf(path))
      .map((globs): Candidate => {
        const every = globs.length === 1 && globs[0] === GLOBSTAR;
        const last = globs.at(-1);
        return {
          index,
          methods: match.methods,
          globs,
          test: every ? undefined : pathTest(globs),
          last: last !== undefined && isLiteral(last) ? last : undefined,
        };
      }),
  );
  if (prepared.every(({ isBare }) => isBare) && all.every(isForAll)) {
    const every = [...new Set(all.map(({ index }) => index))].reduce((set, index) => set.and(index), none);
    return () => every;
  }
  const tree = new Branch();
  for (const candidate of all) tree.grow(candidate);
  tree.ripen();
  const needsPath =
    all.some(({ test }) => test !== undefined) || rules.some(({ match }) => match.not?.paths !== undefined);
  /** For paths that origins read in several ways, each reading is looked up separately. */
  const covering = (readings: readonly string[], traits: Traits): readonly Candidate[] =>
    readings
      .flatMap((path) => tree.candidates(path).filter((candidate) => covers(candidate, traits, path)))
      .sort(inOrder);
  return (traits, client) => {
    // If all rules cover every path, the path is not read at all.
    const strict = needsPath ? strictReading(traits.pathname) : "/";
    const readings = needsPath && isDisputed(strict) ? readingsOf(strict) : undefined;
    let found = none;
    /** A rule with several paths can occur several times in a row. */
    let before = -1;
    for (const candidate of readings === undefined ? tree.candidates(strict) : covering(readings, traits)) {
      const { index } = candidate;
      if (index === before) continue;
      if (readings === undefined && !covers(candidate, traits, strict)) continue;
      before = index;
      const rule = prepared[index] as Prepared;
      if (rule.except?.(traits, readings ?? [strict]) === true) continue;
      found = extend(found, index, rule, traits, client);
    }
    return found;
  };
}
