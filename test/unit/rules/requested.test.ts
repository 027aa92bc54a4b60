/** What a request counts by under a rule, what it costs, and whom a key means that somebody names. */

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { formatCustomKey, KeyExtractor, ParsedRequest } from "../../../shared/rules/request-key.ts";
import { resolveLookupKey } from "../../../shared/rules/supplied-key.ts";
import { cases } from "../../length.ts";
import { ruleOf } from "./rule-with.ts";
import { countedBy, namedBy, type Said, shown, traitsOf } from "./traits.ts";

const textOf = (key: readonly string[], said: Said): string => countedBy({ key }, said).text;

const SAID: Said = {
  method: "POST",
  hostname: "example.com",
  pathname: "/a/b",
  country: "DE",
  asn: 13335,
  headers: { "x-api-key": "k1" },
  cookies: { sid: "s1", SID: "s2" },
  query: "user=7&user=7&User=8",
};

describe("a key for people", () => {
  test.each([
    [["ip"], "ip=203.0.113.9"],
    [["header:X-API-Key"], "header:x-api-key=k1"],
    // Names of headers alone are the same in any case.
    [["cookie:sid"], "cookie:sid=s1"],
    [["query:user"], "query:user=7"],
    [["all"], "all=1"],
    [["path", "ip"], "path=/a/b&ip=203.0.113.9"],
    [["query:User", "cookie:SID"], "query:User=8&cookie:SID=s2"],
    [["country", "asn", "method", "host"], "country=DE&asn=13335&method=POST&host=example.com"],
  ])("%j is %s", (key, expected) => {
    expect(textOf(key, SAID)).toBe(expected);
  });

  test.each([
    [["header:a"], { headers: { a: "1&cookie:b=2%" } }, "header:a=1%26cookie:b=2%25"],
    [["header:a"], { headers: { a: "a=b" } }, "header:a=a=b"],
    [["query:q"], { query: "q=%00%1b[2J%0a" }, "query:q=%00%1b[2J%0a"],
    [["cookie:c"], { cookies: { c: "\ud800" } }, "cookie:c=%d800"],
    [["ip", "header:a"], { client: null, headers: { a: "x" } }, "ip=unknown&header:a=x"],
  ])("%j of %j is %s", (key, said, expected) => {
    expect(textOf(key, said)).toBe(expected);
  });

  test.each(["header:none", "cookie:none", "query:none"])(
    "is the address where %s is missing, or not told",
    (part) => {
      expect(textOf([part, "path"], SAID)).toBe("ip=203.0.113.9");
      expect(textOf(["path", part], { ...SAID, client: "2001:db8::1" })).toBe("ip=2001:db8::/64");
      expect(textOf([part], { ...SAID, client: null })).toBe("ip=unknown");
      expect(textOf(["country", "asn"], {})).toBe("ip=203.0.113.9");
    },
  );
});

describe("one key for each client", () => {
  /** Values that would end a part and begin the next, if anything let them. */
  const value = fc.oneof(
    fc.string({ unit: fc.constantFrom(..."&%=26ab:", "cookie:b=", "\u0000", "\ud800"), maxLength: 8 }),
    fc.string({ maxLength: 8 }),
  );
  const said = fc.record({ a: value, b: value, c: value });
  const key = ["header:a", "header:b", "header:c"];

  test("different values have different texts and hashes, equal ones the same", () => {
    fc.assert(
      fc.property(said, said, (one, other) => {
        fc.pre(
          Object.values(one).every((each) => each !== "") &&
            Object.values(other).every((each) => each !== ""),
        );
        const same = JSON.stringify(one) === JSON.stringify(other);
        const [mine, yours] = [one, other].map((headers) => countedBy({ key }, { headers }));
        expect(mine?.text === yours?.text).toBe(same);
        expect(mine?.hash === yours?.hash).toBe(same);
      }),
      { numRuns: cases(2_000) },
    );
  });

  test("values that only look alike are two, shifted between parts or escaped already", () => {
    const texts = [
      { a: "1&header:b=2", b: "3", c: "4" },
      { a: "1", b: "2&header:b=3", c: "4" },
      { a: "1%26header:b=2", b: "3", c: "4" },
      { a: "1", b: "2", c: "3&header:c=4" },
      { a: "\ud800", b: "2", c: "3" },
      { a: "%d800", b: "2", c: "3" },
    ].map((headers) => countedBy({ key }, { headers }).text);
    expect(new Set(texts).size).toBe(texts.length);
  });

  test("a request that lacks a part counts by its address as one of a rule on addresses does, and by no value", () => {
    const lacking = countedBy({ key: ["header:a"] }, {});
    expect(lacking).toEqual(countedBy({}, {}));
    expect(countedBy({ key: ["header:a"] }, { headers: { a: lacking.text } }).hash).not.toBe(lacking.hash);
  });

  test.each([
    [32, "2001:db8::/32", ["2001:db8:ffff::1"], ["2001:db9::1"]],
    [48, "2001:db8:1::/48", ["2001:db8:1:ffff::1"], ["2001:db8:2::1"]],
    [56, "2001:db8:1:200::/56", ["2001:db8:1:2ff::1"], ["2001:db8:1:300::1"]],
    [64, "2001:db8:1:234::/64", ["2001:db8:1:234:ffff::1"], ["2001:db8:1:235::1"]],
    [128, "2001:db8:1:234:5678::1", ["2001:0db8:1:234:5678:0:0:1"], ["2001:db8:1:234:5678::2"]],
  ])("the first %i bits of an IPv6 address are a client", (ipv6_prefix, text, same, others) => {
    for (const key of [["ip"], ["ip", "method"]]) {
      const of = (client: string) => countedBy({ ipv6_prefix, key }, { client });
      const own = of("2001:db8:1:234:5678::1");
      expect(own.text).toBe(`ip=${text}${key.length > 1 ? "&method=GET" : ""}`);
      for (const other of same) expect(of(other)).toEqual(own);
      for (const other of others) expect(of(other).hash).not.toBe(own.hash);
      expect(of("203.0.113.9").text).toMatch(/^ip=203\.0\.113\.9/);
    }
  });

  test("a key of the caller's own equals none that is read", () => {
    const rule = ruleOf({ key: ["header:a"] });
    fc.assert(
      fc.property(value, value, (own, read) => {
        fc.pre(read !== "");
        const requested = new ParsedRequest([new KeyExtractor(rule)]);
        const custom = requested.read(traitsOf({ headers: { a: read } }), 1, () => own);
        const text = formatCustomKey(own);
        expect(shown(custom.getKeyText(0), custom.getKey(0))).toEqual(shown(text, text));
        expect(text).not.toBe(countedBy({ key: ["header:a"] }, { headers: { a: read } }).text);
      }),
    );
    expect(formatCustomKey("ip=203.0.113.9")).toBe("key=ip=203.0.113.9");
  });

  test("a key that is named by the text that a request is shown by is that request's, whatever it says and lacks", () => {
    const client = fc.oneof(fc.ipV4(), fc.ipV6(), fc.constantFrom(null, "no address"));
    const keys = [["ip"], ["header:a"], ["ip", "header:a"], ["header:a", "ip", "method"], ["all"]];
    const said = fc.oneof(
      value,
      fc.string({ unit: "binary" }),
      fc.constantFrom("a&ip=203.0.113.9", "%00", "ip=::1"),
    );
    fc.assert(
      fc.property(
        client,
        said,
        fc.constantFrom(...keys),
        fc.constantFrom(48, 64, 128),
        (client, a, key, ipv6_prefix) => {
          const counted = countedBy({ key, ipv6_prefix }, { client, headers: { a } });
          expect(namedBy({ key, ipv6_prefix }, counted.text)).toEqual(counted);
        },
      ),
      { numRuns: cases(4_000) },
    );
  });
});

describe("a key that somebody names", () => {
  const meantBy = (key: readonly string[], text: string) =>
    resolveLookupKey(new KeyExtractor(ruleOf({ key })), text);

  test("is the client's in any spelling of its address", () => {
    for (const [key, texts] of [
      [["ip"], ["2001:db8::7", "ip=2001:db8::7", "ip=2001:DB8::/64", "2001:db8::/64"]],
      [["header:x-api-key"], ["ip=2001:db8::7", "ip=2001:db8::/64"]],
    ] as const) {
      const counted = countedBy({ key }, { client: "2001:db8::1" });
      expect(texts.map((text) => namedBy({ key }, text))).toEqual(texts.map(() => counted));
    }
  });

  test("means the client whose values are written as they are", () => {
    const key = ["header:a", "ip", "header:b"];
    // No escape can come of these.
    const said = fc.string({ unit: fc.constantFrom(..."az%&=\t\u001bü€"), minLength: 1 });
    fc.assert(
      fc.property(said, said, (a, b) => {
        const meant = meantBy(key, `header:a=${a}&ip=203.0.113.9&header:b=${b}`);
        expect(meant && shown(meant.text, meant.key)).toEqual(countedBy({ key }, { headers: { a, b } }));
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
  ])("under %j, %j means %s", (key, text, expected) => {
    expect(meantBy(key, text)?.text).toBe(expected);
  });

  test.each([
    [["ip"], "user 7"],
    [["ip"], "ip=203.0.113"],
    [["ip"], "2001:db8::/48"],
    [["header:x-api-key"], "203.0.113.9"],
    [["ip", "header:x-api-key"], "ip=nobody&header:x-api-key=k"],
  ])("under %j, any other text, such as %j, is a key of its own", (key, text) => {
    expect(namedBy({ key }, text)?.text).toMatch(/^key=[^\p{Cc}\p{Cs}]*$/u);
  });

  test("is none if it is empty, and no two are one", () => {
    expect(namedBy({}, "")).toBeUndefined();
    const text = fc.string({ unit: "binary", minLength: 1 });
    fc.assert(
      fc.property(text, text, (a, b) => {
        fc.pre(a !== b && !/[.:]/.test(a + b));
        expect(namedBy({}, a)?.text).not.toBe(namedBy({}, b)?.text);
      }),
    );
  });
});

describe("what a request costs", () => {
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
    ["7, 1", 1],
    ["٧", 1],
    ["seven", 1],
  ])("with %j in its header is %i", (said, expected) => {
    const rule = ruleOf({ cost: { by: "header:X-Cost", max: 10 } });
    const headers = said === undefined ? {} : { "x-cost": said };
    const requested = new ParsedRequest([new KeyExtractor(rule)]);
    expect(requested.read(traitsOf({ headers }), 1).getCost(0)).toBe(expected);
    expect(requested.read(traitsOf({ headers }), 3).getCost(0)).toBe(3 * expected);
  });

  test("is what the rule says, whatever headers say", () => {
    const counting = new KeyExtractor(ruleOf({ cost: 4 }));
    expect(new ParsedRequest([counting]).read(traitsOf({ headers: { "x-cost": "9" } }), 1).getCost(0)).toBe(
      4,
    );
  });
});

test("a copy of a request stays as it is while the original reads others", () => {
  const countings = [new KeyExtractor(ruleOf({})), new KeyExtractor(ruleOf({ key: ["path"], cost: 2 }))];
  const requested = new ParsedRequest(countings).read(traitsOf({ pathname: "/a" }), 2);
  const copy = requested.copy();
  requested.read(traitsOf({ pathname: "/b", client: "::1" }), 1, () => "own");
  expect([0, 1].map((at) => [copy.getKeyText(at), copy.getCost(at)])).toEqual([
    ["ip=203.0.113.9", 2],
    ["path=/a", 4],
  ]);
  expect([0, 1].map((at) => requested.getKeyText(at))).toEqual(["key=own", "key=own"]);
});

describe("clients that the address does not tell apart", () => {
  const WORKERS = "2a06:98c0:3600::103";
  const zone = (name: string, client = WORKERS): Said => ({ client, headers: { "cf-worker": name } });

  test("Workers count by their zone, in any case", () => {
    expect(countedBy({}, zone("one.example")).text).toBe("ip=worker:one.example");
    expect(countedBy({}, zone("One.Example"))).toEqual(countedBy({}, zone("one.example")));
    expect(countedBy({}, zone("two.example")).hash).not.toBe(countedBy({}, zone("one.example")).hash);
    expect(countedBy({ key: ["ip", "path"] }, zone("one.example")).text).toBe("ip=worker:one.example&path=/");
  });

  test.each([
    ["203.0.113.9", "one.example", "ip=203.0.113.9"],
    ["2a06:98c0:3600::104", "one.example", "ip=2a06:98c0:3600::/64"],
    ["::ffff:203.0.113.9", "one.example", "ip=203.0.113.9"],
    [WORKERS, "forged.example, one.example", "ip=2a06:98c0:3600::/64"],
    [WORKERS, "", "ip=2a06:98c0:3600::/64"],
    [WORKERS, "a&key=b", "ip=2a06:98c0:3600::/64"],
    ["unknown", "one.example", "ip=unknown"],
  ])("a client at %s with CF-Worker: %s is %s", (client, name, expected) => {
    expect(countedBy({}, zone(name, client)).text).toBe(expected);
  });

  test("pseudo addresses stand for those of IPv6, and no other client has a say", () => {
    const real = { "cf-connecting-ipv6": "2001:db8:1:2::3" };
    expect(countedBy({}, { client: "241.2.3.4", headers: real })).toEqual(
      countedBy({}, { client: "2001:db8:1:2::9" }),
    );
    expect(countedBy({}, { client: "203.0.113.9", headers: real }).text).toBe("ip=203.0.113.9");
    expect(countedBy({}, { client: "241.2.3.4" }).text).toBe("ip=241.2.3.4");
    expect(countedBy({}, { client: "241.2.3.4", headers: { "cf-connecting-ipv6": "1.2.3.4" } }).text).toBe(
      "ip=241.2.3.4",
    );
  });

  test("without an address they count by network and place", () => {
    const [one, other] = ["as7018@41.88,-87.63", "as3320@52.52,13.40"];
    expect(countedBy({}, { client: null, place: one }).text).toBe(`ip=${one}`);
    expect(countedBy({}, { client: null, place: other }).text).toBe(`ip=${other}`);
    expect(countedBy({}, { client: null }).text).toBe("ip=unknown");
    // An address that is none is a client's doing, where one can write it.
    expect(countedBy({}, { client: "1.2.3", place: one }).text).toBe("ip=unknown");
  });

  test("can be named as they are shown, and a key of one's own stays one", () => {
    for (const said of [zone("one.example"), { client: null, place: "as7018@41.88,-87.63" }])
      for (const fields of [{}, { key: ["header:a"] }, { key: ["ip", "path"] }])
        expect(namedBy(fields, countedBy(fields, said).text)).toEqual(countedBy(fields, said));
    expect(namedBy({}, "worker:one.example")?.text).toBe("key=worker:one.example");
  });
});

describe("a preflight", () => {
  const preflight = { method: "OPTIONS", headers: { "access-control-request-method": "POST" } };

  test("counts apart from the requests that it asks for, by the same client", () => {
    for (const fields of [{}, { key: ["ip", "path"] }, { key: ["header:x-api-key"] }]) {
      const text = `preflight&${countedBy(fields, { method: "OPTIONS" }).text}`;
      expect(countedBy(fields, preflight).text).toBe(text);
      const meant = resolveLookupKey(new KeyExtractor(ruleOf(fields)), text);
      expect(meant && shown(meant.text, meant.key)).toEqual(countedBy(fields, preflight));
      expect(namedBy(fields, text)?.hash).not.toBe(countedBy(fields, preflight).hash);
      expect(countedBy(fields, preflight).hash).not.toBe(countedBy(fields, { method: "OPTIONS" }).hash);
    }
    const own = new ParsedRequest([new KeyExtractor(ruleOf({}))]).read(traitsOf(preflight), 1, () => "me");
    expect([own.getKeyText(0), own.getKey(0)]).toEqual(["preflight&key=me", "preflight&key=me"]);
  });

  test("counts apart once more while the client has nothing left, and stays where it began to", () => {
    let isSpent = true;
    const asked: unknown[] = [];
    const requested = new ParsedRequest([new KeyExtractor(ruleOf({ key: ["path"] }))], (ruleIndex, key) => {
      asked.push([ruleIndex, key]);
      return isSpent;
    });
    requested.read(traitsOf(preflight), 1);
    const text = "preflight:denied&path=/";
    expect(requested.getKey(0)).toBe(text);
    expect(resolveLookupKey(new KeyExtractor(ruleOf({ key: ["path"] })), text)?.text).toBe(text);
    isSpent = false;
    const copy = requested.copy();
    expect([requested.getKey(0), copy.getKey(0), copy.getKeyText(0)]).toEqual([text, text, text]);
    expect(asked).toEqual([[0, "path=/"]]);
    expect(requested.read(traitsOf(preflight), 1).getKey(0)).toBe("preflight&path=/");
    expect(copy.getKey(0)).toBe(text);
  });
});
