/** Requests as rules see them, for tests: what a test does not say is as plain as can be. */

import { KeyHasher, type KeyMessage } from "../../../shared/keys/key.ts";
import { ClientAddress } from "../../../shared/request/address.ts";
import type { RequestAttributes } from "../../../shared/request/attributes.ts";
import { compileMatcher } from "../../../shared/rules/match.ts";
import { KeyExtractor, ParsedRequest } from "../../../shared/rules/request-key.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleSet } from "../../../shared/rules/rule-set.ts";
import { resolveSuppliedKey } from "../../../shared/rules/supplied-key.ts";
import { ruleOf } from "./rule-with.ts";

export interface Said {
  readonly method?: string;
  readonly hostname?: string;
  readonly pathname?: string;
  readonly client?: string | null;
  readonly country?: string;
  readonly asn?: number;
  readonly place?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly cookies?: Readonly<Record<string, string | readonly string[]>>;
  readonly query?: string;
}

export const traitsOf = (said: Said = {}): RequestAttributes => ({
  method: said.method ?? "GET",
  hostname: said.hostname ?? "example.com",
  pathname: said.pathname ?? "/",
  client: said.client === undefined ? "203.0.113.9" : said.client,
  country: said.country,
  asn: said.asn,
  networkLocation: said.place,
  // Headers have no `constructor` of their own, as objects do.
  header: (name) => (Object.hasOwn(said.headers ?? {}, name) ? said.headers?.[name] : undefined),
  cookie: (name) => [said.cookies?.[name] ?? []].flat(),
  query: (name) => new URLSearchParams(said.query).getAll(name),
});

/** The rules that a request falls under, by what a test says of it. */
export function matching(rules: readonly Rule[], enforce = true): (said: Said) => RuleSet {
  const match = compileMatcher(rules, enforce);
  return (said) => {
    const attributes = traitsOf(said);
    return match(attributes, new ClientAddress().read(attributes.client));
  };
}

const hasher = new KeyHasher([1, 2, 3, 4, 5, 6, 7, 8], "0123456789abcdef");

/** A key as people are shown it, and as the hash that names it. */
export interface ShownKey {
  readonly text: string;
  readonly hash: string;
}
export const shown = (text: string, key: KeyMessage): ShownKey => ({ text, hash: hasher.hash(key) });

/** What a request counts by under a rule with these fields. */
export function countedBy(fields: object, said: Said): ShownKey {
  const requested = new ParsedRequest([new KeyExtractor(ruleOf(fields))]).read(traitsOf(said), 1);
  return shown(requested.getKeyText(0), requested.getKey(0));
}

/** What a key that somebody names is counted by, under the same rule. */
export function namedBy(fields: object, text: string): ShownKey | undefined {
  const named = resolveSuppliedKey(new KeyExtractor(ruleOf(fields)), text);
  return named && shown(named.text, named.key);
}
