/** A faster `unit: "binary"` for `fc.string`. That one keeps a map of a million entries, and takes a second to build it. */
import * as fc from "fast-check";

const FIRST_SURROGATE = 0xd800;
const SURROGATES = 0x800;

const toCharacter = (index: number): string =>
  String.fromCodePoint(index < FIRST_SURROGATE ? index : index + SURROGATES);

/** fast-check needs this inverse to insert dangerous strings such as `__proto__`. */
function toIndex(character: unknown): number {
  const code = String(character).codePointAt(0) ?? 0;
  const index = code < FIRST_SURROGATE ? code : code - SURROGATES;
  if (toCharacter(index) !== character) {
    throw new Error("expected one code point");
  }
  return index;
}

/** Any code point except a surrogate. */
export const codePoint: fc.Arbitrary<string> = fc.nat(0x10ffff - SURROGATES).map(toCharacter, toIndex);
