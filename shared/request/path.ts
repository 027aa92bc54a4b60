/**
 * Normalizes paths, so that a rule for `/login` also covers `/login/`, `//login`, `/%6cogin` and `/LOGIN`,
 * for which some origins serve the same page.
 *
 * Where origins disagree, a path has several variants, and a rule covers the path if any of them matches.
 * With a single variant, clients could bypass a rule. An origin that drops `;…` serves `/login;x` as /login.
 * Another one serves `/user/;x` as a user, which `/user/:id` must cover.
 *
 *    strict    escapes of ASCII decoded (not `%2F`, `%25`), lower case, slashes merged, trailing slash dropped
 *    lenient   also `%2F` and `\` taken as slashes, `;parameters` dropped, blanks and control characters around a
 *              segment and dots after it dropped, then `.` and `..` resolved
 *    others    only one or two of these: `/login;%5c..` is /login if parameters are dropped and `\` is a
 *              character, and `/api%2f..;` is a page below /api if `;` is a character
 *
 * Blanks are dropped by trim() in Java and JavaScript, by regular expressions whose `$` matches before a
 * final line feed, and by Windows file systems, which also drop dots. Spring treated `/login.` as /login
 * until 5.3. A path with an extension, such as `/login.json`, is a different path.
 *
 * In doubt a rule matches, because the only cost is that it counts a few more requests.
 */

/**
 * `URL` has already resolved dot segments and escaped non-ASCII characters. This checks the rest without
 * allocating a string.
 */
function isNormalized(path: string): boolean {
  let previous = 0;
  for (let i = 0; i < path.length; i++) {
    const code = path.charCodeAt(i);
    if (code === 0x25 || code > 0x7e || (code >= 0x41 && code <= 0x5a)) {
      return false;
    }
    if (code === 0x2f && previous === 0x2f) {
      return false;
    }
    previous = code;
  }
  return path.startsWith("/") && (previous !== 0x2f || path.length === 1);
}

/**
 * Escapes non-ASCII characters in UTF-8, as `URL` does. Lone surrogates become U+FFFD, and a match is too short
 * to overflow the stack, so this never throws.
 */
export const escapeNonAscii = (path: string): string =>
  path.replace(/\P{ASCII}{1,1024}/gu, (text) =>
    encodeURIComponent(text.replace(/[\ud800-\udfff]/gu, "\ufffd")),
  );

/** A character of two, three or four bytes. Only valid UTF-8 matches, so decoding it cannot throw. */
const ESCAPED_CHARACTER =
  /%(?:c[2-9a-f]|d[\da-f]|(?:e(?!0%[89]|d%[ab])[\da-f]|f0%[9ab][\da-f])%[89ab][\da-f])%[89ab][\da-f]/g;

/**
 * Converts escaped letters to lower case, for matching only. Keys and rule versions keep the case of these letters,
 * because counters are stored under them.
 * @param text with escapes in lower case
 */
export const foldEscapedCase = (text: string): string =>
  text.replace(ESCAPED_CHARACTER, (escaped) => {
    const letter = decodeURIComponent(escaped);
    // Some letters share their capital, such as σ and ς. Others have no single one, such as ß.
    const upper = letter.toUpperCase();
    const lower = (upper.length === letter.length ? upper : letter).toLowerCase();
    // Otherwise `/ſtatic` would get the exemption of `/static`.
    return lower.charCodeAt(0) < 0x80 ? escaped : encodeURIComponent(lower).toLowerCase();
  });

const maskDigits = (escaped: string): string =>
  escaped.replace(/\w/g, (digit) => String.fromCharCode(0x41 + Number.parseInt(digit, 16)));

/**
 * Replaces the digits of escaped characters with the capitals A to P, which no normalized path contains. Invalid UTF-8
 * stays, because some origins read it as text.
 */
export const maskEscapes = (text: string): string =>
  text.includes("%") ? text.replace(ESCAPED_CHARACTER, maskDigits).replace(/%2[5f]/g, maskDigits) : text;

/** Escapes each stray `%` that decoding could turn into the start of an escape, as in `%b%30`. */
export const escapeStrayPercents = (path: string): string => path.replace(/%(?=[\da-f]?%)/gi, "%25");

const decodeAscii = (path: string): string =>
  path.replace(/%[0-9a-f]{2}/gi, (triplet) => {
    const code = Number.parseInt(triplet.slice(1), 16);
    return code < 0x80 && code !== 0x25 && code !== 0x2f ? String.fromCharCode(code) : triplet;
  });

/** The non-empty segments. This merges slashes and drops a trailing one. */
const splitSegments = (path: string): string[] => path.split("/").filter((segment) => segment !== "");

/**
 * Returns the strict variant of a path, which is the same string if the path is already normalized. Never
 * throws.
 */
export function normalizePathStrict(path: string): string {
  if (isNormalized(path)) {
    return path;
  }
  return `/${splitSegments(decodeAscii(escapeNonAscii(path)).toLowerCase()).join("/")}`;
}

const AMBIGUOUS = /[;\\]|%2f|[\0-\x20\x7f.](?:\/|$)|\/[\0-\x20\x7f]/;
const TRIMMABLE = /[\0-\x20\x7f.]/;

/**
 * True if origins may interpret a path in different ways.
 * @param strict the strict variant
 */
export const isAmbiguousPath = (strict: string): boolean => AMBIGUOUS.test(strict);

/** The transformations that some origins apply. */
interface PathTransforms {
  readonly slashes: boolean;
  readonly parameters: boolean;
  /** Drops blanks at both ends of a segment, and dots at its end. `..` still means the parent. */
  readonly trims: boolean;
}

/**
 * Returns the lenient variant, which is the same string if the path is unambiguous.
 * @param strict the strict variant
 */
export const normalizePathLenient = (strict: string): string =>
  isAmbiguousPath(strict)
    ? applyTransforms(strict, { slashes: true, parameters: true, trims: true })
    : strict;

/** Returns all distinct variants: first the strict one, then the lenient one, then the others. */
export function getPathVariants(strict: string): readonly string[] {
  if (!isAmbiguousPath(strict)) {
    return [strict];
  }
  const untrimmed = TRIMMABLE.test(strict) ? combineTransforms(strict, false) : [];
  return [...new Set([strict, ...getTrimmedPathVariants(strict), ...untrimmed])];
}

/**
 * Returns the variants that drop blanks, the lenient one first. Blanks must not give a path a separate
 * counter.
 */
export const getTrimmedPathVariants = (strict: string): readonly string[] =>
  isAmbiguousPath(strict) ? [...new Set(combineTransforms(strict, true))] : [strict];

const combineTransforms = (strict: string, trims: boolean): readonly string[] =>
  [true, false].flatMap((slashes) =>
    [true, false].map((parameters) => applyTransforms(strict, { slashes, parameters, trims })),
  );

function applyTransforms(strict: string, { slashes, parameters, trims }: PathTransforms): string {
  const segments: string[] = [];
  for (const segment of (slashes ? strict.replace(/%2f|\\/g, "/") : strict).split("/")) {
    const end = parameters ? segment.indexOf(";") : -1;
    const whole = end === -1 ? segment : segment.slice(0, end);
    const name = trims ? trimBlanks(whole) : whole;
    const plain = trims && name !== ".." ? trimTrailingDots(name) : name;
    if (plain === "..") {
      segments.pop();
    } else if (plain !== "" && plain !== ".") {
      segments.push(plain);
    }
  }
  return `/${segments.join("/")}`;
}

const isBlank = (code: number): boolean => code <= 0x20 || code === 0x7f;

/** A loop, because a regular expression would scan a long run of blanks again from each position. */
function trimBlanks(segment: string): string {
  let start = 0;
  let end = segment.length;
  while (start < end && isBlank(segment.charCodeAt(start))) {
    start++;
  }
  while (end > start && isBlank(segment.charCodeAt(end - 1))) {
    end--;
  }
  return segment.slice(start, end);
}

function trimTrailingDots(name: string): string {
  let end = name.length;
  while (end > 0 && (name.charCodeAt(end - 1) === 0x2e || isBlank(name.charCodeAt(end - 1)))) {
    end--;
  }
  return name.slice(0, end);
}
