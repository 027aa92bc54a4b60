/**
 * Rate limit headers and error bodies. An independent parser checks that the headers are RFC 9651 structured fields.
 */
import * as fc from "fast-check";
import { type Item, parseDictionary, parseList, serializeList } from "structured-headers";
import { describe, expect, it } from "vitest";
import {
  formatDebugHeader,
  formatDraft12Header,
  formatPolicyHeader,
  formatRateLimitHeader,
  type RemainingQuota,
} from "../../../../../shared/isolate/response/headers.ts";
import {
  buildQuotaExceededBody,
  buildUnavailableBody,
  formatRetryAfter,
} from "../../../../../shared/isolate/response/rejection.ts";
import { LIMIT_MAX, RULE_NAME_MAX } from "../../../../../shared/rules/parsing/rule-schema.ts";
import { durationMs, epochMs } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { parseTestRules } from "../../rules/rule-fixtures.ts";

const NOW = epochMs(1_700_000_000_000);
/** Builds the remaining quota of the named rule, which resets after `seconds`. */
const createQuota = (name: string, remaining: number, seconds: number): RemainingQuota => ({
  rule: { name },
  remaining,
  resetAt: epochMs(NOW + Math.round(1_000 * seconds)),
});
const createPolicy = (name: string, limit: number, seconds: number) => ({
  rule: { name, limit, window: durationMs(1_000 * seconds) },
  limit,
});

/** Parses a header into its names and ordered parameters. Fails if serializing the result gives a different text. */
function parseHeader(field: string): [name: unknown, parameters: [string, unknown][]][] {
  const list = parseList(field);
  expect(serializeList(list)).toBe(field);
  return list.map((member) => {
    const [value, parameters] = member as Item;
    return [value, [...parameters]];
  });
}

describe("the RateLimit and RateLimit-Policy headers", () => {
  it("have one string item for each rule, as in draft-10", () => {
    expect(formatPolicyHeader([createPolicy("login", 20, 60), createPolicy("site", 300, 3_600)])).toBe(
      '"login";q=20;w=60, "site";q=300;w=3600',
    );
    // A client with an override sees its own limit.
    expect(formatPolicyHeader([{ ...createPolicy("login", 20, 60), limit: 5 }])).toBe('"login";q=5;w=60');
    expect(formatRateLimitHeader([createQuota("login", 3, 36.2), createQuota("site", 288, 0)], NOW)).toBe(
      '"login";r=3;t=37, "site";r=288;t=0',
    );
  });

  it("contain non-negative integers, with times rounded up and the remaining quota rounded down", () => {
    expect(formatPolicyHeader([createPolicy("a", 1, 1.5)])).toBe('"a";q=1;w=2');
    expect(formatRateLimitHeader([createQuota("a", -3, -1), createQuota("b", 1.9, 0.001)], NOW)).toBe(
      '"a";r=0;t=0, "b";r=1;t=1',
    );
  });

  it("parse back to the same values for any rules, and never parse as dictionaries", async () => {
    const characters = "!#$%&'*+-.^_`|~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    const unit = fc.constantFrom(...characters);
    const member = fc.record({
      name: fc.string({ unit, minLength: 1, maxLength: RULE_NAME_MAX }),
      limit: fc.integer({ min: 1, max: LIMIT_MAX }),
      seconds: fc.integer({ min: 1, max: 2_592_000 }),
      remaining: fc.integer({ min: 0, max: LIMIT_MAX }),
      reset: fc.integer({ min: 0, max: 2_592_000 }),
    });
    await fc.assert(
      fc.property(fc.array(member, { minLength: 1, maxLength: 64 }), (members) => {
        const policies = formatPolicyHeader(
          members.map((item) => createPolicy(item.name, item.limit, item.seconds)),
        );
        expect(parseHeader(policies)).toEqual(
          members.map((item) => [item.name, Object.entries({ q: item.limit, w: item.seconds })]),
        );
        expect(() => parseDictionary(policies)).toThrow();
        const quotas = members.map((item) => createQuota(item.name, item.remaining, item.reset));
        expect(parseHeader(formatRateLimitHeader(quotas, NOW))).toEqual(
          members.map((item) => [item.name, Object.entries({ r: item.remaining, t: item.reset })]),
        );
      }),
      { numRuns: cases(500) },
    );
  });

  it.each([
    [
      ["api", "API", "login", "Api"],
      ["api", "API-2", "login", "Api-3"],
    ],
    [
      ["api", "API", "api-2"],
      ["api", "API-3", "api-2"],
    ],
    [
      ["API", "api-2", "Login"],
      ["API", "api-2", "Login"],
    ],
  ])("name the rules %j as %j, because clients may ignore case", (names, expected) => {
    const quotas = parseTestRules(...names.map((name) => ({ name }))).map((rule) => ({
      rule,
      limit: rule.limit,
      remaining: 4,
      resetAt: NOW,
    }));
    const listNames = (field: string) => Array.from(field.matchAll(/"([^"]*)"/g), ([, name]) => name);
    for (const field of [
      formatPolicyHeader(quotas),
      formatRateLimitHeader(quotas, NOW),
      formatDraft12Header(quotas, NOW),
    ]) {
      expect(listNames(field)).toEqual(expected);
    }
    // The second rule has the same name if it is the only one that matches.
    expect(listNames(formatRateLimitHeader(quotas.slice(1, 2), NOW))).toEqual(expected.slice(1, 2));
  });
});

it("Retry-After is the wait in seconds, rounded up, at least 1, and never less than any rule's t parameter", async () => {
  expect([36.001, 37, 0, -5].map(formatRetryAfter)).toEqual(["37", "37", "1", "1"]);
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 1e10 }), (ms) => {
      const [, t] = formatRateLimitHeader([createQuota("a", 0, ms / 1_000)], NOW).split("t=");
      expect(Number(formatRetryAfter(ms / 1_000))).toBeGreaterThanOrEqual(Number(t));
    }),
  );
});

it("a 429 body has the registered problem type and the violated policies, and a 503 body has the type about:blank", () => {
  const detail = 'Wait 37 s, "you".';
  const fields = { title: "Quota exceeded", status: 429, detail };
  expect(JSON.parse(buildQuotaExceededBody("login", detail))).toEqual({
    type: "https://iana.org/assignments/http-problem-types#quota-exceeded",
    ...fields,
    "violated-policies": ["login"],
  });
  expect(JSON.parse(buildUnavailableBody(detail))).toEqual({
    type: "about:blank",
    title: "Service Unavailable",
    status: 503,
    detail,
  });
});

it("the x-onecount header has the decision, the POP and, if one matched, the rule", () => {
  expect(formatDebugHeader({ decision: "credit", pop: "LHR", rule: "login" })).toBe(
    "decision=credit; pop=LHR; rule=login",
  );
  expect(formatDebugHeader({ decision: "unlimited", pop: "local" })).toBe("decision=unlimited; pop=local");
});
