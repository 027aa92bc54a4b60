/** The code that avoids Unicode properties in regular expression literals gives the results of those literals. */
import { expect, test } from "vitest";
import { parseKeyPart } from "../../../shared/request/key-parts.ts";
import { escapeKeyValue } from "../../../shared/request/key-text.ts";
import { findPatternError } from "../../../shared/rules/matching/path-pattern.ts";

/** All of Latin, the edges of the surrogates, and a sample of the rest. */
const CHARACTERS = [
  ...Array.from({ length: 0x300 }, (_, code) => code),
  ...[0xd7ff, 0xd800, 0xdbff, 0xdc00, 0xdfff, 0xe000, 0x200b, 0x2028, 0x2029, 0xffff, 0x10ffff],
  ...Array.from({ length: 1_000 }, (_, index) => index * 211),
].map((code) => String.fromCodePoint(code));

test.each<[string, RegExp, (character: string) => boolean]>([
  ["escaped in a key", /[%&\p{Cc}\p{Cs}]/u, (character) => escapeKeyValue(character) !== character],
  [
    "invalid in a parameter's name",
    /\p{C}/u,
    (character) => parseKeyPart(`query:${character}`) === undefined,
  ],
  [
    "invalid in a path",
    /[%#\p{C}\p{Zl}\p{Zp}]/u,
    (character) => findPatternError(`/${character}`)?.includes("invisible") === true,
  ],
  ["valid at the start of a name", /[$_\p{ID_Start}]/u, (character) => !findPatternError(`/:${character}`)],
  [
    "valid within a name",
    /(?!\p{C})[$\p{ID_Continue}]/u,
    (character) => findPatternError(`/:a/:a${character}`) === undefined,
  ],
])("the characters that are %s", (_, reference, actual) => {
  expect(CHARACTERS.filter((character) => actual(character) !== reference.test(character))).toEqual([]);
});
