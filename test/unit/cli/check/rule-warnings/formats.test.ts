/** The note about paths that miss format suffixes such as `.json`, and the pattern that it suggests. */
import { expect, test } from "vitest";
import { buildFormatSuffixNotes } from "../../../../../cli/check/rule-warnings/formats.ts";
import { createTestMatcher } from "../../../shared/rules/request-fixtures.ts";
import { parseTestRules } from "../../../shared/rules/rule-fixtures.ts";

const buildRules = (...paths: readonly (string | readonly string[])[]) =>
  parseTestRules(...paths.map((path, at) => ({ name: `r${at}`, match: { path }, limit: 10 + at })));

test.each([
  ["/login", "/login{.:format}?", "/login"],
  ["/Login/", "/Login{.:format}?", "/login"],
  ["/user/:id/posts", "/user/:id/posts{.:format}?", "/user/7/posts"],
  ["/user/:id?/posts", "/user/:id?/posts{.:format}?", "/user/posts"],
])("%s gets a note about format suffixes, and the suggested %s covers them", (path, suggested, requested) => {
  expect(buildFormatSuffixNotes(buildRules(path))).toEqual([
    `format suffixes such as .json, which some origins serve as the same page, are not covered by the rule "r0" on "${path}"; use "${suggested}" to cover them, unless your router matches only the exact path`,
  ]);
  const covers = (pattern: string, pathname: string) =>
    !createTestMatcher(buildRules(pattern))({ pathname }).isEmpty;
  const pathnames = [requested, `${requested}.json`, `${requested}x`];
  expect(pathnames.map((pathname) => covers(path, pathname))).toEqual([true, false, false]);
  expect(pathnames.map((pathname) => covers(suggested, pathname))).toEqual([true, true, false]);
  expect(buildFormatSuffixNotes(buildRules(suggested))).toEqual([]);
});

test.each([
  ["/"],
  ["*"],
  ["/api/*"],
  ["/login*"],
  ["/user/:id"],
  ["/robots.txt"],
  [["/login", "/login.json"]],
])("%j gets no note about format suffixes", (path) => {
  expect(buildFormatSuffixNotes(buildRules(path))).toEqual([]);
});

test("several rules that miss format suffixes share one note", () => {
  const [note, ...others] = buildFormatSuffixNotes(buildRules("/*", "/a", "/b", "/c"));
  expect(note).toMatch(/by the rule "r1" on "\/a" and 2 more;/);
  expect(others).toEqual([]);
});
