/** Lets a client's entries follow it before its request is decided, and once more after a rejection. */
import { createUnavailable } from "../../../shared/isolate/request-decider.ts";
import type { CountedRequest } from "../../../shared/rules/keys/request-key.ts";
import type { RuleSet } from "../../../shared/rules/rule-set.ts";
import { epochMs } from "../../../shared/time.ts";
import { Unavailable } from "../errors.ts";
import type { CallDecision, OwnerQuestion } from "../owners/owner-question.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import type { Follower } from "./follower.ts";

/** Another version that is in use can take the credits back before this one has spent them. */
const DECISIONS_MAX = 4;

interface FollowedRequest {
  readonly set: RuleSet;
  readonly parsedRequest: CountedRequest;
  readonly ctx: WaitUntilContext;
  readonly question: OwnerQuestion | undefined;
}

/** @param hasStarted true if the counters have already seen the request */
export async function decideWithEntries(
  follower: Follower,
  { set, parsedRequest, ctx, question }: FollowedRequest,
  hasStarted: boolean,
  decide: () => Promise<CallDecision | undefined>,
): Promise<CallDecision | undefined> {
  const need = question === undefined ? "ordinary" : "whole";
  if (!hasStarted && follower.isDue(set.indexes, parsedRequest, need, ctx, epochMs(Date.now()))) {
    const { failed } = await follower.follow(set.indexes, parsedRequest, need, ctx);
    const enforced = failed.filter((rule) => set.enforced.includes(rule));
    const closed = enforced.find(({ onFailure }) => onFailure === "closed");
    if (question !== undefined && (question.isReadOnly ? enforced.length > 0 : closed)) {
      throw new Unavailable("the key's owner under an earlier rule or secret could not be reached");
    }
    if (closed !== undefined) {
      return createUnavailable(closed, epochMs(Date.now()));
    }
  }

  for (let count = 1; ; count++) {
    const since = Date.now();
    const decision = await decide();
    const mayChange = decision?.admitted === false && !decision.isDropped && count < DECISIONS_MAX;
    const isDue = (): boolean =>
      follower.hasGroups(set.indexes) ||
      follower.isDue(set.indexes, parsedRequest, "whole", ctx, epochMs(Date.now()));
    if (!mayChange || !isDue()) {
      return decision;
    }

    const { hasChanged } = await follower.follow(set.indexes, parsedRequest, "whole", ctx, since);
    if (!hasChanged) {
      return decision;
    }
  }
}
