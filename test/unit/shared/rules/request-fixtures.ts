/** Builds the request attributes that rules read. Attributes that a test omits have simple defaults. */

import { KeyHasher, type KeyMessage } from "../../../../shared/keys/key.ts";
import { ClientAddress } from "../../../../shared/request/address.ts";
import type { RequestAttributes } from "../../../../shared/request/attributes.ts";
import { ParsedRequest } from "../../../../shared/rules/keys/parsed-request.ts";
import { KeyExtractor } from "../../../../shared/rules/keys/request-key.ts";
import { resolveSuppliedKey } from "../../../../shared/rules/keys/supplied-key.ts";
import { compileMatcher } from "../../../../shared/rules/matching/match.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import type { RuleSet } from "../../../../shared/rules/rule-set.ts";
import { parseTestRule } from "./rule-fixtures.ts";

export interface TestRequest {
  readonly method?: string;
  readonly hostname?: string;
  readonly pathname?: string;
  readonly client?: string | null;
  readonly country?: string;
  readonly asn?: number;
  readonly networkLocation?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly cookies?: Readonly<Record<string, string | readonly string[]>>;
  readonly query?: string;
}

export const createAttributes = (request: TestRequest = {}): RequestAttributes => ({
  method: request.method ?? "GET",
  hostname: request.hostname ?? "example.com",
  pathname: request.pathname ?? "/",
  client: request.client === undefined ? "203.0.113.9" : request.client,
  country: request.country,
  asn: request.asn,
  networkLocation: request.networkLocation,
  // Unlike a plain object, headers have no inherited names such as `constructor`.
  header: (name) => (Object.hasOwn(request.headers ?? {}, name) ? request.headers?.[name] : undefined),
  cookie: (name) => [request.cookies?.[name] ?? []].flat(),
  query: (name) => new URLSearchParams(request.query).getAll(name),
});

/** Returns a function that finds the rules that match a request. */
export function createTestMatcher(rules: readonly Rule[], enforce = true): (request: TestRequest) => RuleSet {
  const match = compileMatcher(rules, enforce);
  return (request) => {
    const attributes = createAttributes(request);
    return match(attributes, new ClientAddress().read(attributes.client));
  };
}

const hasher = new KeyHasher([1, 2, 3, 4, 5, 6, 7, 8], "0123456789abcdef");

/** A key's display text and its hash. */
export interface HashedKey {
  readonly text: string;
  readonly hash: string;
}
export const hashKey = (text: string, key: KeyMessage): HashedKey => ({ text, hash: hasher.hash(key) });

/** Returns the key of a request under a rule with these fields. */
export function getRequestKey(fields: object, request: TestRequest): HashedKey {
  const parsed = new ParsedRequest([new KeyExtractor(parseTestRule(fields))], createAttributes(request));
  return hashKey(parsed.getKeyText(0), parsed.getKey(0));
}

/** Returns the key that a caller means by `text`, under a rule with these fields. */
export function getSuppliedKey(fields: object, text: string): HashedKey | undefined {
  const supplied = resolveSuppliedKey(new KeyExtractor(parseTestRule(fields)), text);
  return supplied && hashKey(supplied.text, supplied.key);
}
