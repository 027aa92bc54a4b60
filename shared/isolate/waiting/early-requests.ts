/**
 * Lets a request that needs several owners ask all of them at once, so that it waits for one round trip.
 *
 * Rule order prevents deadlocks (`request-decider.ts`), and an early grant of a later rule breaks that order.
 * The request therefore gives up its early grants if it still waits for an earlier rule after EARLY_HOLD_MAX,
 * and goes on in order. Other requests wait longer than that for reserved quota (RESERVATION_WAIT_MAX), so
 * none is rejected because of them.
 *
 * A new isolate's hub counts as a rule before the first: the owners are asked while the request waits for its frame.
 */
import { after, type DurationMs, durationMs, type EpochMs, later, NEVER, soonest } from "../../time.ts";
import type { Client } from "../clients/client.ts";
import type { RulePart } from "../part.ts";
import type { Waiter } from "./waiter-queue.ts";

/** Shorter than RELEASE_TIMEOUT, so that the owner learns of a release before it rejects another request. */
export const EARLY_HOLD_MAX: DurationMs = durationMs(500);

/** After EARLY_HOLD_MAX, how often a request checks whether an early grant has arrived. That reply does not wake it. */
const EARLY_POLL: DurationMs = durationMs(25);

/**
 * Returns the later parts whose owners to ask together with the owner of `parts[position]`. That is all that need their
 * owner, or none.
 */
export function chooseEarlyParts(
  parts: readonly RulePart[],
  position: number,
  now: EpochMs,
): readonly RulePart[] {
  const others = parts.slice(position + 1).filter(({ verdict }) => verdict === "needs-owner");
  // A request that an earlier rule rejects must not cause a ban or join a queue under a later one.
  const hasSideEffects = others.some(
    ({ limits }) => limits.bansOnDenial || limits.rule.waitMax !== undefined,
  );
  // Each early grant would then only have to be returned.
  const isLikelyRejected = parts[position]?.client?.lease.blocks.wasBlocked(now) === true;
  return hasSideEffects || isLikelyRejected ? [] : others;
}

/** Returns the parts whose owners to ask while the request waits for the hub. That is all that need their owner, or none. */
export function choosePartsBeforeHub(parts: readonly RulePart[], now: EpochMs): readonly RulePart[] {
  if (parts.some(({ verdict, cost, limits }) => verdict === "denied" || cost > limits.capacity)) {
    return [];
  }
  const chosen = chooseEarlyParts(parts, -1, now);
  // An owner may send a quota warning or record usage as soon as it grants.
  const hasLastingEffects = chosen.some(
    ({ limits: { rule } }) => (rule.warnAt ?? rule.warnRemaining) !== undefined || rule.usage === true,
  );
  return hasLastingEffects ? [] : chosen;
}

/** After the clock was set back, the age of a grant is unknown, so the hold ends at once. */
function getHoldEnd({ queuedAt }: Waiter, now: EpochMs): EpochMs {
  return now < queuedAt ? now : after(queuedAt, EARLY_HOLD_MAX);
}

/** Gives up the early grants that have been held for too long. Returns when to check again, or NEVER. */
export function expireEarlyGrants(parts: readonly RulePart[], now: EpochMs): EpochMs {
  let nextAt = NEVER;
  for (const part of parts) {
    if (part.early === undefined) {
      continue;
    }
    const { state } = part.early.waiter;
    const holdEnd = getHoldEnd(part.early.waiter, now);
    if (state === "granted" && holdEnd <= now) {
      cancelEarlyRequest(part, now);
    } else if (state === "granted") {
      nextAt = soonest(nextAt, holdEnd);
    } else if (state === "waiting") {
      nextAt = soonest(nextAt, later(holdEnd, after(now, EARLY_POLL)));
    }
  }
  return nextAt;
}

/** Gives up a part's early request, if it has one. Returns the client that may have to report that. */
export function cancelEarlyRequest(part: RulePart, now: EpochMs): Client | undefined {
  if (part.early === undefined) {
    return undefined;
  }
  const { client, waiter } = part.early;
  part.early = undefined;
  if (waiter.reservation !== undefined) {
    client.lease.settle(waiter.reservation, 0, now);
  } else if (waiter.state === "waiting") {
    client.sender.cancel(waiter);
  }
  return client;
}
