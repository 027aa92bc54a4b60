/** Phase 1 of `pipeline.ts`: a new isolate waits for its hub's first frame, and asks or wakes the owners meanwhile. */

import { EARLY_HOLD_MAX, expireEarlyGrants } from "../../../shared/isolate/waiting/early-requests.ts";
import type { CountedRequest } from "../../../shared/rules/keys/request-key.ts";
import type { NetworkCheck } from "../../../shared/rules/matching/match.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleSet } from "../../../shared/rules/rule-set.ts";
import {
  after,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  epochMs,
  NEVER,
} from "../../../shared/time.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import {
  createRequestToDecide,
  flushDue,
  type PipelineDeps,
  type RequestToDecide,
  trackCall,
} from "./request.ts";

/** A nearby hub that is already running replies within this time. Waking an owner would then only add a billed call. */
const WAKE_OWNERS_AFTER: DurationMs = durationMs(20);

/**
 * Runs phase 1 before the rules are matched, if a network ban would add a rule to the request. Under `missing = "skip"`,
 * for example, a rule covers a request without its key only while the request's network is banned.
 * Returns `undefined` if there is nothing to wait for.
 */
export function waitForNetworks(
  deps: PipelineDeps,
  match: (isBanned: NetworkCheck) => RuleSet,
  parsedRequest: CountedRequest,
  now: EpochMs,
  ctx: WaitUntilContext,
): Promise<unknown> | undefined {
  const set = match(deps.limiter.isNetworkBanned);
  const setIfBanned = match(() => true);
  const dependsOnBans = setIfBanned.enforced.length > set.enforced.length;
  const until = dependsOnBans ? joinFirstFrame(deps, setIfBanned, parsedRequest, now, ctx) : NEVER;
  if (until === NEVER) {
    return undefined;
  }

  const request = createRequestToDecide(set, parsedRequest, now, ctx);
  return waitForFirstFrame(deps, request, until).then(() => deps.waitedForHub.add(ctx));
}

/** Returns until when the request waits for the hub's first frame, or NEVER if it does not. */
export function joinFirstFrame(
  deps: PipelineDeps,
  set: RuleSet,
  parsedRequest: CountedRequest,
  now: EpochMs,
  ctx: WaitUntilContext,
): EpochMs {
  const { hub, unusedCredits } = deps.limiter;
  const { firstFrame } = hub;
  if (firstFrame.isPending && deps.waitedForHub.has(ctx)) {
    return NEVER;
  }

  // A rule that is not enforced needs no bans, but it spends credits, and the hub's list shows where they are.
  const needsList =
    set.enforced.length === 0 && firstFrame.isPending && unusedCredits.mayExist(set.indexes, parsedRequest);
  return firstFrame.join(needsList ? set.rules : set.enforced, now);
}

/** Asks the owners while the request waits for the hub, so that it waits only for the slowest of them. */
export async function askHubAndOwners(
  deps: PipelineDeps,
  request: RequestToDecide,
  until: EpochMs,
): Promise<void> {
  const { hub, clients } = deps.limiter;
  const { set, parsedRequest, arrivedAt, ctx, question } = request;
  const mayAsk = (index: number): boolean =>
    hub.firstFrame.tryAsk(clients.getOwnerName(index, parsedRequest));
  const early = question ? undefined : deps.requests.askEarly(set, parsedRequest, mayAsk, arrivedAt);
  if (early === undefined) {
    return waitForFirstFrame(deps, request, until);
  }

  request.early = early;
  flushDue(deps, early, ctx);
  await waitForFirstFrame(deps, request, earlier(until, after(arrivedAt, EARLY_HOLD_MAX)));
  if (!hub.firstFrame.isPending || until <= Date.now()) {
    return;
  }

  // The hub is slow. Give up the owners' grants, and wait for the hub alone.
  expireEarlyGrants(early.parts, epochMs(Date.now()));
  flushDue(deps, early, ctx);
  await hub.waitForFirstFrame(until, ctx);
}

/** Waits for the hub of a new isolate, and wakes the owners if that takes a while. */
async function waitForFirstFrame(
  deps: PipelineDeps,
  request: RequestToDecide,
  until: EpochMs,
): Promise<void> {
  const { hub } = deps.limiter;
  const { arrivedAt, ctx } = request;
  await hub.waitForFirstFrame(earlier(until, after(arrivedAt, WAKE_OWNERS_AFTER)), ctx);
  if (!hub.firstFrame.isPending) {
    return;
  }

  wakeOwners(deps, request);
  await hub.waitForFirstFrame(until, ctx);
}

/** Starts the owners that the request needs, but has not asked. */
function wakeOwners(deps: PipelineDeps, request: RequestToDecide): void {
  const { hub, clients } = deps.limiter;
  const { set, parsedRequest, arrivedAt, ctx, question } = request;
  for (const index of set.indexes) {
    const { isAttempt } = parsedRequest;
    const limits = clients.localLimits[index]?.forRequest("rule", undefined, arrivedAt, undefined, isAttempt);
    if (limits === undefined) {
      continue;
    }

    const cost = parsedRequest.getHoldMax?.(index) ?? parsedRequest.getCost(index);
    const fitsAllowance = index !== question?.index && cost <= limits.localAllowance;
    if (fitsAllowance) {
      continue;
    }

    const owner = clients.getOwnerName(index, parsedRequest);
    if (hub.firstFrame.tryWake(owner)) {
      ctx.waitUntil(deps.owners.wake(owner, ctx, trackCall(request, limits.rule)));
    }
  }
}

/**
 * Returns the request's rules after a wait for the hub, which may have changed a rule's mode or lifted a ban. Under
 * `missing = "skip"`, a rule covers a request without its key only while the request's network is banned.
 */
export function updateRules(deps: PipelineDeps, { set, parsedRequest }: RequestToDecide): RuleSet {
  const { rules, isNetworkBanned, noRules } = deps.limiter;
  const isBanned = (index: number): boolean =>
    parsedRequest.listAddresses(rules[index] as Rule).some((client) => isNetworkBanned(index, client));
  return noRules.withRules(set.indexes.filter((index) => !parsedRequest.isSkipped(index) || isBanned(index)));
}
