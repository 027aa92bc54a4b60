/**
 * Parses the path pattern of a rule. It supports the subset of URLPattern's pathname syntax
 * (https://urlpattern.spec.whatwg.org) that can be matched in a single pass over a path. Regular expressions
 * and repeated groups are not supported, because a client could choose a path that takes too long to match
 * (ReDoS).
 *
 *    *           zero or more characters, including `/`
 *    :name       one or more characters except `/`
 *    /:name+     one or more segments
 *    /:name*     zero or more segments, like `/**` and `/*?`
 *    {…}  {…}?   a group, and an optional group; `:name?` is also optional
 *    \x          the character x
 *
 * Optional parts are expanded, so one pattern becomes several patterns without optional parts.
 */
import { escapeNonAscii, foldEscapedCase } from "../../request/path.ts";
import { hasUnicodeCharacter } from "../../unicode.ts";

/** The maximum length of a rule's path. With wildcards, the work for each request grows with this length. */
export const RULE_PATH_MAX = 256;
/**
 * The maximum number of patterns that one path may expand to. Each optional part doubles the number, and each
 * pattern is matched separately.
 */
export const PATH_ALTERNATIVES_MAX = 16;
/** A path with more wildcards is treated as a mistake, because it would be too complex to understand. */
export const PATH_WILDCARDS_MAX = 32;
/** Matches every path. */
export const EVERY_PATH = "/**";

/** Wildcards are replaced with control characters, which are not valid in a configured pattern. */
export const ANY = "\u0001";
export const NAME = "\u0002";
/**
 * Stands for `/:name+`. As a whole segment, it matches one or more segments. Before other text, it matches
 * everything up to that text.
 */
export const SEGMENTS = "\u0003";
/** As a whole segment, it matches zero or more segments. */
export const GLOBSTAR = "\u0004";

const WILDCARDS = [ANY, NAME, SEGMENTS, GLOBSTAR];
/** A run of `*` means the same as a single one. */
const REPEATED_ANY = new RegExp(`${ANY}+`, "g");

/** True if a segment has no wildcards. */
export const isLiteral = (segment: string): boolean =>
  !WILDCARDS.some((wildcard) => segment.includes(wildcard));

/** True if a segment matches exactly one segment of a path. */
export const isOneSegment = (segment: string): boolean =>
  ![ANY, SEGMENTS, GLOBSTAR].some((wildcard) => segment.includes(wildcard));

/** The message completes a sentence about the pattern. */
class PatternError extends Error {}

/** A piece of a pattern, with wildcards replaced. */
interface PatternPart {
  readonly text: string;
  readonly isOptional: boolean;
}

/** A name has the syntax of a JavaScript identifier. */
const isNameCharacter = (character: string, isFirst: boolean): boolean =>
  (isFirst ? /[$_a-zA-Z]/ : /[$\w]/).test(character) ||
  hasUnicodeCharacter(character, isFirst ? "\\p{ID_Start}" : "\\p{ID_Continue}");

const REGEXP_MESSAGE = 'which has a regular expression "(…)" that a client could make very slow';
const REPEATED_GROUP_MESSAGE = 'which has a repeated group "{…}" that a client could make very slow';
const STRAY_MODIFIER_MESSAGE =
  'which has a "?" or "+" without a wildcard or group before it (use match.query for a query string, or escape it as "\\?")';

/** Splits a pattern into pieces in one pass. */
class PatternParser {
  readonly #characters: readonly string[];
  readonly #parts: PatternPart[] = [];
  readonly #names = new Set<string>();
  #position = 0;
  #wildcardCount = 0;
  /** The text since the last optional part. */
  #requiredText = "";

  constructor(pattern: string) {
    this.#characters = Array.from(pattern);
  }

  parse(): readonly PatternPart[] {
    /**
     * A wildcard includes the `/` before it when it is repeated or left out, unless the `/` is escaped or in
     * a group.
     */
    let afterSlash = false;
    while (this.#position < this.#characters.length) {
      const wildcard = this.#readWildcard();
      if (wildcard !== undefined) {
        this.#addWildcard(wildcard, afterSlash);
      } else if (this.#consume("{")) {
        this.#addGroup();
      } else {
        afterSlash = this.#peek() === "/";
        this.#requiredText += this.#readLiteral();
        continue;
      }
      afterSlash = false;
    }
    this.#add("", false);
    return this.#parts;
  }

  #addWildcard(wildcard: string, afterSlash: boolean): void {
    const modifier = this.#readModifier();
    const repeats = modifier === "+" || modifier === "*";
    const text = wildcard === NAME && afterSlash && repeats ? SEGMENTS : wildcard;
    if (modifier !== "?" && modifier !== "*") {
      this.#requiredText += text;
    } else if (afterSlash) {
      this.#requiredText = this.#requiredText.slice(0, -1);
      this.#add(`/${text}`, true);
    } else {
      this.#add(text, true);
    }
  }

  #addGroup(): void {
    let text = "";
    let wildcards = 0;
    while (!this.#consume("}")) {
      if (this.#peek() === undefined) {
        throw new PatternError('which has an unclosed "{"');
      }
      if (this.#peek() === "{") {
        throw new PatternError("which has nested groups");
      }
      const wildcard = this.#readWildcard();
      if (wildcard !== undefined && ++wildcards > 1) {
        throw new PatternError("which has several wildcards in one group");
      }
      text += wildcard ?? this.#readLiteral();
    }
    const modifier = this.#readModifier();
    if (modifier === "+" || modifier === "*") {
      throw new PatternError(REPEATED_GROUP_MESSAGE);
    }
    if (modifier === "?") {
      this.#add(text, true);
    } else {
      this.#requiredText += text;
    }
  }

  #add(text: string, isOptional: boolean): void {
    if (this.#requiredText !== "") {
      this.#parts.push({ text: this.#requiredText, isOptional: false });
    }
    this.#requiredText = "";
    // `*` already matches the empty string, so it does not need to be optional.
    if (text !== "") {
      this.#parts.push({ text, isOptional: isOptional && text !== ANY });
    }
  }

  /** Reads a wildcard, if one comes next. */
  #readWildcard(): string | undefined {
    const isName = this.#peek() === ":";
    if (!isName && this.#peek() !== "*") {
      return undefined;
    }
    this.#position++;
    if (++this.#wildcardCount > PATH_WILDCARDS_MAX) {
      throw new PatternError(`which has more than ${PATH_WILDCARDS_MAX} wildcards`);
    }
    if (!isName) {
      return ANY;
    }
    let name = "";
    while (isNameCharacter(this.#peek() ?? "", name === "")) {
      name += this.#next();
    }
    if (name === "") {
      throw new PatternError('which has a ":" without a name (escape it as "\\:")');
    }
    if (this.#names.has(name)) {
      throw new PatternError(`which has the name ":${name.slice(0, 20)}" twice`);
    }
    this.#names.add(name);
    if (this.#peek() === "(") {
      throw new PatternError(REGEXP_MESSAGE);
    }
    return NAME;
  }

  #readModifier(): "?" | "+" | "*" | undefined {
    const next = this.#peek();
    if (next !== "?" && next !== "+" && next !== "*") {
      return undefined;
    }
    this.#position++;
    return next;
  }

  /** Reads one literal character, which may be escaped. */
  #readLiteral(): string {
    const next = this.#next();
    switch (next) {
      case "\\":
        if (this.#peek() === undefined) {
          throw new PatternError('with a "\\" at its end');
        }
        return this.#next();
      case "(":
        throw new PatternError(REGEXP_MESSAGE);
      case "?":
      case "+":
        throw new PatternError(STRAY_MODIFIER_MESSAGE);
      case "}":
        throw new PatternError('which has an unmatched "}"');
      default:
        return next;
    }
  }

  #peek = (): string | undefined => this.#characters[this.#position];
  #next = (): string => this.#characters[this.#position++] ?? "";

  #consume(expected: string): boolean {
    if (this.#peek() !== expected) {
      return false;
    }
    this.#position++;
    return true;
  }
}

/**
 * True for `/**` and the like before a `/` or the end. They match any number of segments, so they need no
 * expansion. Optional pieces that follow are skipped if they begin with `/`.
 */
function isGlobstar(parts: readonly PatternPart[], index: number): boolean {
  const { text, isOptional } = parts[index] as PatternPart;
  if (!isOptional || (text !== `/${ANY}` && text !== `/${SEGMENTS}`)) {
    return false;
  }
  for (const next of parts.slice(index + 1)) {
    if (!next.text.startsWith("/")) {
      return false;
    }
    if (!next.isOptional) {
      return true;
    }
  }
  return true;
}

/** Returns all combinations with and without the optional parts. */
function expand(parts: readonly PatternPart[]): readonly string[] {
  let texts: readonly string[] = [""];
  parts.forEach(({ text, isOptional }, index) => {
    const globstar = isGlobstar(parts, index);
    const extended = texts.map((prefix) => prefix + (globstar ? `/${GLOBSTAR}` : text));
    texts = isOptional && !globstar ? [...texts, ...extended] : extended;
    if (texts.length > PATH_ALTERNATIVES_MAX) {
      throw new PatternError(`whose optional parts expand to more than ${PATH_ALTERNATIVES_MAX} paths`);
    }
  });
  return texts;
}

/**
 * Splits a pattern into segments. Empty segments are dropped, because repeated slashes are merged in paths. A
 * `*` between slashes can therefore match zero segments: `/a/*` covers `/a/`, and so also `/a`. With
 * `narrow`, it needs at least one segment.
 */
function splitSegments(text: string, narrow: boolean): readonly string[] {
  const segments = escapeNonAscii(text)
    .toLowerCase()
    .replaceAll(REPEATED_ANY, ANY)
    .split("/")
    .filter((segment) => segment !== "");
  const star = narrow && segments.length > 1 ? SEGMENTS : GLOBSTAR;
  return (
    segments
      // A pattern that begins with `*` instead of a slash, such as `/:name?{*}/` without the name, can match
      // zero segments.
      .map((segment, index) =>
        segment !== ANY ? segment : index === 0 && text.startsWith(ANY) ? GLOBSTAR : star,
      )
      .filter((segment, index, all) => segment !== GLOBSTAR || all[index - 1] !== GLOBSTAR)
  );
}

function parsePattern(pattern: string, narrow: boolean): readonly (readonly string[])[] {
  if (!pattern.startsWith("/") && pattern !== "*") {
    throw new PatternError('which does not begin with "/"');
  }
  if (pattern.length > RULE_PATH_MAX) {
    throw new PatternError(`which has more than ${RULE_PATH_MAX} characters`);
  }
  if (/[%#]/.test(pattern) || hasUnicodeCharacter(pattern, "\\p{C}\\p{Zl}\\p{Zp}")) {
    throw new PatternError('which has "%", "#" or an invisible character');
  }
  const found = new Map<string, readonly string[]>();
  for (const text of expand(new PatternParser(pattern).parse())) {
    // Without its optional part, `/:name?x` becomes `x`, which matches no path. An empty string counts as
    // `/`.
    if (text !== "" && !text.startsWith("/") && !text.startsWith(ANY)) {
      continue;
    }
    const segments = splitSegments(text, narrow);
    if (segments.includes(".") || segments.includes("..")) {
      throw new PatternError('which has a "." or ".." segment');
    }
    found.set(segments.join("/"), segments);
  }
  return [...found.values()];
}

/** Returns the error in a pattern as the end of a sentence, or `undefined` if the pattern is valid. */
export function findPatternError(pattern: string): string | undefined {
  try {
    parsePattern(pattern, false);
    return undefined;
  } catch (error) {
    if (error instanceof PatternError) {
      return error.message;
    }
    throw error;
  }
}

/**
 * Returns the patterns that a path expands to, each as a list of segments. Throws if `findPatternError` finds
 * an error.
 * @param narrow true if a `*` segment must match at least one segment, so that borderline paths do not match
 */
export const expandPattern = (pattern: string, narrow = false): readonly (readonly string[])[] =>
  parsePattern(pattern, narrow).map((segments) => segments.map(foldEscapedCase));

/** Returns a canonical form of the pattern. Patterns with the same meaning give the same value. */
export function canonicalizePattern(pattern: string): unknown {
  const alternatives = parsePattern(pattern, false).map((segments) =>
    segments.map((segment) =>
      segment === GLOBSTAR
        ? "**"
        : segment
            .replace(/[*\\]/g, "\\$&")
            .replaceAll(ANY, "*")
            .replaceAll(NAME, "\\:")
            .replaceAll(SEGMENTS, "\\+"),
    ),
  );
  return alternatives.length === 1 ? alternatives[0] : alternatives;
}
