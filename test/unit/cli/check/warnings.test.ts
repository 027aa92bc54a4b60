/** Each rule warning, with a rule that triggers it and a rule that does not. */
import { describe, expect, test } from "vitest";
import { findRuleWarnings } from "../../../../cli/check/checks.ts";
import { groupRuleVariants } from "../../../../cli/check/context/rule-groups.ts";
import { parseTestRules } from "../../shared/rules/rule-fixtures.ts";

function findWarnings(...definitions: readonly object[]) {
  const named = definitions.map((fields, at) => ({
    name: at > 0 ? `r${at}` : "login",
    match: { path: "/login" },
    ...fields,
  }));
  return findRuleWarnings(groupRuleVariants(parseTestRules(...named)));
}

/** Lists each warning as `kind rule field`. */
const listKinds = (...definitions: readonly Record<string, unknown>[]): string[] =>
  findWarnings(...definitions).map(({ kind, rule, field }) => `${kind} ${rule} ${field}`);

test.each([
  ["a rule with default settings", {}],
  ["a threshold of a quarter of the limit", { threshold: 5 }],
  ["an automatic threshold with an explicit excess_max", { threshold: "auto", excess_max: 1 }],
  ["a threshold of 1, even with a limit of 1", { limit: 1, threshold: 1 }],
  ["a candidate that differs from its rule", { candidate: { limit: 20, window: "2m" } }],
  [
    "a candidate of a rule with plans",
    { limits: { by: "asn", "1": 100 }, candidate: { limit: 20, window: "1m" } },
  ],
  ["plans that are not selected by a header", { limits: { by: "country", DE: 100 } }],
  [
    "plans that are selected by a header in the key",
    {
      key: ["ip", "header:x"],
      match: { headers: { x: "a" } },
      limits: { by: "header:X", like: { "a*": 100 } },
    },
  ],
  ["a fixed cost", { cost: 2 }],
  ["a key that clients cannot choose", { key: ["country", "asn"] }],
  [
    "a header key if the rule matches only listed values",
    { key: ["header:x"], match: { headers: { X: ["a", "b"] } } },
  ],
  ["missing = skip with a key that clients cannot omit", { key: ["country"], missing: "skip" }],
  [
    "deny entries that allow does not cover",
    { allow: ["192.0.2.0/25"], deny: ["192.0.2.0/24", "192.0.2.200"] },
  ],
  ["a plan with a limit of 0", { limits: { by: "country", DE: 0 } }],
  ["the tag action", { action: { kind: "tag" } }],
  ["a shadow rule with bans", { mode: "shadow", block_for: "10m", deny: ["192.0.2.1"] }],
  [
    "a shadow rule with the tag action",
    { mode: "shadow", action: { kind: "tag" }, block_for: "10m", missing: "deny" },
  ],
  ["a rule with bans and a deny list", { block_for: "10m", missing: "deny", deny: ["192.0.2.1"] }],
  ["the default threshold under the lowest limit that is not exact", { limit: 11, threshold: undefined }],
  ["the default threshold under a limit of 15", { limit: 15, threshold: undefined }],
])("there is no warning for %s", (_, fields) => {
  expect(listKinds(fields)).toEqual([]);
});

test.each([
  [
    { key: ["header:x"], match: { headers: { x: { like: "a*" } } } },
    "key-chosen login key",
    "a client that changes header:x gets a new counter",
  ],
  [{ limit: 0 }, "denies-all login limit", "rejects every matching request"],
  [{ threshold: 6 }, "threshold-high login threshold", "Set threshold to 5 or less"],
  [
    { threshold: 20 },
    "threshold-at-limit login threshold",
    "Set threshold to 5, or replace it with exact = true",
  ],
  [{ limit: 15, threshold: 5 }, "threshold-high login threshold", "Set threshold to 3 or less"],
  [{ limit: 7, exact: false }, "threshold-high login threshold", "Set exact = true"],
  [{ limit: 3, exact: false }, "threshold-at-limit login threshold", "Set exact = true"],
  [
    { limit: 100, limits: { by: "country", DE: 10, FR: 50 }, exact: false },
    "threshold-high login threshold",
    'the limit 10 of plan "DE", so 4 isolates may allow 12 requests',
  ],
  [{ candidate: { limit: 20, window: "60s" } }, "candidate-same login candidate", "Change one of them"],
  [
    { limits: { by: "header:X-Plan", pro: 100 } },
    "plan-by-header login limits.by",
    "header x-plan and choose",
  ],
  [{ cost: { by: "header:x-cost", max: 5 } }, "cost-by-header login cost.by", "header x-cost and pay"],
  [
    { key: ["header:x", "query:q"] },
    "key-chosen login key",
    "that changes header:x, query:q gets a new counter",
  ],
  [{ key: ["header:x-forwarded-for"] }, "key-chosen login key", "set the variable TRUSTED_PROXIES"],
  [{ key: ["ip", "cookie:sid"] }, "key-chosen login key", 'Add a rule with key = ["ip"]'],
  [{ key: ["header:x"], match: { headers: { x: ["a", "*"] } } }, "key-chosen login key", "changes header:x"],
  [
    { action: { kind: "tag" }, block_for: "10m" },
    "tag-block login block_for",
    "no client is banned and block_for only prolongs the tag",
  ],
  [
    { block_for: ["1h", "1m"] },
    "block-shrinks login block_for",
    "banned for 1m, which is shorter than the previous ban",
  ],
  [{ warn_at: 0.1 }, "warns-late login warn_at", "allows 3 of 20 before it contacts the Durable Object"],
  [{ over: "wait", action: { kind: "tag" } }, "without-effect login over", "never delays a request"],
  [{ over: "wait", threshold: 2 }, "wait-overtaken login over", "overtake queued requests"],
  [
    { over: "wait", threshold: 1, lease: 0 },
    "wait-too-short login over",
    "no quota is available for 1m, but requests wait at most 10s",
  ],
  [
    { action: { kind: "tag" }, deny: ["192.0.2.1"] },
    "tag-deny login deny",
    "move the list to a rule that does",
  ],
  [{ action: { kind: "tag" }, missing: "deny" }, "tag-missing login missing", "are not counted"],
])("%j gets the warning %s", (fields, kind, text) => {
  const found = findWarnings(fields);
  expect(found.map((one) => `${one.kind} ${one.rule} ${one.field}`)).toEqual([kind]);
  expect(found[0]?.text).toContain(text);
  // The introductory pages do not explain these terms.
  expect(found[0]?.text).not.toMatch(/\b(?:owners?|hubs?|claim\w*|overshoot|locally|allowance)\b/);
  expect(found[0]?.at).toEqual([0, ...(found[0]?.field.split(".") ?? [])]);
});

test("every warning is one line of at most 251 characters without a final period", () => {
  for (const { text } of findWarnings(
    { threshold: 20, candidate: { limit: 20, window: "1m" } },
    { key: ["header:x"], missing: "skip", match: {}, cost: { by: "header:c", max: 2 } },
  )) {
    expect(text).toMatch(/^[^\n]{20,250}[^.]$/);
  }
});

describe("a redundant rule", () => {
  const CLOCK = { algorithm: "fixed-window", align: "clock" };

  test("gets a warning that names the stricter rule", () => {
    const found = findWarnings({}, { match: {}, limit: 10, threshold: 2 });
    expect(found).toMatchObject([
      {
        kind: "never-acts",
        rule: "login",
        field: "",
        at: [0],
        text: 'the limit 20 cannot be reached, because the rule "r1" also counts these requests and rejects them first. To exempt the route, add { path = "/login" } to match.not of "r1"',
      },
    ]);
    expect(listKinds({ limit: 9, threshold: 2 }, { match: {}, limit: 10, threshold: 2 })).toEqual([]);
  });

  test("gets a warning only for those of its plans that are redundant", () => {
    const limits = { by: "country", DE: 16, FR: 100 };
    const found = findWarnings({ limit: 16, limits }, { match: {}, limit: 17 });
    expect(found).toMatchObject([{ kind: "never-acts", field: "limits.FR", at: [0, "limits", "FR"] }]);
    expect(found[0]?.text).toContain('always rejects a request of plan "FR" before');
    const all = { limit: 100, limits: { by: "country", DE: 100 } };
    expect(listKinds(all, { match: {}, limit: 16 })).toEqual(["never-acts login "]);
  });

  const FILES = { path: ["/_next/**", "/**/*.js"] };

  test.each([
    ["exempts other paths", { match: { not: FILES } }, "never-acts"],
    [
      "exempts prefetches",
      { match: { not: [FILES, { headers: { purpose: "prefetch" } }] } },
      "limit-unreachable",
    ],
    ["has an allow list", { allow: ["192.0.2.1"] }, "limit-unreachable"],
    ["fails open", { on_failure: "open" }, "limit-unreachable"],
    ["exempts the route", { match: { not: [FILES, { path: "/Log*" }] } }, undefined],
    ["exempts signed-in clients", { match: { not: { headers: { authorization: "*" } } } }, undefined],
    ["has a shorter window", { window: "1s" }, undefined],
  ])("under a lower site-wide limit that %s", (_, site, kind) => {
    const found = findWarnings({ limit: 10, threshold: 1 }, { match: {}, limit: 5, threshold: 1, ...site });
    expect(found).toMatchObject(
      kind ? [{ kind, text: expect.stringContaining("10 cannot be reached") }] : [],
    );
  });

  test("is not told to exempt its route from a rule for the same route", () => {
    expect(findWarnings({}, { limit: 10, threshold: 2 })).toMatchObject([
      {
        text: 'the rule "r1" always rejects a request before this rule would. Lower this limit, or remove the rule',
      },
    ]);
  });

  test("is the later one if two rules make each other redundant", () => {
    expect(listKinds(CLOCK, { ...CLOCK, block_for: "10m" })).toEqual(["never-acts r1 "]);
  });
});

describe("a key that a client chooses", () => {
  const KEY = { key: ["header:x"], match: { path: "/api/v1" } };

  test.each([
    ["the same requests", { match: { path: "/api/v1" } }],
    ["all paths under a prefix", { match: { path: "/API/**" } }],
    ["all requests, by plan", { match: {}, limits: { by: "country", DE: 100 } }],
    ["all requests with one shared counter", { match: {}, key: ["all"] }],
  ])("gets no warning if a rule with a trusted key covers %s", (_, pair) => {
    expect(listKinds({ ...KEY, limit: 1000 }, { limit: 30, ...pair })).toEqual([]);
  });

  test.each([
    ["also has a key that clients choose", { match: {}, key: ["cookie:c"] }],
    ["covers another path", { match: { path: "/api/v2" } }],
    ["has fewer methods", { match: { path: "/api/v1", methods: ["GET"] } }],
    ["excludes some requests", { match: { path: "/api/v1", not: { country: ["DE"] } } }],
    ["is in shadow mode", { match: {}, mode: "shadow" }],
    ["exempts some clients", { match: {}, allow: ["192.0.2.1"] }],
  ])("still gets a warning next to a rule that %s", (_, pair) => {
    expect(listKinds({ ...KEY, limit: 1000 }, { limit: 30, ...pair })).toContain("key-chosen login key");
  });

  test("gets a second warning if requests without the key are skipped", () => {
    const skip = { ...KEY, missing: "skip" };
    expect(listKinds(skip)).toEqual(["key-chosen login key", "missing-skips login missing"]);
    expect(listKinds(skip, { match: {}, limit: 30 })).toEqual([]);
  });
});

describe("a deny entry", () => {
  test.each([
    ["192.0.2.1", "192.0.2.1", "also in allow"],
    ["192.0.2.1", "192.0.2.0/24", 'within "192.0.2.0/24" in allow'],
    ["2001:db8:1::/48", "2001:DB8::/32", 'within "2001:DB8::/32" in allow'],
    ["::ffff:192.0.2.1", "192.0.2.1", 'within "192.0.2.1" in allow'],
    ["header:X-Key=a", "header:x-key=a", 'within "header:x-key=a" in allow'],
  ])("%s gets a warning if allow has %s", (entry, allowed, text) => {
    const found = findWarnings({ deny: ["198.51.100.1", entry], allow: ["203.0.113.1", allowed] });
    expect(found).toMatchObject([{ kind: "deny-allowed", at: [0, "deny", 1] }]);
    expect(found[0]?.text).toContain(text);
  });

  test("gets no warning if no allow entry contains it", () => {
    const deny = ["192.0.3.0", "192.0.1.255", "0.0.0.0/0", "header:x=a", "2001:db8::"];
    const allow = ["192.0.2.0/24", "header:x=b", "header:y=a", "2001:db8::1"];
    expect(listKinds({ deny, allow })).toEqual([]);
  });
});
