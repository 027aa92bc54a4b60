/**
 * Phase 3 of `pipeline.ts`: moves a client's bans, overrides and credits to the counters that decide its request.
 *
 * It can miss some: another version or spelling of the key may be using them, or the isolate was disconnected when the hub
 * listed them. After a rejection it therefore looks again, and repeats phases 4 and 5 if anything has moved.
 */

import type { Decision } from "../../../shared/isolate/decision.ts";
import { createUnavailable } from "../../../shared/isolate/request-decider.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { epochMs } from "../../../shared/time.ts";
import { Unavailable } from "../errors.ts";
import type { CallDecision, OwnerQuestion } from "../owners/owner-question.ts";
import { askForDecision } from "./ask-owners.ts";
import type { DecisionOrWait, PipelineDeps, RequestToDecide } from "./request.ts";

/** Another version that is in use can take the credits back before this one has spent them. */
const ROUNDS_MAX = 4;

/**
 * Collects the client's entries from earlier rule ids and secrets, and asks for a decision.
 * @param unfinished what the counters have returned, if they have already seen the request
 */
export async function collectAndAsk(
  deps: PipelineDeps,
  request: RequestToDecide,
  unfinished: DecisionOrWait | undefined,
): Promise<CallDecision | undefined> {
  const { follower } = deps.limiter;
  const { set, parsedRequest, ctx, question } = request;
  const { indexes } = set;

  // Collect the entries first, unless the counters have already seen the request.
  const need = question === undefined ? "ordinary" : "whole";
  if (unfinished === undefined && follower.isDue(indexes, parsedRequest, need, ctx, epochMs(Date.now()))) {
    const { failed } = await follower.follow(indexes, parsedRequest, need, ctx);
    const rejection = handleUnreachable(
      failed.filter((rule) => set.enforced.includes(rule)),
      question,
    );
    if (rejection !== undefined) {
      return rejection;
    }
  }

  const creditIndexes = question?.movesCredits === false ? [] : indexes;
  let askedAt = Date.now();
  let decision = await askWithCredits(deps, request, creditIndexes, unfinished);

  // After a rejection, collect them again. If that has changed anything, ask again.
  for (let round = 1; round < ROUNDS_MAX && decision?.admitted === false && !decision.isDropped; round++) {
    const isDue =
      follower.hasGroups(indexes) ||
      follower.isDue(indexes, parsedRequest, "whole", ctx, epochMs(Date.now()));
    if (!isDue) {
      break;
    }
    const { hasChanged } = await follower.follow(indexes, parsedRequest, "whole", ctx, askedAt);
    if (!hasChanged) {
      break;
    }

    askedAt = Date.now();
    decision = await askWithCredits(deps, request, creditIndexes);
  }
  return decision;
}

/**
 * Applies `on_failure` for the enforced rules whose earlier owner is unreachable. Returns the rejection if one of them
 * fails closed. `reserve` throws instead, and `peek` throws under any of those rules.
 */
function handleUnreachable(
  rules: readonly Rule[],
  question: OwnerQuestion | undefined,
): Decision | undefined {
  const closed = rules.find(({ onFailure }) => onFailure === "closed");
  if (question !== undefined && (question.isReadOnly ? rules.length > 0 : closed)) {
    throw new Unavailable("the key's owner under an earlier rule or secret could not be reached");
  }
  return closed && createUnavailable(closed, epochMs(Date.now()));
}

/** Collects the client's credits from other spellings of its key, under the rules in `indexes`, and asks for a decision. */
async function askWithCredits(
  deps: PipelineDeps,
  request: RequestToDecide,
  indexes: readonly number[],
  unfinished?: DecisionOrWait,
): Promise<CallDecision | undefined> {
  const { unusedCredits } = deps.limiter;
  const { parsedRequest, ctx } = request;
  if (!unusedCredits.mayExist(indexes, parsedRequest)) {
    return askForDecision(deps, request, unfinished);
  }

  const moves = unusedCredits.collect(indexes, parsedRequest, ctx);
  if (moves.length > 0) {
    await Promise.all(moves);
  }

  const askedAt = Date.now();
  const decision = await askForDecision(deps, request, unfinished);
  if (decision?.admitted !== false) {
    return decision;
  }

  // After a rejection, collect them once more, with the announcements that the isolate has missed.
  await deps.limiter.catchUp(ctx);
  const moved = await Promise.all(unusedCredits.collect(indexes, parsedRequest, ctx, askedAt, decision.rule));
  return moved.includes(true) ? askForDecision(deps, request) : decision;
}
