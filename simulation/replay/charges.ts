/** Finds the rules, keys and windows under which the limiter counts a request from a log. */
import type { LogEntry } from "../../cli/traffic/logs/entry.ts";
import { toRequestAttributes } from "../../cli/traffic/replay/attributes.ts";
import type { LiveRules } from "../../cli/traffic/replay/run.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import { refuseAmbiguousKeys } from "../../shared/rules/keys/ambiguous-keys.ts";
import { ParsedRequest } from "../../shared/rules/keys/parsed-request.ts";
import { type CountedRequest, KeyExtractor } from "../../shared/rules/keys/request-key.ts";
import { compileMatcher } from "../../shared/rules/matching/match.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../shared/rules/window-alignment.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import type { Charge } from "./exact-counter.ts";
import type { ScheduledRequest } from "./schedule.ts";

export interface RuleCharge extends Charge {
  readonly rule: Rule;
}

interface RuleMatch {
  readonly charges: readonly RuleCharge[];
  /** The indexes of the rules in `charges`. */
  readonly indexes: readonly number[];
  readonly keys: CountedRequest;
  /** The rule whose deny list contains the client. */
  readonly refusedBy: Rule | undefined;
}

export interface ChargedRequest extends RuleMatch {
  readonly planned: ScheduledRequest;
  readonly sentAt: EpochMs;
}

export function createRuleMatcher({
  rules,
  secret,
}: LiveRules): (entry: LogEntry, sentAt: EpochMs) => RuleMatch {
  const match = compileMatcher(rules);
  const extractors = rules.map((rule) => new KeyExtractor(rule));
  const hashers = rules.map((rule) => new KeyHasher(secret, rule.ruleId));
  return (entry, sentAt) => {
    const attributes = toRequestAttributes(entry);
    const request = new ParsedRequest(extractors, attributes);
    const { indexes, refusedBy } = refuseAmbiguousKeys(match(attributes, request.client), request);
    const charges = indexes.map((index) => {
      const [rule, hasher] = [rules[index] as Rule, hashers[index] as KeyHasher];
      hasher.tag(request.getKey(index));
      return { rule, key: request.getKeyText(index), grid: getWindowAlignment(rule, hasher.lo, sentAt) };
    });
    return { charges, indexes, keys: request, refusedBy };
  };
}

/** Matches each request once, for all designs that are compared. @param start the virtual time of the first request */
export function chargeAll(
  plan: readonly ScheduledRequest[],
  start: number,
  live: LiveRules,
): readonly ChargedRequest[] {
  const matchRules = createRuleMatcher(live);
  return plan.map((planned) => {
    const sentAt = epochMs(Math.floor(start + planned.atMs));
    return { planned, sentAt, ...matchRules(planned.entry, sentAt) };
  });
}
