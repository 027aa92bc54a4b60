/**
 * Decides a call whose cost may use up the remaining quota if it does not fit (`Call.overflow`). That takes several
 * attempts, of which only the last is reported and recorded as usage.
 */
import type { Decision } from "../../shared/isolate/decision.ts";
import { toUnits } from "../../shared/rules/costs/cost.ts";
import { Unavailable } from "../engine/errors.ts";
import { acquireSlot } from "../engine/owners/acquire.ts";
import { createId } from "../engine/owners/command.ts";
import { type Scope, sendToOwner } from "./call.ts";
import type { Counter } from "./counter.ts";
import { decide } from "./decide.ts";

/** Returns the quota that a rejected call has left unused. */
const getUnused = ({ admitted, quotas }: Decision, { rule, cost }: Counter): number =>
  admitted ? 0 : Math.min(cost - 1, quotas.find((quota) => quota.rule === rule)?.remaining ?? 0);

/** Under `block_for`, a rejected attempt would ban the client, so the owner has to be asked first. */
const mustAskFirst = ({ handle, rule }: Counter): boolean =>
  handle.isEnforced && (rule.blockFor ?? handle.change?.blockForMs) !== undefined;

/** In an outage, the final attempt follows `on_failure`. */
const ignoreOutage = (error: unknown): undefined => {
  if (!(error instanceof Unavailable)) {
    throw error;
  }
};

/** Allows the call if the quota of at least one request remains. */
export async function decideOrTakeRest(
  scope: Scope,
  request: Counter,
  others: readonly Counter[],
): Promise<Decision | undefined> {
  const minimum = toUnits(request.rule, 1);
  let attempt = request;
  if (request.cost > minimum && mustAskFirst(request)) {
    const { remaining = 0 } =
      (await sendToOwner(scope, request, { kind: "peek", cost: 1 }).catch(ignoreOutage)) ?? {};
    if (remaining >= minimum) {
      attempt = request.with({ cost: Math.min(request.cost, remaining) });
    }
  }
  for (;;) {
    const isRetried = (decision: Decision): boolean =>
      !decision.admitted && (attempt !== request || getUnused(decision, attempt) >= minimum);
    const decision = await decide(scope, [attempt, ...others], undefined, isRetried);
    if (decision === undefined || !isRetried(decision)) {
      return decision;
    }
    const cost = getUnused(decision, attempt);
    // A rejection is recorded with the call's whole cost.
    if (cost < minimum) {
      return decide(scope, [request, ...others]);
    }
    attempt = attempt.with({ cost });
  }
}

/** Rejects a call that does not fit, after it has used up the remaining quota. It never spends credits. */
export async function decideOrDrain(
  scope: Scope,
  request: Counter,
  others: readonly Counter[],
): Promise<Decision | undefined> {
  if (!mustAskFirst(request)) {
    // Only the owner knows for certain whether any quota remains.
    const isRetried = ({ admitted, quotas }: Decision): boolean =>
      !admitted && request.cost > 1 && quotas.length > 0;
    const decision = await decide(scope, [request, ...others], undefined, isRetried);
    if (decision === undefined || !isRetried(decision)) {
      return decision;
    }
  }
  if (request.cost > 1 && request.isCounted) {
    await drain(scope, request).catch(ignoreOutage);
  }
  return decide(scope, [request, ...others]);
}

/** A reservation charges the counter, and is neither reported nor recorded as usage unless its caller asks for that. */
async function drain(scope: Scope, request: Counter): Promise<void> {
  const { remaining = 0, credits = 0 } = await sendToOwner(scope, request, { kind: "peek", cost: 1 });
  if (remaining >= request.cost || remaining <= credits) {
    return;
  }
  const [ticket, cost] = [createId(), remaining - credits];
  await acquireSlot(scope.env, request.rule, request.named, { ticket, cost, ctx: scope.background });
  await sendToOwner(scope, request, { kind: "settle", ticket });
  request.forgetRejection();
}
