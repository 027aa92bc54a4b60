import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { normalizePathStrict } from "../../../../../shared/request/path.ts";
import { compilePathMatcher } from "../../../../../shared/rules/matching/path-matcher.ts";
import { expandPattern, findPatternError } from "../../../../../shared/rules/matching/path-pattern.ts";
import { cases } from "../../../../length.ts";

/** Whether a pattern matches the strict normalization of a path. */
function covers(pattern: string, path: string, narrow = false): boolean {
  const normalized = normalizePathStrict(path);
  return expandPattern(pattern, narrow).some((segments) => compilePathMatcher(segments)(normalized));
}

const matchesURLPattern = (pattern: string, path: string): boolean =>
  new URLPattern({ pathname: pattern }).test({ pathname: path });

const isValid = (pattern: string): boolean => {
  try {
    new URLPattern({ pathname: pattern });
    return true;
  } catch {
    return false;
  }
};

/** The maximum number of slashes in a tested pattern, and thus the longest run of slashes that it can require. */
const SLASHES = 4;

/** Lists the spellings of a path that differ only in repeated and trailing slashes. */
function listSpellings(normalized: string): readonly string[] {
  const slashes = Array.from({ length: SLASHES }, (_, more) => "/".repeat(more + 1));
  let texts = [""];
  for (const segment of normalized.split("/").filter((each) => each !== "")) {
    texts = texts.flatMap((before) => slashes.map((slash) => before + slash + segment));
  }
  return texts.flatMap((text) => ["", ...slashes].map((end) => text + end));
}

const text = fc.constantFrom("a", "b", "ab", "-", "/", "/a", "/b", "/a/", "//", "\\*", "\\:", "\\a", "\\/");
const wildcard = fc.constantFrom("*", "/*", ":n", "/:n", "/:n", "/x:n");
const part = fc.oneof(
  { weight: 3, arbitrary: text },
  fc.tuple(wildcard, fc.constantFrom("", "", "", "?", "*", "+")).map((both) => both.join("")),
  fc
    .tuple(fc.constantFrom("", "/", "a", "/a"), fc.constantFrom("", ":n", "*"), fc.constantFrom("", "b", "/"))
    .map((inside) => `{${inside.join("")}}`),
  fc
    .tuple(fc.constantFrom("", "/", "a", "/a"), fc.constantFrom("", ":n", "*"), fc.constantFrom("", "b", "/"))
    .map((inside) => `{${inside.join("")}}?`),
);
/** Generates patterns in the supported syntax, with unique parameter names. */
const pattern = fc.array(part, { maxLength: 6 }).map((parts) => {
  let names = 0;
  return `/${parts.join("")}`.replaceAll(":n", () => `:n${names++}_`);
});
const path = fc
  .string({ unit: fc.constantFrom("a", "b", "x", "-", "*", ":", "/", "/", "/"), maxLength: 9 })
  .map((rest) => `/${rest}`);

describe("compared with the platform's URLPattern", () => {
  test("a pattern matches the same paths, except that it ignores repeated and trailing slashes", async () => {
    await fc.assert(
      fc.property(pattern, path, (patternText, pathname) => {
        fc.pre(findPatternError(patternText) === undefined && patternText.split("/").length <= SLASHES + 1);
        const matcher = new URLPattern({ pathname: patternText });
        const normalized = normalizePathStrict(pathname);
        fc.pre(normalized.split("/").length < 6);
        const expected = listSpellings(normalized).some((spelling) => matcher.test({ pathname: spelling }));
        expect(covers(patternText, pathname)).toBe(expected);
      }),
      { numRuns: cases(5_000) },
    );
  });

  test("a pattern in an exception matches the same paths, except that it ignores a trailing slash", async () => {
    await fc.assert(
      fc.property(pattern, path, (patternText, pathname) => {
        fc.pre(findPatternError(patternText) === undefined);
        const normalized = normalizePathStrict(pathname);
        if (covers(patternText, pathname, true)) {
          expect(covers(patternText, pathname)).toBe(true);
        }
        // Skip patterns with adjacent slashes, or with optional parts between slashes, because those slashes are
        // merged.
        fc.pre(!/\/\/|\/\{|\}|\?|\\\//.test(patternText));
        const expected =
          matchesURLPattern(patternText, normalized) ||
          matchesURLPattern(patternText.replace(/\/$/, ""), normalized);
        if (normalized !== "/") {
          expect(covers(patternText, pathname, true)).toBe(expected);
        } else if (!expected && !matchesURLPattern(patternText, "")) {
          expect(covers(patternText, pathname, true)).toBe(false);
        }
      }),
      { numRuns: cases(5_000) },
    );
  });

  test("every pattern that is accepted is also a valid URLPattern", async () => {
    const character = fc.constantFrom(..."/ab:*{}?+\\()n1".split(""));
    await fc.assert(
      fc.property(fc.string({ unit: character, maxLength: 10 }), (rest) => {
        const patternText = `/${rest}`;
        if (findPatternError(patternText) === undefined) {
          expect(isValid(patternText)).toBe(true);
        }
      }),
      { numRuns: cases(5_000) },
    );
  });

  test("every valid URLPattern without a regular expression is accepted, unless it repeats a group or expands too far", async () => {
    const character = fc.constantFrom(..."/ab:*{}?+\\n1".split(""));
    await fc.assert(
      fc.property(fc.string({ unit: character, maxLength: 10 }), (rest) => {
        const patternText = `/${rest}`;
        fc.pre(isValid(patternText));
        const problem = findPatternError(patternText);
        if (problem !== undefined) {
          expect(problem).toMatch(/repeated group|expand to more than/);
        }
      }),
      { numRuns: cases(5_000) },
    );
  });
});

test.each(["/:n", "/*a", "/a*"])("after %s at any offset, /** matches zero or more segments", (first) => {
  for (let length = 1; length < 70; length++) {
    const start = `/${"p".repeat(length)}`;
    for (const after of ["/z/end", "/x/z/end", "/z/x/end", "/x/z/x/y/end"]) {
      expect(covers(`${start}${first}/**/z/**/end`, `${start}/a${after}`)).toBe(true);
    }
    for (const after of ["/end", "/zz/end", "/z/endx", "/z/x"]) {
      expect(covers(`${start}${first}/**/z/**/end`, `${start}/a${after}`)).toBe(false);
    }
  }
});

test("a pattern matches the same paths wherever its states fall in the matcher's 32-bit words", async () => {
  const padding = fc.integer({ min: 15, max: 70 }).map((length) => `/${"p".repeat(length)}`);
  await fc.assert(
    fc.property(pattern, path, padding, (patternText, pathname, before) => {
      fc.pre(findPatternError(patternText) === undefined);
      for (const narrow of [false, true]) {
        // A lone `*` matches every path, but it does not after a prefix.
        if (narrow && expandPattern(patternText, true).some((segments) => segments.length < 2)) {
          continue;
        }
        expect(covers(before + patternText, before + pathname, narrow)).toBe(
          covers(patternText, pathname, narrow),
        );
      }
    }),
    { numRuns: cases(5_000) },
  );
});
