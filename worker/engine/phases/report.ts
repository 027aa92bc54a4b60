/** Phase 6 of `pipeline.ts`: passes a decision on to the owners and plug-ins, and later the cost of its response. */

import type { Decision } from "../../../shared/isolate/decision.ts";
import type { Reservation } from "../../../shared/isolate/leases/reservation.ts";
import type { CountedRequest } from "../../../shared/rules/keys/request-key.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { type EpochMs, epochMs } from "../../../shared/time.ts";
import type { IsolateHooks } from "../hooks/plugin-hooks.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import { flushDue, type PipelineDeps, type RequestToDecide } from "./request.ts";

const notifyUnmatched = (hooks: IsolateHooks): void => hooks.onUnmatched?.();

export function reportUnmatched(deps: PipelineDeps, { question, parsedRequest }: RequestToDecide): undefined {
  if (!question?.isReadOnly && parsedRequest.pass === undefined) {
    deps.plugins.emit(notifyUnmatched);
  }
}

/** Sends the lease requests that are due, and notifies the plug-ins. */
export function reportDecision(
  deps: PipelineDeps,
  request: RequestToDecide,
  decision: Decision,
  now: EpochMs,
): Decision {
  const { parsedRequest, ctx, question } = request;
  const limiter = deps.limiter;
  if (decision.isUnreported) {
    reportUnmatched(deps, request);
    return decision;
  }
  if (question?.isReadOnly) {
    return decision;
  }

  // Plug-ins see no rejection of a request that was dropped, or that its caller attempts again.
  const isRejected = !decision.admitted;
  if (isRejected && (decision.isDropped || request.defersRejection || parsedRequest.isRetried?.(decision))) {
    flushDue(deps, decision, ctx);
    return decision;
  }

  if (isRejected && decision.rule.usage) {
    meterRejection(deps, decision, parsedRequest, now);
  }
  flushDue(deps, decision, ctx);
  // Connect to the hub, which announces the end of a block and the revocation of a lease.
  if (isRejected || (decision.due.length > 0 && limiter.hub.holdsLease)) {
    limiter.listen(ctx, now);
  }

  deps.degradedLog.recordDecision(decision, parsedRequest, now);
  deps.plugins.onDecision(decision, request, now);
  drainSamples(deps, ctx);
  limiter.flushOutbox(now, ctx);
  return decision;
}

/** Records a rejection as usage, where the counters have not done so. */
function meterRejection(
  deps: PipelineDeps,
  { rule, unmeteredPart, bannedNetwork }: Decision,
  parsedRequest: CountedRequest,
  now: EpochMs,
): void {
  const { meter, usage } = deps.plugins;
  if (unmeteredPart !== undefined) {
    meter?.count(parsedRequest, unmeteredPart, false, now);
  }
  if (bannedNetwork === undefined) {
    return;
  }

  const index = deps.limiter.rules.indexOf(rule);
  const label = deps.limiter.keyLabels.getLabel?.(parsedRequest, index);
  const calendar = parsedRequest.getCalendar?.(index);
  usage?.record(
    index,
    parsedRequest.getKey(index),
    label,
    parsedRequest.getCost(index),
    now,
    calendar,
    false,
  );
}

/** See `Limiter.charge`. */
export function chargeResponse(
  deps: PipelineDeps,
  decision: Decision,
  getCharge: (rule: Rule, reserved: number) => number | undefined,
  ctx: WaitUntilContext,
): Decision {
  const now = epochMs(Date.now());
  const getCost = (rule: Rule, reserved: number, reservation: Reservation): number | undefined => {
    const cost = getCharge(rule, reserved);
    if (cost !== undefined) {
      deps.waitQueue.settleSlot(reservation, cost, ctx);
    }
    return cost;
  };

  const updated = deps.requests.onResponse(decision, getCost, now);
  flushDue(deps, updated, ctx);
  drainSamples(deps, ctx);
  deps.limiter.flushOutbox(now, ctx);
  return updated;
}

/** Passes the samples that the counters have collected to the plug-ins and the owners. */
function drainSamples(deps: PipelineDeps, ctx: WaitUntilContext): void {
  const { auditEvents, spreadSamples } = deps.requests;
  if (auditEvents.length > 0) {
    deps.plugins.recordAuditEvents(auditEvents.splice(0));
  }
  if (spreadSamples.length > 0) {
    for (const sample of spreadSamples.splice(0)) {
      deps.owners.sendSample(sample, deps.limiter.clients, ctx);
    }
  }
}
