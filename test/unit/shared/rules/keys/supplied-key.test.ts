/** The keys that callers of the API supply as text. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { KeyExtractor } from "../../../../../shared/rules/keys/request-key.ts";
import { resolveLookupKey } from "../../../../../shared/rules/keys/supplied-key.ts";
import { codePoint } from "../../../support/code-point.ts";
import { getRequestKey, getSuppliedKey, hashKey } from "../request-fixtures.ts";
import { parseTestRule } from "../rule-fixtures.ts";

describe("a key that a caller supplies", () => {
  const lookUpKey = (key: readonly string[], text: string) =>
    resolveLookupKey(new KeyExtractor(parseTestRule({ key })), text);

  test("resolves to the client's key for any spelling of its IP address", () => {
    for (const [key, texts] of [
      [["ip"], ["2001:db8::7", "ip=2001:db8::7", "ip=2001:DB8::/64", "2001:db8::/64"]],
      [["header:x-api-key"], ["ip=2001:db8::7", "ip=2001:db8::/64"]],
    ] as const) {
      const requestKey = getRequestKey({ key }, { client: "2001:db8::1" });
      expect(texts.map((text) => getSuppliedKey({ key }, text))).toEqual(texts.map(() => requestKey));
    }
  });

  test("resolves to the client's key if its values are not escaped", async () => {
    const key = ["header:a", "ip", "header:b"];
    // These characters cannot form a percent escape.
    const headerValue = fc.string({ unit: fc.constantFrom(..."az%&=\t\u001bü€"), minLength: 1 });
    await fc.assert(
      fc.property(headerValue, headerValue, (a, b) => {
        const resolved = lookUpKey(key, `header:a=${a}&ip=203.0.113.9&header:b=${b}`);
        expect(resolved && hashKey(resolved.text, resolved.key)).toEqual(
          getRequestKey({ key }, { headers: { a, b } }),
        );
      }),
    );
  });

  test.each([
    [["ip"], "key=a%26b", "key=a%26b"],
    [["ip"], "a&b", "key=a%26b"],
    [["query:q"], "query:q=%C3%BC", "query:q=%25C3%25BC"],
    [["query:q"], "query:q=%25C3%25BC", "query:q=%25C3%25BC"],
    [["path"], "path=/100%25", "path=/100%2525"],
    [["path"], "path=/Übung", "path=/%25c3%259cbung"],
    [["ip"], "ip=203.0.113", undefined],
    [["ip"], "203.0.113.0/24", undefined],
    [["ip"], "2001:db8::/48", undefined],
    [["ip"], "key=", undefined],
    [["ip"], "header:x-api-key=k1", undefined],
    [["header:x-api-key"], "header:x-api-key=", undefined],
    [["header:a", "header:b"], "header:b=1&header:a=1", undefined],
    [["header:a", "header:b"], "header:a=1&header:b=2&header:b=3", undefined],
  ])("under the key %j, looking up %j gives %s", (key, text, expected) => {
    expect(lookUpKey(key, text)?.text).toBe(expected);
  });

  test.each([
    [["ip"], "user 7"],
    [["ip"], "ip=203.0.113"],
    [["ip"], "2001:db8::/48"],
    [["header:x-api-key"], "203.0.113.9"],
    [["ip", "header:x-api-key"], "ip=nobody&header:x-api-key=k"],
  ])("under the key %j, the text %j becomes a custom key", (key, text) => {
    expect(getSuppliedKey({ key }, text)?.text).toMatch(/^key=[^\p{Cc}\p{Cs}]*$/u);
  });

  test("is rejected if it is empty, and never collides with a different one", async () => {
    expect(getSuppliedKey({}, "")).toBeUndefined();
    const text = fc.string({ unit: codePoint, minLength: 1 });
    await fc.assert(
      fc.property(text, text, (a, b) => {
        fc.pre(a !== b && !/[.:]/.test(a + b));
        expect(getSuppliedKey({}, a)?.text).not.toBe(getSuppliedKey({}, b)?.text);
      }),
    );
  });
});
