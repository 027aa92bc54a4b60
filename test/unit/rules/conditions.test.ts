import { describe, expect, test } from "vitest";
import { isKeyInPlan } from "../../../shared/rules/allow-deny.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { rulesOf as read } from "./rule-with.ts";
import { matching, type Said } from "./traits.ts";

const rulesOf = (fields: object): readonly Rule[] => read({ name: "r", limit: 10, ...fields });

/** Whether a rule with this `match` covers a request. */
const covers = (match: object, said: Said): boolean => !matching(rulesOf({ match }))(said).isEmpty;

const outcomesUnder = (rules: readonly Rule[]) => (said: Said) => {
  const set = matching(rules)(said);
  return set.refusedBy !== undefined ? "refused" : set.isEmpty ? "not covered" : "counted";
};

const HOSTS = { hosts: ["example.com", "*.example.org"] };
const HEADERS = { headers: { "X-Client": ["app", "web"], "x-beta": "*" } };
const LIKE = {
  headers: { "user-agent": { like: ["*bot*", "curl/*"] }, referer: { like: "https://*.example/*" } },
};
const KIND = { query: { kind: ["a", "b"] } };

describe("a rule covers a request only if", () => {
  test.each<[string, object, Said, boolean]>([
    ["its host is one of the list", HOSTS, { hostname: "example.com" }, true],
    ["a dot at the end of a host says nothing", HOSTS, { hostname: "example.com." }, true],
    ["a host below one is another", HOSTS, { hostname: "a.example.com" }, false],
    ["*. stands for all below", HOSTS, { hostname: "a.b.example.org" }, true],
    ["*. does not stand for the host itself", HOSTS, { hostname: "example.org" }, false],
    ["*. is not a mere ending", HOSTS, { hostname: "notexample.org" }, false],
    ["each header has one of its values", HEADERS, { headers: { "x-client": "web", "x-beta": "0" } }, true],
    ["* is any value, the empty one too", HEADERS, { headers: { "x-client": "app", "x-beta": "" } }, true],
    ["a header is there", HEADERS, { headers: { "x-client": "app" } }, false],
    [
      "a value is the same in every letter",
      HEADERS,
      { headers: { "x-client": "App", "x-beta": "1" } },
      false,
    ],
    [
      "a value is like a pattern, whatever its case",
      LIKE,
      {
        headers: {
          "user-agent": "Googlebot/2.1 (+http://www.google.com/bot.html)",
          referer: "https://A.example/",
        },
      },
      true,
    ],
    [
      "a pattern has to fit as a whole",
      LIKE,
      { headers: { "user-agent": "a bot", referer: "https://a.example" } },
      false,
    ],
    [
      'all but "*" stands for itself, and so does an escaped one',
      { headers: { "user-agent": { like: "*c.?\\*" } } },
      { headers: { "user-agent": "abc.?*" } },
      true,
    ],
    [
      "a dot is no other character",
      { headers: { "user-agent": { like: "*c.?\\*" } } },
      { headers: { "user-agent": "abcd?*" } },
      false,
    ],
    ["a header that is not there is like nothing", { headers: { x: { like: "*" } } }, {}, false],
    ["an empty one is like any characters", { headers: { x: { like: "*" } } }, { headers: { x: "" } }, true],
    [
      "one line of several is like it",
      { headers: { "x-key": { like: "acme-*" } } },
      { headers: { "x-key": "other, acme-1" } },
      true,
    ],
    [
      "an exception wants all lines to be like it",
      { not: { headers: { "x-key": { like: "*acme-1" } } } },
      { headers: { "x-key": "other, acme-1" } },
      true,
    ],
    [
      "letters beyond ASCII are like themselves",
      { query: { q: { like: "é*" } } },
      { query: "q=%C3%A9t%C3%A9" },
      true,
    ],
    ["and like no others", { query: { q: { like: "é*" } } }, { query: "q=%C3%A8t%C3%A9" }, false],
    ["a parameter has the value", KIND, { query: "kind=a" }, true],
    ["escapes in a query are read", KIND, { query: "k%69nd=%61" }, true],
    ["a parameter is there", KIND, { query: "kin=a" }, false],
    ["none of its values has it", KIND, { query: "kind=A&kind=" }, false],
    ["the country is one of the list", { country: ["DE", "T1"] }, { country: "T1" }, true],
    ["the country is not told", { country: ["DE"] }, {}, false],
    ["the network is one of the list", { asn: [1, 13335] }, { asn: 13335 }, true],
    [
      "all fields hold",
      { ...HOSTS, country: ["DE"], methods: ["GET"] },
      { hostname: "example.com", country: "DE" },
      true,
    ],
  ])("%s", (_, match, said, expected) => {
    expect(covers(match, said)).toBe(expected);
  });
});

describe("an exception", () => {
  test.each<[string, object, Said, boolean]>([
    ["takes out what it matches", { hosts: ["a.example"] }, { hostname: "a.example." }, false],
    ["leaves the rest", { hosts: ["a.example"] }, { hostname: "b.example" }, true],
    ["asks all of its fields", { methods: ["GET"], country: ["DE"] }, { country: "FR" }, true],
    ["takes out what has all", { methods: ["GET"], country: ["DE"] }, { country: "DE" }, false],
    ["looks at the method", { methods: ["POST"] }, {}, true],
    ["looks at the path", { path: ["/a", "/b/*"] }, { pathname: "/b/c" }, false],
    ["looks at path and method", { path: "/a", methods: ["POST"] }, { pathname: "/a" }, true],
    ["is none where one reading is another path", { path: "/a/*" }, { pathname: "/a/..%2flogin" }, true],
    ["is none where one reading is another path (;)", { path: "/a/*" }, { pathname: "/a/..;/login" }, true],
    ["is none where one value of two is another", { query: { k: "1" } }, { query: "k=1&k=2" }, true],
    ["takes the same value twice", { query: { k: "1" } }, { query: "k=1&k=1" }, false],
    ["needs a value", { query: { k: "*" } }, {}, true],
    ["that asks nothing takes out everything", {}, {}, false],
  ])("%s", (_, not, said, expected) => {
    expect(covers({ not }, said)).toBe(expected);
  });
});

test("a pattern of many wildcards is held against a long value in one walk", () => {
  const pattern = `${"a*".repeat(250)}b`;
  const match = { headers: { x: { like: pattern } } };
  expect(covers(match, { headers: { x: "a".repeat(30_000) } })).toBe(false);
  expect(covers(match, { headers: { x: `${"a".repeat(30_000)}b` } })).toBe(true);
});

describe("a plan", () => {
  const limits = { by: "header:X-Plan", free: 5, pro: 50 };
  const planned = rulesOf({ limits });
  const limitOf = (said: Said): readonly number[] => matching(planned)(said).rules.map(({ limit }) => limit);

  test("is the one that a request names, the rule's own limit for all others, and never two", () => {
    const plans = ["free", "pro", "Pro", "", "free, pro"];
    expect(plans.map((plan) => limitOf({ headers: { "x-plan": plan } }))).toEqual([
      [5],
      [50],
      [10],
      [10],
      [10],
    ]);
    expect(limitOf({})).toEqual([10]);
  });

  test("may be for all values that are alike: a value's own comes first, then the first pattern that fits", () => {
    const like = { "acme-vip-*": 500, "acme-*": 100 };
    const tenants = rulesOf({ limits: { by: "header:x-tenant", "acme-1": 7, like } });
    const limitsOf = (tenant?: string) =>
      matching(tenants)({ headers: tenant === undefined ? {} : { "x-tenant": tenant } }).rules.map(
        ({ limit }) => limit,
      );
    expect(["acme-1", "acme-2", "Acme-VIP-1", "acme", "", undefined].map(limitsOf)).toEqual([
      [7],
      [100],
      [500],
      [10],
      [10],
      [10],
    ]);
    expect(new Set(tenants.map(({ version }) => version)).size).toBe(4);
    // Callers by name have the plan that their key says, too.
    const keyed = rulesOf({ key: ["header:x-tenant"], limits: { by: "header:x-tenant", like } });
    const named = keyed.filter((rule) => isKeyInPlan(rule, "header:x-tenant=acme-7"));
    expect(named.map(({ limit }) => limit)).toEqual([100]);
    expect(tenants.map(({ plan }) => plan?.name)).toEqual([undefined, "acme-1", "acme-vip-*", "acme-*"]);
  });

  test.each<[by: string, name: string, said: Said, limit: number]>([
    ["country", "DE", { country: "DE" }, 99],
    ["country", "DE", {}, 10],
    ["asn", "13335", { asn: 13335 }, 99],
    ["host", "a.example", { hostname: "a.example." }, 99],
    ["path", "/A/", { pathname: "/a" }, 99],
    ["path", "/Small", { pathname: "/small/" }, 99],
    ["path", "/a", { pathname: "/a;%5c.." }, 10],
    ["method", "POST", { method: "POST" }, 99],
  ])("by %s, %s for %j has the limit %i", (by, name, said, limit) => {
    const rules = rulesOf({ limits: { by, [name]: 99 } });
    expect(matching(rules)(said).rules.map((rule) => rule.limit)).toEqual([limit]);
  });
});

// Names that people choose may be any, also those that objects have from birth; workerd and TOML hand over `__proto__` as a field.
test.each(["constructor", "__proto__", "toString"])("the name %s is a name like others", (name) => {
  const covers = (match: string, said: string): boolean =>
    !matching(rulesOf(JSON.parse(`{ "match": ${match} }`)))(JSON.parse(said)).isEmpty;
  for (const asked of ["headers", "query"])
    expect(covers(`{ "${asked}": { "${name}": "yes" } }`, "{}")).toBe(false);
  expect(
    covers(`{ "headers": { "${name}": "yes" } }`, `{ "headers": { "${name.toLowerCase()}": "yes" } }`),
  ).toBe(true);
  expect(covers(`{ "query": { "${name}": ["yes", "no"] } }`, `{ "query": "${name}=no" }`)).toBe(true);
  const planned = (plan: string, said: string) =>
    matching(rulesOf(JSON.parse(`{ "limits": { "by": "header:x-plan", "${plan}": 3 } }`)))({
      headers: { "x-plan": said },
    });
  expect(
    [planned(name, name), planned(name, "other"), planned("pro", name)].map(({ rules }) => rules[0]?.limit),
  ).toEqual([3, 10, 10]);
});

describe("lists of clients", () => {
  const lists = {
    allow: ["192.0.2.0/24", "2001:db8::/32", "header:X-Probe=s3cret=1", "header:x-probe=other"],
    deny: ["192.0.2.7", "198.51.100.0/25", "header:x-bad=yes"],
  };
  const rules = rulesOf(lists);
  const outcomeOf = outcomesUnder(rules);

  test.each<[Said, string]>([
    [{ client: "203.0.113.9" }, "counted"],
    [{ client: "192.0.2.255" }, "not covered"],
    [{ client: "::ffff:192.0.2.255" }, "not covered"],
    // What is allowed is not refused.
    [{ client: "192.0.2.7" }, "not covered"],
    [{ client: "2001:db8:ffff::1" }, "not covered"],
    [{ client: "2001:db9::" }, "counted"],
    [{ client: "198.51.100.127" }, "refused"],
    [{ client: "198.51.100.128" }, "counted"],
    [{ client: null }, "counted"],
    [{ client: "192.0.2.1, 203.0.113.9" }, "counted"],
    [{ headers: { "x-probe": "s3cret=1" } }, "not covered"],
    [{ headers: { "x-probe": "other" } }, "not covered"],
    [{ headers: { "x-probe": "s3cret" } }, "counted"],
    [{ headers: { "x-bad": "yes" } }, "refused"],
    [{ headers: { "x-bad": "yes", "x-probe": "other" } }, "not covered"],
    [{ headers: { "x-bad": "no" } }, "counted"],
  ])("%j is %s", (said, expected) => {
    expect(outcomeOf(said)).toBe(expected);
  });

  test("nobody is refused by a shadow rule, by one that tags, or with enforcement off", () => {
    const said = { client: "198.51.100.1" };
    expect(matching(rulesOf({ ...lists, mode: "shadow" }))(said).refusedBy).toBeUndefined();
    expect(matching(rulesOf({ ...lists, action: { kind: "tag" } }))(said).refusedBy).toBeUndefined();
    expect(matching(rules, false)(said).refusedBy).toBeUndefined();
  });

  test("a candidate counts whom its rule refuses", () => {
    const both = rulesOf({ ...lists, candidate: { limit: 3, window: "10s" } });
    const set = matching(both)({ client: "198.51.100.1" });
    expect(set.refusedBy?.name).toBe("r");
    expect(set.rules.map(({ name }) => name)).toEqual(["r.candidate"]);
  });
});

describe("a request that lacks a part of the key", () => {
  test.each([
    ["ip", "counted"],
    ["skip", "not covered"],
    ["deny", "refused"],
  ])("is, with missing = %j, %s", (missing, expected) => {
    const outcomeOf = outcomesUnder(rulesOf({ key: ["header:x-api-key", "ip"], missing }));
    expect(outcomeOf({})).toBe(expected);
    expect(outcomeOf({ headers: { "x-api-key": "" } })).toBe(expected);
    expect(outcomeOf({ headers: { "x-api-key": "k" } })).toBe("counted");
    // All clients without an address are one.
    expect(outcomeOf({ headers: { "x-api-key": "k" }, client: null })).toBe("counted");
  });
});
