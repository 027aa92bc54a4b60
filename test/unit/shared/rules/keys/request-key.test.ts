/** The key and the cost of a request under a rule. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { ParsedRequest } from "../../../../../shared/rules/keys/parsed-request.ts";
import { formatCustomKey, KeyExtractor } from "../../../../../shared/rules/keys/request-key.ts";
import { resolveLookupKey } from "../../../../../shared/rules/keys/supplied-key.ts";
import { cases } from "../../../../length.ts";
import { codePoint } from "../../../support/code-point.ts";
import {
  createAttributes,
  getRequestKey,
  getSuppliedKey,
  hashKey,
  type TestRequest,
} from "../request-fixtures.ts";
import { parseTestRule } from "../rule-fixtures.ts";

const getKeyText = (key: readonly string[], request: TestRequest): string =>
  getRequestKey({ key }, request).text;

const REQUEST: TestRequest = {
  method: "POST",
  hostname: "example.com",
  pathname: "/a/b",
  country: "DE",
  asn: 13335,
  headers: { "x-api-key": "k1" },
  cookies: { sid: "s1", SID: "s2" },
  query: "user=7&user=7&User=8",
};

describe("the text of a request's key", () => {
  test.each([
    [["ip"], "ip=203.0.113.9"],
    [["header:X-API-Key"], "header:x-api-key=k1"],
    // Only header names are case-insensitive.
    [["cookie:sid"], "cookie:sid=s1"],
    [["query:user"], "query:user=7"],
    [["all"], "all=1"],
    [["path", "ip"], "path=/a/b&ip=203.0.113.9"],
    [["query:User", "cookie:SID"], "query:User=8&cookie:SID=s2"],
    [["country", "asn", "method", "host"], "country=DE&asn=13335&method=POST&host=example.com"],
  ])("under the key %j is %s", (key, expected) => {
    expect(getKeyText(key, REQUEST)).toBe(expected);
  });

  test.each([
    [["header:a"], { headers: { a: "1&cookie:b=2%" } }, "header:a=1%26cookie:b=2%25"],
    [["header:a"], { headers: { a: "a=b" } }, "header:a=a=b"],
    [["query:q"], { query: "q=%00%1b[2J%0a" }, "query:q=%00%1b[2J%0a"],
    [["cookie:c"], { cookies: { c: "\ud800" } }, "cookie:c=%d800"],
    [["ip", "header:a"], { client: null, headers: { a: "x" } }, "ip=unknown&header:a=x"],
  ])("under the key %j is escaped for the request %j as %s", (key, request, expected) => {
    expect(getKeyText(key, request)).toBe(expected);
  });

  test.each(["header:none", "cookie:none", "query:none"])(
    "falls back to the IP address if %s is missing, or the country is unknown",
    (part) => {
      expect(getKeyText([part, "path"], REQUEST)).toBe("ip=203.0.113.9");
      expect(getKeyText(["path", part], { ...REQUEST, client: "2001:db8::1" })).toBe("ip=2001:db8::/64");
      expect(getKeyText([part], { ...REQUEST, client: null })).toBe("ip=unknown");
      expect(getKeyText(["country", "asn"], {})).toBe("ip=203.0.113.9");
    },
  );
});

describe("key uniqueness", () => {
  /** Values that could inject a further key part if they were not escaped. */
  const value = fc.oneof(
    fc.string({ unit: fc.constantFrom(..."&%=26ab:", "cookie:b=", "\u0000", "\ud800"), maxLength: 8 }),
    fc.string({ maxLength: 8 }),
  );
  const headerValues = fc.record({ a: value, b: value, c: value });
  const key = ["header:a", "header:b", "header:c"];

  test("two requests have the same key text and hash if and only if their values are equal", async () => {
    await fc.assert(
      fc.property(headerValues, headerValues, (one, other) => {
        fc.pre(
          Object.values(one).every((each) => each !== "") &&
            Object.values(other).every((each) => each !== ""),
        );
        const same = JSON.stringify(one) === JSON.stringify(other);
        const [first, second] = [one, other].map((headers) => getRequestKey({ key }, { headers }));
        expect(first?.text === second?.text).toBe(same);
        expect(first?.hash === second?.hash).toBe(same);
      }),
      { numRuns: cases(2_000) },
    );
  });

  test("values that contain separators or escapes do not collide", () => {
    const texts = [
      { a: "1&header:b=2", b: "3", c: "4" },
      { a: "1", b: "2&header:b=3", c: "4" },
      { a: "1%26header:b=2", b: "3", c: "4" },
      { a: "1", b: "2", c: "3&header:c=4" },
      { a: "\ud800", b: "2", c: "3" },
      { a: "%d800", b: "2", c: "3" },
    ].map((headers) => getRequestKey({ key }, { headers }).text);
    expect(new Set(texts).size).toBe(texts.length);
  });

  test("a request that lacks a key part gets its IP address key, which no header value can forge", () => {
    const fallback = getRequestKey({ key: ["header:a"] }, {});
    expect(fallback).toEqual(getRequestKey({}, {}));
    expect(getRequestKey({ key: ["header:a"] }, { headers: { a: fallback.text } }).hash).not.toBe(
      fallback.hash,
    );
  });

  test.each([
    [32, "2001:db8::/32", ["2001:db8:ffff::1"], ["2001:db9::1"]],
    [48, "2001:db8:1::/48", ["2001:db8:1:ffff::1"], ["2001:db8:2::1"]],
    [56, "2001:db8:1:200::/56", ["2001:db8:1:2ff::1"], ["2001:db8:1:300::1"]],
    [64, "2001:db8:1:234::/64", ["2001:db8:1:234:ffff::1"], ["2001:db8:1:235::1"]],
    [128, "2001:db8:1:234:5678::1", ["2001:0db8:1:234:5678:0:0:1"], ["2001:db8:1:234:5678::2"]],
  ])("IPv6 addresses share a key if their first %i bits are equal", (ipv6_prefix, text, same, others) => {
    for (const key of [["ip"], ["ip", "method"]]) {
      const getKey = (client: string) => getRequestKey({ ipv6_prefix, key }, { client });
      const base = getKey("2001:db8:1:234:5678::1");
      expect(base.text).toBe(`ip=${text}${key.length > 1 ? "&method=GET" : ""}`);
      for (const other of same) {
        expect(getKey(other)).toEqual(base);
      }
      for (const other of others) {
        expect(getKey(other).hash).not.toBe(base.hash);
      }
      expect(getKey("203.0.113.9").text).toMatch(/^ip=203\.0\.113\.9/);
    }
  });

  test("a custom key never equals a key that is read from a request", async () => {
    const rule = parseTestRule({ key: ["header:a"] });
    await fc.assert(
      fc.property(value, value, (customKey, read) => {
        fc.pre(read !== "");
        const custom = new ParsedRequest(
          [new KeyExtractor(rule)],
          createAttributes({ headers: { a: read } }),
        );
        custom.supply(0, { key: customKey });
        const text = formatCustomKey(customKey);
        expect(hashKey(custom.getKeyText(0), custom.getKey(0))).toEqual(hashKey(text, text));
        expect(text).not.toBe(getRequestKey({ key: ["header:a"] }, { headers: { a: read } }).text);
      }),
    );
    expect(formatCustomKey("ip=203.0.113.9")).toBe("key=ip=203.0.113.9");
  });

  test("supplying the text of a request's key gives that same key", async () => {
    const client = fc.oneof(fc.ipV4(), fc.ipV6(), fc.constantFrom(null, "no address"));
    const keys = [["ip"], ["header:a"], ["ip", "header:a"], ["header:a", "ip", "method"], ["all"]];
    const headerValue = fc.oneof(
      value,
      fc.string({ unit: codePoint }),
      fc.constantFrom("a&ip=203.0.113.9", "%00", "ip=::1"),
    );
    await fc.assert(
      fc.property(
        client,
        headerValue,
        fc.constantFrom(...keys),
        fc.constantFrom(48, 64, 128),
        (client, a, key, ipv6_prefix) => {
          const requestKey = getRequestKey({ key, ipv6_prefix }, { client, headers: { a } });
          expect(getSuppliedKey({ key, ipv6_prefix }, requestKey.text)).toEqual(requestKey);
        },
      ),
      { numRuns: cases(4_000) },
    );
  });
});

describe("the cost of a request", () => {
  test.each([
    [undefined, 1],
    ["7", 7],
    ["007", 7],
    ["11", 10],
    ["9".repeat(400), 10],
    ["-5", 1],
    ["1.5", 2],
    ["0.001", 1],
    ["0.25e1", 3],
    ["0", 1],
    ["0x7", 1],
    ["7, 1", 7],
    ["٧", 1],
    ["seven", 1],
  ])("with %j in the cost header is %i", (header, expected) => {
    const rule = parseTestRule({ cost: { by: "header:X-Cost", max: 10 } });
    const headers = header === undefined ? {} : { "x-cost": header };
    const parsed = new ParsedRequest([new KeyExtractor(rule)], createAttributes({ headers }));
    expect(parsed.getCost(0)).toBe(expected);
    parsed.supply(0, { cost: 3 });
    expect(parsed.getCost(0)).toBe(3 * expected);
  });

  test("is the rule's fixed cost, regardless of headers", () => {
    const extractor = new KeyExtractor(parseTestRule({ cost: 4 }));
    expect(new ParsedRequest([extractor], createAttributes({ headers: { "x-cost": "9" } })).getCost(0)).toBe(
      4,
    );
  });
});

describe("clients without a distinct IP address", () => {
  const WORKERS = "2a06:98c0:3600::103";
  const fromZone = (name: string, client = WORKERS): TestRequest => ({
    client,
    headers: { "cf-worker": name },
  });

  test("a request from a Worker is keyed by its zone, case-insensitively", () => {
    expect(getRequestKey({}, fromZone("one.example")).text).toBe("ip=worker:one.example");
    expect(getRequestKey({}, fromZone("One.Example"))).toEqual(getRequestKey({}, fromZone("one.example")));
    expect(getRequestKey({}, fromZone("two.example")).hash).not.toBe(
      getRequestKey({}, fromZone("one.example")).hash,
    );
    expect(getRequestKey({ key: ["ip", "path"] }, fromZone("one.example")).text).toBe(
      "ip=worker:one.example&path=/",
    );
  });

  test.each([
    ["203.0.113.9", "one.example", "ip=203.0.113.9"],
    ["2a06:98c0:3600::104", "one.example", "ip=2a06:98c0:3600::/64"],
    ["::ffff:203.0.113.9", "one.example", "ip=203.0.113.9"],
    [WORKERS, "forged.example, one.example", "ip=2a06:98c0:3600::/64"],
    [WORKERS, "", "ip=2a06:98c0:3600::/64"],
    [WORKERS, "a&key=b", "ip=2a06:98c0:3600::/64"],
    ["unknown", "one.example", "ip=unknown"],
  ])("a client at %s with CF-Worker: %s has the key %s", (client, name, expected) => {
    expect(getRequestKey({}, fromZone(name, client)).text).toBe(expected);
  });

  test("CF-Connecting-IPv6 is used only if the client has a Pseudo IPv4 address", () => {
    const real = { "cf-connecting-ipv6": "2001:db8:1:2::3" };
    expect(getRequestKey({}, { client: "241.2.3.4", headers: real })).toEqual(
      getRequestKey({}, { client: "2001:db8:1:2::9" }),
    );
    expect(getRequestKey({}, { client: "203.0.113.9", headers: real }).text).toBe("ip=203.0.113.9");
    expect(getRequestKey({}, { client: "241.2.3.4" }).text).toBe("ip=241.2.3.4");
    expect(
      getRequestKey({}, { client: "241.2.3.4", headers: { "cf-connecting-ipv6": "1.2.3.4" } }).text,
    ).toBe("ip=241.2.3.4");
  });

  test("a client without an IP address is keyed by its ASN and location", () => {
    const [one, other] = ["as7018@41.88,-87.63", "as3320@52.52,13.40"];
    expect(getRequestKey({}, { client: null, networkLocation: one }).text).toBe(`ip=${one}`);
    expect(getRequestKey({}, { client: null, networkLocation: other }).text).toBe(`ip=${other}`);
    expect(getRequestKey({}, { client: null }).text).toBe("ip=unknown");
    // An invalid IP address may be forged, so it does not get a key of its own.
    expect(getRequestKey({}, { client: "1.2.3", networkLocation: one }).text).toBe("ip=unknown");
  });

  test("supplying the text of such a key gives the same key, but a bare zone is a custom key", () => {
    for (const request of [
      fromZone("one.example"),
      { client: null, networkLocation: "as7018@41.88,-87.63" },
    ]) {
      for (const fields of [{}, { key: ["header:a"] }, { key: ["ip", "path"] }]) {
        expect(getSuppliedKey(fields, getRequestKey(fields, request).text)).toEqual(
          getRequestKey(fields, request),
        );
      }
    }
    expect(getSuppliedKey({}, "worker:one.example")?.text).toBe("key=worker:one.example");
  });
});

describe("a CORS preflight", () => {
  const preflight = { method: "OPTIONS", headers: { "access-control-request-method": "POST" } };

  test("has a separate counter from the same client's other requests", () => {
    for (const fields of [{}, { key: ["ip", "path"] }, { key: ["header:x-api-key"] }]) {
      const text = `preflight&${getRequestKey(fields, { method: "OPTIONS" }).text}`;
      expect(getRequestKey(fields, preflight).text).toBe(text);
      const resolved = resolveLookupKey(new KeyExtractor(parseTestRule(fields)), text);
      expect(resolved && hashKey(resolved.text, resolved.key)).toEqual(getRequestKey(fields, preflight));
      expect(getSuppliedKey(fields, text)?.hash).not.toBe(getRequestKey(fields, preflight).hash);
      expect(getRequestKey(fields, preflight).hash).not.toBe(
        getRequestKey(fields, { method: "OPTIONS" }).hash,
      );
    }
    const custom = new ParsedRequest([new KeyExtractor(parseTestRule({}))], createAttributes(preflight));
    custom.supply(0, { key: "me" });
    expect([custom.getKeyText(0), custom.getKey(0)]).toEqual(["preflight&key=me", "preflight&key=me"]);
  });

  test("uses the selected preflight counter and limit, and still knows the client's own key", () => {
    const extractor = new KeyExtractor(parseTestRule({ key: ["path"] }));
    const parsed = new ParsedRequest([extractor], createAttributes(preflight));
    const text = "preflight:denied&path=/";

    parsed.selectPreflightCounter(0, true, 7);
    expect([parsed.getKey(0), parsed.getLimit(0), parsed.getClientKey(0)]).toEqual([text, 7, "path=/"]);
    expect(resolveLookupKey(extractor, text)?.text).toBe(text);

    parsed.selectPreflightCounter(0, false, undefined);
    expect(parsed.getKey(0)).toBe("preflight&path=/");
  });
});
