/** No content of a request makes the code that reads it throw. `FUZZ_CASES` and `SEED` select more or other requests. */
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { formatKey, maskKey } from "../../../../shared/keys/display.ts";
import { escapeNonAscii } from "../../../../shared/request/path.ts";
import { parseTrustedProxies } from "../../../../shared/request/proxies.ts";
import { ParsedRequest } from "../../../../shared/rules/keys/parsed-request.ts";
import { KeyExtractor } from "../../../../shared/rules/keys/request-key.ts";
import {
  isMisleadingKey,
  listAlternativeKeys,
  resolveSuppliedKey,
} from "../../../../shared/rules/keys/supplied-key.ts";
import { screenCall } from "../../../../shared/rules/lists/allow-deny.ts";
import { compileMatcher } from "../../../../shared/rules/matching/match.ts";
import { parseRuleTable } from "../../../../shared/rules/rule.ts";
import { parseTarget, readAttributes } from "../../../../worker/http/request-attributes.ts";
import { cases, isFull } from "../../../length.ts";

const base = { match: { path: "/**" }, limit: 100, window: "1m" };
const pattern = { like: "é*0" };
const parsed = parseRuleTable({
  address: { ...base, allow: ["192.0.2.0/24"], deny: ["2001:db8::/32", "header:x-key=bad"] },
  token: { ...base, key: ["header:authorization"], cost: { by: "header:x-cost", max: 50 } },
  header: { ...base, key: ["header:x-key", "ip"], limits: { by: "header:x-key", pro: 200 } },
  cookie: { ...base, key: ["cookie:id"], cost: { by: "header:content-length", max: 50 } },
  query: { ...base, key: ["query:id"], missing: "skip" },
  target: { ...base, key: ["host", "path", "method"] },
  paths: { ...base, match: { path: ["/é/:id", "/*0", "/**/a"], methods: ["PUT"], not: { path: "/a/*" } } },
  "header-pattern": { ...base, match: { headers: { "x-key": pattern } } },
  "query-pattern": { ...base, match: { query: { id: pattern } } },
});
if (!parsed.ok) {
  throw new Error(JSON.stringify(parsed.problems));
}
const match = compileMatcher(parsed.rules);
const extractors = parsed.rules.map((rule) => new KeyExtractor(rule));
const { proxies } = parseTrustedProxies("10.0.0.0/8, 240.0.0.0/4");

const PLACES = [
  ...["host", "path", "query", "authorization", "cookie", "x-key", "x-cost", "content-length", "upgrade"],
  ...["cf-connecting-ip", "cf-connecting-ipv6", "cf-worker", "x-forwarded-for", "x-http-method-override"],
  "access-control-request-method",
];
const PREFIXES = [
  ...["", "Bearer ", "basic  ", "Bearer eyJ", "id=", 'id="', '["', "ip=", "key=", "header:x-key="],
  ...["host=a&path=/", "240.0.0.1", "2a06:98c0:3600::103", "_method="],
];
const PIECES = [
  ...'%&=;,."\\/:[]-+*?#@ \t\0\x7faA019eéßİ😀',
  ...["\ud800", "\udfff", ", ", "a, ", "/a", "/..", "::", "1:", "1.", "10.0.0.1,", "; id=", "&id=", "\\170"],
  ...["%25", "%2f", "%2e", "%41", "%c3%a9", "%ed%a0%80", "%f0%90%90%80", "%ff", "1e999", "__proto__"],
  ...['"]', "&method=GET", "&ip=::1"],
];

/** `Request` would refuse values in Node that workerd passes on. */
function readRequest(method: string, values: Readonly<Record<string, string>>): void {
  const { host = "example.com", path = "", query = "", ...sent } = values;
  const all = new Map(Object.entries({ "cf-connecting-ip": "10.0.0.1", ...sent }));
  const headers = {
    get: (name: string) => all.get(name.toLowerCase()) ?? null,
    has: (name: string) => all.has(name.toLowerCase()),
    keys: () => all.keys(),
    [Symbol.iterator]: () => all.entries(),
  };
  const request = { method, url: `https://${host}/${path}?${query}`, headers } as unknown as Request;
  const target = parseTarget(request);
  if (target === undefined) {
    return;
  }
  const attributes = readAttributes(request, target, proxies);
  const requested = new ParsedRequest(extractors, attributes);
  for (const index of match(attributes, requested.client).indexes) {
    requested.getKey(index);
    requested.findAmbiguity(index);
    expect(formatKey(maskKey(requested.getKeyText(index)))).not.toBe("");
    expect(requested.getCost(index)).toSatisfy((cost) => Number.isSafeInteger(cost) && cost > 0);
  }
}

function readKey(key: string): void {
  for (const extractor of extractors) {
    expect(resolveSuppliedKey(extractor, key) === undefined).toBe(key === "");
    listAlternativeKeys(extractor, key, false, true);
    isMisleadingKey(extractor, key, false, false);
    screenCall({ rule: extractor.rule, key });
  }
}

const piece = fc.constantFrom(...PIECES);
const prefix = fc.constantFrom(...PREFIXES);
const place = fc.constantFrom(...PLACES);
const method = fc.constantFrom("GET", "POST", "OPTIONS");
const text = fc.tuple(prefix, fc.array(piece, { maxLength: 12 })).map((parts) => parts.flat().join(""));
const numRuns = Number(process.env.FUZZ_CASES ?? cases(3_000));
const timeout = 60_000 + 10 * numRuns;

it("reads any short request", { timeout }, async () => {
  await fc.assert(fc.property(method, fc.dictionary(place, text), readRequest), { numRuns });
});

it("reads any short key that code passes", { timeout }, async () => {
  await fc.assert(fc.property(text, readKey), { numRuns });
});

/** Cloudflare's limit on all headers of a request. */
const LONG = 128 * 1024;

it("reads values that repeat one pattern up to the platform's limit", { timeout }, async () => {
  const unit = fc.array(piece, { minLength: 1, maxLength: 2 }).map((pieces) => pieces.join(""));
  await fc.assert(
    fc.property(method, place, prefix, unit, piece, (verb, name, start, repeated, end) => {
      const value = start.padEnd(LONG, repeated) + end;
      readRequest(verb, { [name]: value });
      readKey(value);
    }),
    { numRuns: Math.ceil(numRuns / 100) },
  );
});

// A regular expression that repeats a group overflows its stack. Another Worker can send a request of this size.
it.runIf(isFull)("reads values of millions of characters", { timeout }, () => {
  expect(escapeNonAscii("ő".repeat(9e6)).length).toBe(54e6);
  expect(parseTarget({ url: `https://example.com${"/".repeat(9e6)}` } as Request)?.hostname).toBe(
    "example.com",
  );
});
