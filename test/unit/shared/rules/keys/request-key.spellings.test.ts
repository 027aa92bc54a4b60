/** A client has one key, however a request or an API caller spells the key's parts. */

import { describe, expect, it } from "vitest";
import { ClientAddress } from "../../../../../shared/request/address.ts";
import { KeyExtractor } from "../../../../../shared/rules/keys/request-key.ts";
import { resolveSuppliedKey } from "../../../../../shared/rules/keys/supplied-key.ts";
import { compileMatcher } from "../../../../../shared/rules/matching/match.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { createAttributes, createTestMatcher, type TestRequest } from "../request-fixtures.ts";
import { parseTestRule, parseTestRules } from "../rule-fixtures.ts";

const getKeyText = (rule: Rule, request: TestRequest): string => {
  const attributes = createAttributes(request);
  return new KeyExtractor(rule).getKeyText(attributes, new ClientAddress().read(attributes.client));
};

const BY_ADDRESS = "ip=203.0.113.9";

/** Returns the request's key, or "refused", under each value of `missing`. */
const listOutcomes = (part: string, request: TestRequest): string[] =>
  ["ip", "skip", "deny"].map((missing) => {
    const rule = parseTestRule({ key: [part], missing });
    expect(createTestMatcher([rule])(request).indexes).toEqual([0]);
    const ambiguity = new KeyExtractor(rule).findAmbiguity(createAttributes(request));
    return ambiguity?.isRefused ? "refused" : getKeyText(rule, request);
  });

describe("all spellings of a value give the same key", () => {
  it.each<[string, string, TestRequest[]]>([
    [
      "path",
      "path=/a/b",
      ["/a/b", "/A/b", "/a/b/", "//a//b", "/a/%62", "/a/b;x=1", "/a%2fb", "/a/c/..%2fb", "/a\\b"].map(
        (pathname) => ({ pathname }),
      ),
    ],
    ["host", "host=example.com", ["example.com", "example.com."].map((hostname) => ({ hostname }))],
    [
      "cookie:sid",
      "cookie:sid=v w",
      ["v w", '"v w"', "v%20w", '"v%20w"', '"\\v w"', '"\\166 \\w"', ["v w", "v%20w"]].map((sid) => ({
        cookies: { sid },
      })),
    ],
    ["query:k", "query:k=v", ["k=v", "k=%76", "%6b=v", "k=v&k=v"].map((query) => ({ query }))],
  ])("%s", (part, expected, spellings) => {
    const rule = parseTestRule({ key: [part] });
    expect(spellings.map((request) => getKeyText(rule, request))).toEqual(spellings.map(() => expected));
  });

  it("a cookie is percent-decoded once, and invalid UTF-8 is left encoded", () => {
    const rule = parseTestRule({ key: ["cookie:sid"] });
    expect(getKeyText(rule, { cookies: { sid: "%2576" } })).toBe("cookie:sid=%2576");
    expect(getKeyText(rule, { cookies: { sid: "%ff" } })).toBe("cookie:sid=%25ff");
  });
});

describe("credentials in a key header", () => {
  const getHeaderKey = (name: string, value: string): string =>
    getKeyText(parseTestRule({ key: [`header:${name}`] }), { headers: { [name]: value } });
  /** The signature has 4 bytes, so its last base64 digit has four unused bits. */
  const signed = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.AAAAAA";

  it.each<[string, string, readonly string[]]>([
    ["authorization", "Bearer tok1", ["bearer tok1", "BEARER tok1", "Bearer  tok1", "bEARER \t tok1"]],
    [
      "authorization",
      "Bearer tok1",
      ["Bearer tok1, Bearer tok1", "Bearer tok1, bearer  tok1", "Bearer tok1, "],
    ],
    [
      "authorization",
      "Basic dXNlcjpwYQ==",
      ["basic dXNlcjpwYQ", "Basic dXNlcjpwYR==", "Basic dXNl*cjpwYQ=x"],
    ],
    ["authorization", "Basic dXM+Pz8/", ["Basic dXM-Pz8_"]],
    ["authorization", `Bearer ${signed}`, [..."BP"].map((last) => `Bearer ${signed.slice(0, -1)}${last}`)],
    ["authorization", "Magic tok1", ["magic tok1", "MAGIC  tok1"]],
    ["proxy-authorization", "DPoP tok1", ["dpop tok1"]],
    ["x-access-token", "Bearer tok1", ["bearer  tok1"]],
    ["x-api-key", "tok1", ["tok1, tok1", ", tok1"]],
  ])("all spellings of %s: %s give the same key", (name, canonical, others) => {
    const expected = `header:${name}=${canonical}`;
    expect([canonical, ...others].map((value) => getHeaderKey(name, value))).toEqual(
      [canonical, ...others].map(() => expected),
    );
  });

  it.each([
    ["authorization", "tok1"],
    ["authorization", 'Digest username="a, b", realm="c", qop=auth, response="d"'],
    ["authorization", "AWS4-HMAC-SHA256 Credential=A/20260101/x/s3, SignedHeaders=host, Signature=ab"],
    ["authorization", "Bearer a.b.c1"],
    ["authorization", "Bearer Tok1="],
    ["x-client-dn", "CN=a, O=b"],
    ["user-agent", "Mozilla/5.0 (X11) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/130"],
    ["x-forwarded-for", "192.0.2.1, 192.0.2.2"],
  ])("%s: %s is used unchanged", (name, value) => {
    expect(getHeaderKey(name, value)).toBe(`header:${name}=${value}`);
  });

  it.each([
    ["x-api-key", "tok1, invented", "refused"],
    ["x-api-key", "tok1, an invented text", "refused"],
    ["x-access-token", "Bearer tok1, any text", "refused"],
    ["authorization", "Bearer tok1, Bearer invented", "header:authorization=Bearer tok1"],
    ["authorization", "Bearer 7|tok1 invented", "header:authorization=Bearer 7|tok1"],
    ["authorization", "Bearer bearer tok1", BY_ADDRESS],
    ["authorization", "Bearer tok1,invented", BY_ADDRESS],
    ["authorization", "Bearer tok1;invented", BY_ADDRESS],
    ["authorization", 'Digest username="x", Bearer tok1', BY_ADDRESS],
    ["authorization", "Basic dXNl cjpwYQ==", BY_ADDRESS],
  ])("%s: %s gives %s, and is refused under missing = deny", (name, value, outcome) => {
    expect(listOutcomes(`header:${name}`, { headers: { [name]: value } })).toEqual([
      outcome,
      outcome,
      "refused",
    ]);
  });
});

describe("a header condition checks all spellings and values of the header", () => {
  const matchHeader = (fields: Record<string, unknown>, value: string) =>
    createTestMatcher([parseTestRule(fields)])({ headers: { authorization: value } });
  const bad = { authorization: "Bearer bad" };

  it("`match` and `deny` apply if any value matches", () => {
    for (const value of ["bearer  bad", "Bearer bad,x", "Bearer bad, Bearer x", "Bearer x, Bearer bad"]) {
      expect(matchHeader({ match: { headers: bad } }, value).indexes).toEqual([0]);
      expect(matchHeader({ deny: ["header:authorization=Bearer bad"] }, value).refusedBy).toBeDefined();
    }
    expect(matchHeader({ match: { headers: bad } }, "Bearer x").isEmpty).toBe(true);
  });

  it("`match.not` and `allow` apply only if all values match", () => {
    for (const fields of [
      { match: { not: { headers: bad } } },
      { allow: ["header:authorization=Bearer bad"] },
    ]) {
      expect(matchHeader(fields, "bearer bad").isEmpty).toBe(true);
      expect(matchHeader(fields, "Bearer bad, Bearer x").indexes).toEqual([0]);
    }
    expect(matchHeader({ allow: ["header:authorization=*"] }, "Bearer x").indexes).toEqual([0]);
  });
});

it("each part of a request is read once for all rules, because a client can make it very long", () => {
  const all = parseTestRules(
    ...Array.from({ length: 50 }, (_, at) => ({
      name: `r${at}`,
      key: ["header:x-key", "cookie:sid", "query:q"],
      missing: "skip",
      match: { headers: { "x-key": [`v${at}`, "1"] } },
      deny: [`header:x-key=a${at}`],
    })),
  );
  const read: string[] = [];
  const attributes = {
    ...createAttributes(),
    header: (name: string) => `${read.push(name)}`,
    cookie: (name: string) => [`${read.push(name)}`],
    query: (name: string) => [`${read.push(name)}`],
  };
  const client = new ClientAddress().read(attributes.client);
  expect(compileMatcher(all)(attributes, client).indexes).toHaveLength(50);
  const texts = new Set(all.map((rule) => new KeyExtractor(rule).getKeyText(attributes, client)));
  expect([...texts]).toEqual(["header:x-key=1&cookie:sid=2&query:q=3"]);
  expect(read).toEqual(["x-key", "sid", "q"]);
});

describe("a key part with two different values, either of which the origin might use", () => {
  it.each<[string, TestRequest, string]>([
    ["query:k", { query: "k=a&k=b" }, "refused"],
    ["query:k", { query: "k=&k=b" }, "refused"],
    ["cookie:sid", { cookies: { sid: ["a", "b"] } }, BY_ADDRESS],
    ["cookie:sid", { cookies: { sid: ["", "b"] } }, BY_ADDRESS],
    ["path", { pathname: "/login;%5c.." }, BY_ADDRESS],
    ["path", { pathname: "/login;%5c../x7" }, BY_ADDRESS],
    ["path", { pathname: "/api%2f..;" }, BY_ADDRESS],
  ])("%s in %j gives %s, and is refused under missing = deny", (part, request, outcome) => {
    expect(listOutcomes(part, request)).toEqual([outcome, outcome, "refused"]);
  });
});

describe("a key that a caller supplies", () => {
  it.each<[string[], string, string]>([
    [["path"], "path=/A//b/", "path=/a/b"],
    [["path"], "path=/a;x%26y", "path=/a"],
    [["path"], "path=/a%2525", "path=/a%2525"],
    [["ip", "host"], "ip=2001:DB8::1&host=example.com.", "ip=2001:db8::/64&host=example.com"],
    [["cookie:sid"], "cookie:sid=%2576", "cookie:sid=%2576"],
    [["header:authorization"], "header:authorization=bearer  a%26", "header:authorization=Bearer a%26"],
  ])("under the key %j, %s is normalized to %s", (key, text, expected) => {
    expect(resolveSuppliedKey(new KeyExtractor(parseTestRule({ key })), text)?.text).toBe(expected);
  });
});
