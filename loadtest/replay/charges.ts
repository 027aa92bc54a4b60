/** What a limiter with these rules counts a request under: its rules, keys and windows. */
import type { LogEntry } from "../../cli/logs/entry.ts";
import { toRequestAttributes } from "../../cli/replay/attributes.ts";
import type { LiveRules } from "../../cli/replay/run.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import { compileMatcher } from "../../shared/rules/match.ts";
import { type CountedRequest, KeyExtractor, ParsedRequest } from "../../shared/rules/request-key.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../shared/rules/window-alignment.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { RuleCharge } from "./measure.ts";

export interface Charged {
  readonly charges: readonly RuleCharge[];
  /** Of the rules, by which it is charged. */
  readonly indexes: readonly number[];
  readonly keys: CountedRequest;
  /** The rule that has its client on a list of those who are always denied. */
  readonly refusedBy: Rule | undefined;
}

/** @param at when the request is sent */
export type ChargesOf = (entry: LogEntry, at: EpochMs) => Charged;

export function chargesUnder({ rules, secret }: LiveRules): ChargesOf {
  const match = compileMatcher(rules);
  const requested = new ParsedRequest(rules.map((rule) => new KeyExtractor(rule)));
  const hashers = rules.map((rule) => new KeyHasher(secret, rule.version));
  return (entry, at) => {
    const traits = toRequestAttributes(entry);
    const { indexes, refusedBy } = match(traits, requested.read(traits, 1).client);
    const charges = indexes.map((index) => {
      const [rule, hasher] = [rules[index] as Rule, hashers[index] as KeyHasher];
      hasher.tag(requested.getKey(index));
      return { rule, key: requested.getKeyText(index), grid: getWindowAlignment(rule, hasher.lo, at) };
    });
    return { charges, indexes, keys: requested.copy(), refusedBy };
  };
}
