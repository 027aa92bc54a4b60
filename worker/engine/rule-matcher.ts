/** Finds the rules that cover a request, under the modes that the rules have at present. */

import { type Env, isEnabled } from "../../platform/env.ts";
import type { ClientStore } from "../../shared/isolate/clients/clients.ts";
import type { ParsedRequest } from "../../shared/rules/keys/parsed-request.ts";
import type { KeyExtractor } from "../../shared/rules/keys/request-key.ts";
import { getIpRanges, type IpRanges } from "../../shared/rules/lists/ip-ranges.ts";
import { compileMatcher, type Matcher, type NetworkCheck } from "../../shared/rules/matching/match.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { RuleSet } from "../../shared/rules/rule-set.ts";

export interface MatchOverride {
  /** Replaces the limiter's matcher, for a route that names its rules. */
  readonly match?: Matcher | undefined;
}

let precompiled:
  | { readonly rules: readonly Rule[]; readonly enforce: boolean; readonly match: Matcher }
  | undefined;

/** Compiles the matcher in advance, for a limiter that will get these same rules. */
export function precompileRules(rules: readonly Rule[], env: Env): void {
  const enforce = isEnabled(env.ENFORCE, true);
  precompiled = { rules, enforce, match: compileMatcher(rules, enforce) };
}

export class RuleMatcher {
  /** The empty rule set. */
  noRules: RuleSet;
  #match: Matcher;
  readonly #rules: readonly Rule[];
  readonly #enforce: boolean;
  readonly #keyExtractors: readonly KeyExtractor[];
  /** The site-wide allow list, which also applies to requests that match no rule. */
  readonly #siteAllow: IpRanges | undefined;

  constructor(rules: readonly Rule[], enforce: boolean, keyExtractors: readonly KeyExtractor[]) {
    this.#rules = rules;
    this.#enforce = enforce;
    this.#keyExtractors = keyExtractors;
    this.#siteAllow = rules[0]?.siteAllow && getIpRanges(rules[0].siteAllow);
    this.#match =
      precompiled?.rules === rules && precompiled.enforce === enforce
        ? precompiled.match
        : compileMatcher(rules, enforce);
    this.noRules = RuleSet.empty(rules, enforce);
  }

  /** Returns the rules that match a request, as far as it has been read. */
  match(
    parsedRequest: ParsedRequest,
    { match = this.#match }: MatchOverride,
    isBanned: NetworkCheck,
  ): RuleSet {
    return match(parsedRequest.attributes, parsedRequest.client, isBanned);
  }

  /** Like `match`, but also notes in `parsedRequest` whether it only imitates a preflight, and whether it is allow-listed. */
  classify(parsedRequest: ParsedRequest, override: MatchOverride, isBanned: NetworkCheck): RuleSet {
    let set = this.match(parsedRequest, override, isBanned);

    if (parsedRequest.isPreflight) {
      for (const rule of set.enforced) {
        this.#keyExtractors[this.#rules.indexOf(rule)]?.detectCredentials(parsedRequest.attributes);
      }
      // A request with a credential is no preflight. Match it again, because `missing = "deny"` now applies.
      if (!parsedRequest.isPreflight) {
        set = this.match(parsedRequest, override, isBanned);
      }
    }

    parsedRequest.isAllowListed = set.isAllowListed || this.#siteAllow?.has(parsedRequest.client) === true;
    return set;
  }

  /** Compiles the rules again after a rule change. */
  setModes(modes: ClientStore["modes"]): void {
    this.#match = compileMatcher(this.#rules, this.#enforce, modes);
    this.noRules = RuleSet.empty(this.#rules, this.#enforce, modes);
  }
}
