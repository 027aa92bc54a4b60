/**
 * Patterns for values, as in `{ like = "acme-*" }`. `*` matches any characters, and case is ignored, as in
 * paths. Matching takes a single pass, whatever a client sends.
 */
import { escapeNonAscii, foldEscapedCase } from "../../request/path.ts";
import { compilePathMatcher, compileTextMatcher } from "./path-matcher.ts";
import { ANY } from "./path-pattern.ts";

/**
 * Converts a pattern to its stored form, which can be listed among literal values. Each `*` becomes `ANY`, a
 * control character that no header can contain. `\*` and `\\` are literal characters.
 */
export const parseValuePattern = (raw: string): string =>
  raw.replace(/\\([*\\])|\*/g, (_, character: string | undefined) => character ?? ANY);

/** Converts a stored pattern back to its readable form. */
export const formatValuePattern = (pattern: string): string => pattern.replaceAll(ANY, "*");

export const isPattern = (value: string): boolean => value.includes(ANY);

const toNormalizedPath = (text: string): string => `/${escapeNonAscii(text).toLowerCase()}`;

/** Compiles a pattern into a predicate on values. */
export function compileValuePattern(pattern: string): (value: string) => boolean {
  const normalized = foldEscapedCase(toNormalizedPath(pattern));
  const matchesPath = compilePathMatcher([normalized.slice(1)]);
  const matchesText = compileTextMatcher([normalized.slice(1)]);
  const needsFolding = normalized.includes("%");
  return (value) => {
    const path = toNormalizedPath(value);
    // A `%` in the value itself need not start an escape.
    return (value.includes("%") ? matchesText : matchesPath)(needsFolding ? foldEscapedCase(path) : path);
  };
}
