/** Keeps a CORS preflight from the rules that must not count it. For those rules, the isolate only stops floods. */
import type { Decision } from "../../shared/isolate/decision.ts";
import { addUncountedRules, PreflightGuard } from "../../shared/isolate/preflights.ts";
import type { CountedRequest } from "../../shared/rules/request-key.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { RuleSet } from "../../shared/rules/rule-set.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { PendingDecision } from "./pipeline.ts";

/** The part of a limiter that the filter uses. */
interface PreflightHost {
  readonly rules: readonly Rule[];
  readonly noRules: RuleSet;
  findBan(set: RuleSet, requested: CountedRequest, now: EpochMs): Decision | undefined;
}

export class PreflightFilter {
  readonly #limiter: PreflightHost;
  readonly #guard: PreflightGuard;

  constructor(limiter: PreflightHost) {
    this.#limiter = limiter;
    this.#guard = new PreflightGuard(limiter.rules);
  }

  /**
   * @param decide decides the preflight under the rules that count it
   * @param onFlood reports a rejection. Without it, the preflight does not count towards a flood.
   */
  decide(
    set: RuleSet,
    requested: CountedRequest,
    now: EpochMs,
    decide: (counting: RuleSet) => PendingDecision,
    onFlood: ((decision: Decision) => void) | undefined,
  ): PendingDecision {
    const { rules, noRules } = this.#limiter;
    const counting = noRules.withRules(set.indexes.filter((index) => !requested.isFreePreflight(index)));
    const isRejected = set.refusedBy ?? this.#limiter.findBan(set, requested, now);
    if (isRejected || counting.indexes.length === set.indexes.length) return decide(set);
    const uncounted = set.enforced.filter((enforced) => !counting.enforced.includes(enforced));
    const [rule] = uncounted;
    if (rule !== undefined && onFlood !== undefined) {
      const flood = this.#guard.count(
        rule,
        requested.listAddresses(rule)[0]?.format(rule.ipv6Prefix) ?? "",
        now,
      );
      if (flood !== undefined) {
        onFlood({ ...flood, rule });
        return flood;
      }
    }
    const first = rule ?? (rules[set.indexes[0] as number] as Rule);
    const complete = (decision: Decision | undefined): Decision =>
      addUncountedRules(decision, first, uncounted, now);
    const pending = decide(counting);
    return pending instanceof Promise ? pending.then(complete) : complete(pending);
  }
}
