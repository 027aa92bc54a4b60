/** Phases 4 and 5 of `pipeline.ts`: takes the slots that a request needs, and waits until its counters have decided. */

import type { LocalLimits } from "../../../shared/isolate/clients/local-limits.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import type { WaitingRequest } from "../../../shared/isolate/request-decider.ts";
import type { RuleSet } from "../../../shared/rules/rule-set.ts";
import { type EpochMs, epochMs } from "../../../shared/time.ts";
import { listResponseHolds, type ResponseHold } from "../credits/response-holds.ts";
import { canCall } from "../owners/call-budget.ts";
import { addCandidate, askOwner, type CallDecision, type OwnerQuestion } from "../owners/owner-question.ts";
import type { WaitQueueResult } from "../owners/wait-queue.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import { findBan, isNowBanned } from "./check-networks.ts";
import {
  type DecisionOrWait,
  flushDue,
  type PipelineDeps,
  type RequestToDecide,
  trackCall,
} from "./request.ts";
import { updateRules } from "./wait-for-hub.ts";

/**
 * Runs phases 4 and 5.
 * @param unfinished what the counters have returned, if they have already seen the request
 */
export function askForDecision(
  deps: PipelineDeps,
  request: RequestToDecide,
  unfinished?: DecisionOrWait,
): Promise<CallDecision | undefined> {
  if (request.question !== undefined) {
    return askQuestion(deps, request, request.question);
  }
  return unfinished ? askOwners(deps, request, unfinished, []) : askCounters(deps, request);
}

async function askCounters(deps: PipelineDeps, request: RequestToDecide): Promise<Decision> {
  const [outcome, slots] = await takeSlots(deps, request);
  return askOwners(deps, request, outcome, slots);
}

/** Takes the slots that the request needs, if any, and checks its counters with them. */
async function takeSlots(
  deps: PipelineDeps,
  request: RequestToDecide,
): Promise<[DecisionOrWait, WaitQueueResult[]]> {
  const { set, parsedRequest, ctx } = request;
  const since = epochMs(Date.now());
  const holds = listResponseHolds(deps.limiter, set, parsedRequest, since);
  if (holds === undefined) {
    return [countRequest(deps, request, since), []];
  }

  const slots = await Promise.all(
    holds.map(([rule, key, amount]) => deps.waitQueue.hold(rule, key, amount, ctx, trackCall(request, rule))),
  );
  const outcome = countRequest(deps, request, epochMs(Date.now()), slots);
  refreshClients(deps, holds, since, ctx);
  return [outcome, slots];
}

/**
 * Sends a report for each client whose cached state is stale. The reply says whether the client has credits at all,
 * and states its quota, which the isolate needs if the owner becomes unreachable.
 */
function refreshClients(
  deps: PipelineDeps,
  holds: readonly ResponseHold[],
  since: EpochMs,
  ctx: WaitUntilContext,
): void {
  for (const [, { hash }] of holds) {
    const client = deps.limiter.clients.findRecord(hash);
    if (client !== undefined && !client.lease.blocks.isFresh(since)) {
      client.lease.balance.scheduleReport(since);
      deps.owners.flush(client, ctx);
    }
  }
}

/** Lets the isolate's counters decide, or returns which owner the request has to wait for. */
export function countRequest(
  deps: PipelineDeps,
  { set, parsedRequest }: RequestToDecide,
  now: EpochMs,
  slots?: readonly WaitQueueResult[],
): DecisionOrWait {
  const slotQuotas = slots?.flatMap(({ slotQuota }) => slotQuota ?? []);
  const outcome = deps.requests.decide(set, parsedRequest, now, slotQuotas);
  deps.plugins.clientNames?.remember(set, parsedRequest);
  return outcome;
}

/** Forwards the decision to the owners, and waits for their replies. It also waits in the queue if a rule has `over = "wait"`. */
async function askOwners(
  deps: PipelineDeps,
  request: RequestToDecide,
  first: DecisionOrWait,
  slots: WaitQueueResult[],
): Promise<Decision> {
  const { parsedRequest, arrivedAt, ctx } = request;
  // A request keeps its slots while it waits under another rule. Otherwise it would alternate between the queues.
  const count = (now: EpochMs): DecisionOrWait => countRequest(deps, request, now, slots);
  let outcome = first;
  let queuedAt = arrivedAt;

  for (;;) {
    // Wait for one owner after another, until the counters have decided.
    while (outcome.kind === "waiting") {
      await waitForOwner(deps, request, outcome);
      // Before a rejection stands, catch up with the hub. The rule may have changed while this isolate was disconnected.
      if (outcome.waiter.state === "denied") {
        await deps.limiter.catchUp(ctx);
        withdrawBan(deps, outcome, ctx);
      }
      outcome = resumeCounting(deps, outcome, ctx);
    }

    // If the isolate cannot take another call to an owner, retry until it can.
    if (outcome.deferredPart !== undefined) {
      outcome = await deps.deferred.retry(outcome, parsedRequest, queuedAt, ctx, count);
      if (outcome.kind === "waiting") {
        continue;
      }
    }

    // Report the released reservations of the other rules now. Phase 6 would be late, because a rejected request may
    // still wait in a queue or for credits.
    if (!outcome.admitted) {
      flushDue(deps, outcome, ctx);
    }

    // Under `over = "wait"`, queue for a slot, and count the request again with it.
    const slot = outcome.overLimitPart && (await waitInQueue(deps, request, outcome, queuedAt));
    if (slot === undefined) {
      break;
    }
    slots.push(slot);
    // Restart the waiting time for the next rule's queue. A full queue grants its slots just before `wait_max`, which
    // would leave no time for another queue.
    if (slot.slotQuota !== undefined) {
      queuedAt = epochMs(Date.now());
    }
    outcome = count(epochMs(Date.now()));
  }

  for (const slot of slots) {
    slot.settle(outcome);
  }
  return outcome;
}

/** Sends the lease requests that are due, and waits until the request should check for its reply. */
function waitForOwner(
  deps: PipelineDeps,
  { ctx, calledAt }: RequestToDecide,
  waiting: WaitingRequest,
): Promise<void> {
  flushDue(deps, waiting, ctx);
  // Connect to the hub. The reply may bring a lease or a reservation, and the owner can reach the isolate only through
  // the hub when it needs that quota back.
  deps.limiter.listen(ctx);
  return deps.owners.waitForReply(waiting, ctx, calledAt?.get(waiting.part.limits.rule));
}

/** Lets the counters continue after a wait for an owner. */
function resumeCounting(deps: PipelineDeps, waiting: WaitingRequest, ctx: WaitUntilContext): DecisionOrWait {
  const now = epochMs(Date.now());
  return canCall(ctx, now)
    ? deps.requests.resume(waiting, now, Math.random())
    : deps.requests.resumeWithoutCalls(waiting, now, Math.random());
}

/**
 * An owner may have banned the client because it did not know that the rule is now off or in shadow mode. This sends a
 * report, which carries that rule change, so that the owner lifts the ban.
 */
function withdrawBan(
  deps: PipelineDeps,
  { client, part, changeId }: WaitingRequest,
  ctx: WaitUntilContext,
): void {
  const { bansOnDenial, change } = deps.limiter.clients.localLimits[part.index] as LocalLimits;
  const hasNewMode = change?.mode !== undefined && change.id !== changeId;
  if (bansOnDenial && hasNewMode) {
    client.lease.balance.scheduleReport(epochMs(Date.now()));
    deps.owners.flush(client, ctx);
  }
}

/** Resolves to `undefined` if the rejection stands. */
function waitInQueue(
  deps: PipelineDeps,
  request: RequestToDecide,
  rejection: Decision,
  since: EpochMs,
): Promise<WaitQueueResult | undefined> {
  const { ctx, connection } = request;
  const listen = (): void => deps.limiter.listen(ctx);
  const isBanned = (): boolean => isNowBanned(deps, request);
  return deps.waitQueue.wait(rejection, since, ctx, connection?.signal, listen, isBanned);
}

/**
 * Replaces phases 4 and 5 for `peek` and `reserve`. Returns `undefined` if the question's rule has been switched off,
 * and has no candidate.
 */
async function askQuestion(
  deps: PipelineDeps,
  request: RequestToDecide,
  question: OwnerQuestion,
): Promise<CallDecision | undefined> {
  const limiter = deps.limiter;
  const limits = limiter.clients.localLimits[question.index] as LocalLimits;
  const isBanned = (): boolean => isNowBanned(deps, request);
  const catchUp = async (): Promise<RuleSet> => {
    await limiter.catchUp(request.ctx);
    request.set = updateRules(deps, request);
    return request.set;
  };
  const decision = await askOwner(question, limits, request.set, isBanned, catchUp);

  const ban = findBan(deps, request);
  if (ban !== undefined) {
    return ban;
  }

  // Any other rule in the set is the rule's `candidate`, a second limit in shadow mode. It counts only the calls that
  // the rule itself allows, and no repeated reservation.
  const set = limiter.noRules.withRules(request.set.indexes.filter((index) => index !== question.index));
  const isRepeat = decision?.verdict?.account?.turn?.receipt !== undefined;
  if (set.isEmpty || decision?.admitted === false || isRepeat) {
    return decision;
  }
  return addCandidate(decision, await askCounters(deps, { ...request, set }));
}
