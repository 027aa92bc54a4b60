import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { ClientAddress } from "../../../../../shared/request/address.ts";
import {
  getPathVariants,
  normalizePathLenient,
  normalizePathStrict,
} from "../../../../../shared/request/path.ts";
import { compileMatcher } from "../../../../../shared/rules/matching/match.ts";
import { compilePathMatcher } from "../../../../../shared/rules/matching/path-matcher.ts";
import { canonicalizePattern, expandPattern } from "../../../../../shared/rules/matching/path-pattern.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { cases } from "../../../../length.ts";
import { codePoint } from "../../../support/code-point.ts";
import { createAttributes, createTestMatcher } from "../request-fixtures.ts";
import { parseTestRule, parseTestRules } from "../rule-fixtures.ts";

/** Returns a matcher that takes only a method and a path. */
function createPathMatcher(rules: readonly Rule[]) {
  const match = createTestMatcher(rules);
  return (method: string, pathname: string) => match({ method, pathname });
}

const parseMatchRules = (...matches: readonly object[]): readonly Rule[] =>
  parseTestRules(...matches.map((match, at) => ({ name: `r${at}`, match })));

/** Whether a rule on `pattern` covers a request for `path`. */
const covers = (pattern: string, path: string): boolean =>
  !createPathMatcher(parseMatchRules({ path: pattern }))("GET", path).isEmpty;

// path-pattern.test.ts compares the patterns with the platform's URLPattern.
test.each([
  ["/login", "/login", true],
  ["/login", "/logins", false],
  ["/login", "/login/x", false],
  ["/", "/a", false],
  ["*", "/a/b", true],
  ["/**", "/", true],
  ["/*.php", "/a/index.php", true],
  ["/api/*", "/api", true],
  ["/api/*", "/apis", false],
  ["/**/login", "/a/b/login", true],
  ["/user/:id", "/user/7", true],
  ["/user/:id", "/user/", false],
  ["/user/:id", "/user/7/8", false],
  ["/user/:id?", "/user", true],
  ["/tree/:path+", "/tree/a/b/c", true],
  ["/tree/:path*.md", "/tree.md", true],
  ["/img{-:size}?.png", "/img-40.png", true],
  ["/a\\*b", "/a*b", true],
  ["/a\\*b", "/axb", false],
  ["/a\\?b", "/a%3Fb", true],
  ["/a.c", "/abc", false],
  ["//login/", "/login", true],
  ["/café", "/caf%C3%A9", true],
  ["/a b", "/a%20b", true],
  ["/A/B", "/a/b", true],
])("a rule on %s covers %s: %s", (pattern, path, expected) => {
  expect(covers(pattern, path)).toBe(expected);
});

describe("a path in `match.not`", () => {
  /** Whether a rule with `pattern` in `match.not` excludes `path`. */
  const excludes = (pattern: string, path: string): boolean =>
    createPathMatcher([parseTestRule({ match: { not: { path: pattern } } })])("GET", path).isEmpty;

  test.each([
    ["/health", "/health/"],
    ["/HEALTH", "/health"],
    ["/static/**", "/static"],
    ["/*", "/"],
    ["/a/*/c", "/a/b/c"],
  ])("%s excludes %s", (pattern, path) => {
    expect(excludes(pattern, path)).toBe(true);
  });

  test.each([
    ["/health", "/healthy"],
    ["/static/*", "/static"],
    ["/static/*", "/static/..;/login"],
    ["/static/*", "/static/..%5clogin"],
    ["/static/:file", "/static/a%2fb"],
    ["/login;x", "/login;x"],
    ["/static/*", "/login;%2f..%2fstatic%2fx"],
    ["/a/*/c", "/a//c"],
  ])("%s does not exclude %s, because an exception needs an unambiguous match", (pattern, path) => {
    expect(excludes(pattern, path)).toBe(false);
  });
});

describe("alternative spellings of a path cannot bypass a rule", () => {
  test.each([
    "/login/",
    "//login",
    "/Login",
    "/%6cogin",
    "/%4cogin",
    "/login%2F",
    "/%2flogin",
    "/login;jsessionid=1",
    "/login;%5c..",
    "/login;%2f..",
    "/login%3bx",
    "/;x/login",
    "/x/..;/login",
    "/x/..%2Flogin",
    "/.%2flogin",
    "/%5clogin",
    "//%6C%6f%67%69%6e//;a=b",
  ])("/login covers %s", (path) => {
    expect(covers("/login", new URL(`http://host${path}`).pathname)).toBe(true);
  });

  test.each([
    ["/user/:id", "/user/;x"],
    ["/user/*", "/user/;x"],
    ["/user/*", "/user/a;b"],
    ["/user/:id", "/user/..;"],
    ["/files/:name", "/files/a%2Fb"],
    ["/files/:name/meta", "/files/a%2Fb/meta"],
    ["/files/a/b", "/files/a%2Fb"],
    ["/api/*", "/api%2f..;"],
    ["/user/:id", "/user%2f..;"],
    ["/a/login", "/a;b%2f../login"],
  ])("%s covers %s, whichever way the origin reads it", (pattern, path) => {
    expect(covers(pattern, new URL(`http://host${path}`).pathname)).toBe(true);
  });

  test.each(["/login%252f", "/%256cogin", "/log%00in"])("/login does not cover %s", (path) => {
    expect(covers("/login", path)).toBe(false);
  });
});

describe("whitespace and dots that some origins trim from a segment cannot bypass a rule", () => {
  test.each([
    "/login%20",
    "/login%0a",
    "/login%0d%0a%1b",
    "/login%7F",
    "/login.",
    "/login.%20.",
    "/%20login",
    "/login%20/",
    "/login/%0a",
    "/login%20;a=b",
    "/login;a=b%20",
    "/login.;a=b",
    "/x/..%20/login",
    "/x%2f..%20%2flogin",
  ])("/login covers %s", (path) => {
    expect(covers("/login", new URL(`http://host${path}`).pathname)).toBe(true);
  });

  test.each([
    ["/user/:id", "/user/%20", "a space is a valid segment"],
    ["/user/:id", "/user/..%20", "dots and a space are a valid segment"],
    ["/a\\.", "/a.", "a pattern may end in a dot"],
    ["/a /b", "/a%20/b", "a pattern may contain a space"],
  ])("%s covers %s: %s", (pattern, path) => {
    expect(covers(pattern, path)).toBe(true);
  });

  test.each(["/login.json", "/log%20in", "/login%20x", "/login.%20x", "/.login"])(
    "/login does not cover %s",
    (path) => {
      expect(covers("/login", path)).toBe(false);
    },
  );
});

describe("an arbitrary string as a path", () => {
  const anyPath = fc.oneof(
    fc.string({ unit: codePoint }),
    fc.string({ unit: fc.constantFrom(..."/.;%2fFcC5\\aA é\ud800\udc00*") }),
  );

  test("is matched without an error, and all its variants are normalized", async () => {
    const match = createPathMatcher(parseMatchRules({ path: "/a/*" }, { path: "/**/f" }));
    await fc.assert(
      fc.property(anyPath, (path) => {
        match("GET", path);
        const strict = normalizePathStrict(path);
        expect(strict.startsWith("/")).toBe(true);
        for (const variant of getPathVariants(strict)) {
          expect(variant).not.toMatch(/\/\/|[A-Z]|[^\0-\x7f]/);
          expect(variant === "/" || !variant.endsWith("/")).toBe(true);
        }
      }),
      { numRuns: cases(5_000) },
    );
  });

  test("is returned unchanged if it is already normalized", () => {
    for (const path of ["/", "/login", "/a/b-c_d.e~f", "/.well-known/x"]) {
      expect(normalizePathStrict(path)).toBe(path);
      expect(normalizePathLenient(path)).toBe(path);
    }
  });

  test.each([
    ["escapes", "/%6c".repeat(2_500)],
    ["escaped slashes", "/a%2f".repeat(2_000)],
    ["segments", "/a".repeat(5_000)],
    ["segments with parameters", "/a;a".repeat(2_500)],
    ["dots", "/..;".repeat(2_500)],
    ["surrogates", `/${"\ud800".repeat(10_000)}`],
    ["spaces", `/${"%20".repeat(3_000)}a`],
    ["spaces after a letter", `/a${"%20".repeat(3_000)}a`],
    ["dots", `/a${".".repeat(10_000)}a;`],
  ])("may have 10 KB of %s without making the worst patterns backtrack", (_, path) => {
    const match = createPathMatcher(
      parseMatchRules(
        { path: "/*a*a*a*a*b" },
        { path: `/${"*aaaaaa".repeat(32)}b` },
        { path: "/**/a/**/a/**/a/**/a/**/b" },
        { path: `/${"*/a".repeat(32)}/b` },
        { path: `/*${Array.from({ length: 31 }, (_, i) => `a{:n${i}}`).join("")}b` },
        { path: "/:a+/a/:b+/a/:c+/a/:d+/b" },
        { path: "/*a{a*}?{a*a}?{a*aa}?{a*aaa}?b" },
      ),
    );
    // A matcher that backtracks into earlier wildcards would never finish.
    expect(match("GET", path).indexes).toEqual([]);
  });
});

describe("the rules that match a request", () => {
  const rules = parseMatchRules(
    { path: "/login", methods: ["POST"] },
    { path: "/**" },
    { path: "/api/**", methods: ["GET", "POST"] },
  );
  const match = createPathMatcher(rules);
  const names = (method: string, path: string) => match(method, path).rules.map((rule) => rule.name);

  test("are returned in the order of their definition", () => {
    expect(names("POST", "/login")).toEqual(["r0", "r1"]);
    expect(names("POST", "/api/x")).toEqual(["r1", "r2"]);
    expect(names("GET", "/x")).toEqual(["r1"]);
  });

  test("match only the methods that they list, and HEAD if they list GET", () => {
    expect(names("GET", "/login")).toEqual(["r1"]);
    expect(names("HEAD", "/api/x")).toEqual(["r1", "r2"]);
    expect(names("HEAD", "/login")).toEqual(["r1"]);
    expect(names("post", "/login")).toEqual(["r1"]);
  });

  test("are returned as the same cached RuleSet each time", () => {
    expect(match("POST", "/login").rules[0]).toBe(rules[0]);
    expect(match("GET", "/x")).toBe(match("GET", "/y"));
    expect(match("POST", "/api/x")).toBe(match("POST", "/api/y"));
    const one = createPathMatcher(parseMatchRules({ path: "/login" }));
    expect(one("GET", "/x").isEmpty).toBe(true);
    expect(one("GET", "/x")).toBe(one("GET", "/y"));
  });

  test("are the same with the path index as with a linear search of all patterns", async () => {
    const segment = fc.constantFrom("a", "b", ":n", ":n", "a:n", "*", "**", "a*", "{/:n}?");
    const pattern = fc.array(segment, { minLength: 1, maxLength: 4 }).map((segments) => {
      let names = 0;
      return `/${segments.join("/")}`.replaceAll(":n", () => `:n${names++}`);
    });
    const path = fc
      .array(fc.constantFrom("a", "b", "ab", "c", "a;x", ";", "a%2fb", "..;", "a%20", "%20", "b.", "a%5cb"), {
        maxLength: 5,
      })
      .map((segments) => `/${segments.join("/")}`);
    await fc.assert(
      fc.property(fc.uniqueArray(pattern, { minLength: 1, maxLength: 8 }), path, (patterns, pathname) => {
        const variants = getPathVariants(normalizePathStrict(pathname));
        const expected = patterns.flatMap((text, index) =>
          expandPattern(text).some((one) => variants.some(compilePathMatcher(one))) ? [index] : [],
        );
        expect(
          createPathMatcher(parseMatchRules(...patterns.map((text) => ({ path: text }))))("GET", pathname)
            .indexes,
        ).toEqual(expected);
      }),
      { numRuns: cases(1_000) },
    );
  });

  test.each(["/:tenant/r0", "/@:tenant/r0/:id", "/r0/:id", "/**/r0"])(
    "are found by trying fewer than 10 of 1,000 patterns like %s, however the path is spelled",
    (pattern) => {
      const patterns = Array.from({ length: 1_000 }, (_, at) => pattern.replace("r0", `r${at}`));
      const match = compileMatcher(
        parseMatchRules(
          ...[0, 1, 2, 3].map((rule) => ({
            path: patterns.slice(250 * rule, 250 * (rule + 1)),
            methods: ["GET"],
          })),
        ),
      );
      /** Matches a path, and counts the patterns that were tried. Each try first reads the request's method. */
      const measureMatch = (pathname: string) => {
        let methodReads = 0;
        const attributes = Object.defineProperty(createAttributes({ pathname }), "method", {
          get: () => {
            methodReads++;
            return "GET";
          },
        });
        return {
          found: match(attributes, new ClientAddress().read(null)).indexes,
          isCheap: methodReads < 10,
        };
      };
      const path = pattern
        .replace("r0", "r617")
        .replace(/:tenant|\*\*/, "t")
        .replace(":id", "7");
      for (const spelling of [path, `${path};a=b`, `${path}%20`, path.replace("r617", "r617;x%20")]) {
        expect(measureMatch(spelling)).toEqual({ found: [2], isCheap: true });
      }
      expect(measureMatch("/a;b/c%2fd/e.")).toEqual({ found: [], isCheap: true });
    },
  );
});

describe("letters outside ASCII", () => {
  test.each([
    ["/Вход", "/вход"],
    ["/вход/:id", "/ВХОД;x/7"],
    ["/*/ΟΔΟΣ", "/a/οδος"],
    ["/straße", "/STRAẞE"],
    ["/𐐀", "/𐐨"],
  ])("%s covers %s", (pattern, path) => {
    expect(covers(pattern, encodeURI(path))).toBe(true);
  });

  test("case is ignored in exceptions and in `like`, but no letter passes for an ASCII one", () => {
    const match = createTestMatcher(
      parseMatchRules({ query: { q: { like: "É*" } }, not: { path: ["/Вход", "/static"] } }),
    );
    const isCovered = (path: string): boolean =>
      !match({ pathname: encodeURI(path), query: "q=%C3%A9t" }).isEmpty;
    expect(["/вХод", "/выход", "/ſtatic"].map(isCovered)).toEqual([false, true, true]);
  });

  test.each([
    ["/*0", "/%D0%B0", false],
    ["/*admin", "/%C3%ADmin", false],
    ["/{:name}5", "/100%25", false],
    ["/*f", "/a%2F", false],
    ["/*0", "/%D0%B0%30", true],
    ["/я/*0я", "/%D0%AF/%D0%B00%D1%8F;x", true],
    ["/*0", "/%25d0%25b0", true],
    // Some origins keep a stray `%` or invalid UTF-8 as text.
    ["/*0", "/%d0%b%30", true],
    ["/*file", "/%%32file;x", true],
    ["/*admin", "/%admin", true],
  ])("an escape's digits are not text: %s covers %s: %s", (pattern, path, expected) => {
    expect(covers(pattern, path)).toBe(expected);
  });

  test("an escape's digits are not text in exceptions or in `like`", () => {
    const match = createTestMatcher(parseMatchRules({ query: { q: { like: "*0" } }, not: { path: "/*0" } }));
    const isCovered = (value: string): boolean =>
      !match({ pathname: "/%D0%B0", query: `q=${encodeURIComponent(value)}` }).isEmpty;
    expect(["°0", "°", "%c2%b0"].map(isCovered)).toEqual([true, false, true]);
  });

  test("invalid UTF-8 is matched as it is", () => {
    const bytes = Array.from({ length: 128 }, (_, index) => `%${(128 + index).toString(16)}`);
    const sequences = bytes.flatMap((first) => bytes.map((second) => `${first}${second}%80%80`));
    expect(covers("/é/*", `/%C3%89/${sequences.join("")}%d0`)).toBe(true);
  });

  test("keys and rule versions keep the spelling under which counters are stored", () => {
    expect(normalizePathStrict("/В")).toBe("/%d0%92");
    expect(canonicalizePattern("/В")).toEqual(["%d0%92"]);
  });
});
