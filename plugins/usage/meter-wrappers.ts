/** The forms of the meter that limiters call during a decision. */
import type { ClientStore } from "../../shared/isolate/clients/clients.ts";
import type { RulePart } from "../../shared/isolate/part.ts";
import type { Meter } from "../../shared/isolate/request-decider.ts";
import type { CountedRequest, KeyAndCost } from "../../shared/rules/keys/request-key.ts";
import type { Rule } from "../../shared/rules/rule.ts";

/** Stands for a client that the meter failed to identify. */
const UNKNOWN_USER = {};

/** Wraps a meter, so that its errors are logged instead of thrown. */
export function guardMeter(meter: Meter, onFault: (error: unknown) => void): Meter {
  return {
    count: (request, part, isAdmitted, now) => {
      try {
        meter.count(request, part, isAdmitted, now);
      } catch (error) {
        onFault(error);
      }
    },

    onWait: (request, part, client) => {
      try {
        meter.onWait?.(request, part, client);
      } catch (error) {
        onFault(error);
      }
    },

    getUser: (request, part) => {
      try {
        return meter.getUser(request, part);
      } catch (error) {
        onFault(error);
        return UNKNOWN_USER;
      }
    },

    add: (ruleIndex, user, cost, now) => {
      try {
        if (user !== UNKNOWN_USER) {
          meter.add(ruleIndex, user, cost, now);
        }
      } catch (error) {
        onFault(error);
      }
    },
  };
}

/** Makes the limiter of a window record its usage under the base rule. */
export function forwardMeter(
  meter: Meter,
  base: ClientStore,
  baseIndex: number,
  rules: readonly Rule[],
): Meter {
  // A candidate has its own records. It follows its rule's plans in both limiters.
  const toBaseIndex = (index: number): number => baseIndex + (rules[index]?.isCandidate ? index : 0);
  const toBase = (keyAndCost: KeyAndCost, part: RulePart): [KeyAndCost, RulePart] => {
    const index = toBaseIndex(part.index);
    const limits = base.localLimits[index] as RulePart["limits"];
    const request = keyAndCost as CountedRequest;
    const key = {
      ...request,
      getKey: () => request.getKey(part.index),
      getKeyText: () => request.getKeyText(part.index),
    };
    return [key, { ...part, index, limits, client: undefined }];
  };

  return {
    count: (request, part, isAdmitted, now) => meter.count(...toBase(request, part), isAdmitted, now),
    getUser: (request, part) => meter.getUser(...toBase(request, part)),
    add: (index, user, cost, now) => meter.add(toBaseIndex(index), user, cost, now),
  };
}
