import { expect, it } from "vitest";
import { escapeKeyValue, unescapeKeyValue } from "../../../../shared/request/key-text.ts";

it("keeps the whole of any value that fits into a request's headers", () => {
  const count = (128 * 1024) / 8;
  expect(escapeKeyValue("%&\n\ud800é😀a".repeat(count)) === "%25%26%0a%d800é😀a".repeat(count)).toBe(true);
});

it("gives a longer value a short key, which depends on every character", () => {
  const value = "%".repeat(300_000);
  const changed = [0, 8_191, 8_192, 150_000, 299_999].map(
    (at) => `${value.slice(0, at)}a${value.slice(at + 1)}`,
  );
  const keys = [value, `${value}\0`, ...changed].map(escapeKeyValue);
  expect(Math.max(...keys.map(({ length }) => length))).toBeLessThan(1_024);
  expect(new Set(keys).size).toBe(keys.length);
  // An operator can enter the short key.
  expect(keys.map((key) => escapeKeyValue(unescapeKeyValue(key)))).toEqual(keys);
});
