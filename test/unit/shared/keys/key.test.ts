/** The hash and the tag of a key, which must be the same in every isolate and release. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { KeyHasher, parseTag } from "../../../../shared/keys/key.ts";

describe("a key's hash", () => {
  const SECRET = Uint32Array.from([1, 2, 3, 4, 5, 6, 7, 8]);
  const VERSION = "0123456789abcdef";

  test("is the same in every isolate: 32 hex digits that never change", () => {
    const hash = "bfdb08e3602aeb846221166d76d1d165";
    for (const secret of [SECRET, [...SECRET]]) {
      expect(new KeyHasher(secret, VERSION).hash("ip=203.0.113.9")).toBe(hash);
    }
  });

  test("starts with the tag by which isolates store the key: two signed 32-bit integers", async () => {
    expect(parseTag("ffffffff80000000aaaaaaaaaaaaaaaa")).toEqual({ hi: -1, lo: -0x80000000 });
    await fc.assert(
      fc.property(fc.string(), (text) => {
        const hasher = new KeyHasher(SECRET, VERSION);
        const hash = hasher.hash(text);
        const afterHash = { hi: hasher.hi, lo: hasher.lo };
        hasher.tag(text);
        expect([parseTag(hash), afterHash]).toEqual(Array(2).fill({ hi: hasher.hi, lo: hasher.lo }));
      }),
    );
  });

  test("depends on the text, the rule's version and every word of the secret, in both halves", () => {
    const halves = (hash: string) => [hash.slice(0, 16), hash.slice(16)];
    const hashes = [
      new KeyHasher(SECRET, VERSION).hash("ip=203.0.113.9"),
      new KeyHasher(SECRET, VERSION).hash("ip=203.0.113.8"),
      new KeyHasher(SECRET, "0123456789abcdee").hash("ip=203.0.113.9"),
    ];
    // This also applies if all words of the secret are equal.
    for (const version of ["a", "b"]) {
      hashes.push(new KeyHasher(new Uint32Array(8), version).hash("ip=203.0.113.9"));
    }
    expect(new Set(hashes.flatMap(halves)).size).toBe(2 * hashes.length);
    for (let word = 0; word < 8; word++) {
      const secret = SECRET.map((value, at) => (at === word ? value ^ 1 : value));
      expect(new KeyHasher(secret, VERSION).hash("ip=203.0.113.9")).not.toBe(hashes[0]);
    }
  });

  test("throws if the secret is too short", () => {
    expect(() => new KeyHasher(new Uint32Array(7), VERSION)).toThrow(RangeError);
  });
});
