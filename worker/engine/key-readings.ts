/**
 * Decides a request that has several values for its key, as in `?key=a&key=b`. The application may read any of them, so
 * the request is decided once for each. Its other rules count it only once.
 */

import type { ClientStore } from "../../shared/isolate/clients.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import type { KeyHasher } from "../../shared/keys/key.ts";
import type { OverLimitCheck } from "../../shared/rules/parsed-request.ts";
import { type CountedRequest, KEY_READINGS_MAX } from "../../shared/rules/request-key.ts";
import type { RuleSet } from "../../shared/rules/rule-set.ts";
import type { WaitUntilContext } from "./owners/wait-until.ts";
import type { PendingDecision } from "./pipeline.ts";

/** The part of a limiter that is used here. */
interface ReadingsHost {
  readonly clients: ClientStore;
  readonly noRules: RuleSet;
  readonly isOverLimit: OverLimitCheck;
  readonly retractDecision: ((decision: Decision) => void) | undefined;
  charge(decision: Decision, getCharge: () => number, ctx: WaitUntilContext): Decision;
}

/** @param requested must stay valid while the request waits */
export async function decideReadings(
  limiter: ReadingsHost,
  set: RuleSet,
  requested: CountedRequest,
  ctx: WaitUntilContext,
  decide: (set: RuleSet, requested: CountedRequest) => PendingDecision,
): Promise<Decision | undefined> {
  const rounds: Map<number, string>[] = [];
  let allRules = set;
  for (const index of set.indexes) {
    const keys = requested.listReadings(index) ?? [];
    if (keys.length > KEY_READINGS_MAX) allRules = allRules.withRejection(index);
    else
      for (const [round, key] of sortRejectedFirst(limiter, requested, index, keys).entries())
        rounds[round] = (rounds[round] ?? new Map()).set(index, key);
  }
  const [first = new Map(), ...others] = rounds;
  let decision = await decide(allRules, requested.withKeys(first));
  for (const keys of others) {
    if (!decision?.admitted) break;
    const next = await decide(limiter.noRules.withRules([...keys.keys()]), requested.withKeys(keys));
    if (next === undefined) continue;
    // The metrics count each request once.
    const repeated = next.admitted ? next : decision;
    if (!repeated.isUnreported) limiter.retractDecision?.(repeated);
    if (!next.admitted) limiter.charge(decision, () => 0, ctx);
    decision = next.admitted ? combine(decision, next) : next;
  }
  return decision;
}

/** A key that will probably reject the request comes first, so that the other keys do not pay for a rejected request. */
function sortRejectedFirst(
  limiter: ReadingsHost,
  requested: CountedRequest,
  index: number,
  keys: readonly string[],
): readonly string[] {
  const { hashers, listed } = limiter.clients;
  const rank = (text: string): number => {
    const key = requested.withKeys(new Map([[index, text]])).getKey(index);
    return limiter.isOverLimit(index, key) ? 2 : Number(listed.has((hashers[index] as KeyHasher).hash(key)));
  };
  return keys.toSorted((a, b) => rank(b) - rank(a));
}

function combine(first: Decision, next: Decision): Decision {
  const reservedCharges = [first, next].flatMap((decision) => decision.reservedCharges ?? []);
  return {
    ...first,
    quotas: first.quotas.map(
      (quota) =>
        next.quotas.find(({ rule, remaining }) => rule === quota.rule && remaining < quota.remaining) ??
        quota,
    ),
    tags: [...new Set([...first.tags, ...next.tags])],
    ...(reservedCharges.length > 0 && { reservedCharges }),
  };
}
