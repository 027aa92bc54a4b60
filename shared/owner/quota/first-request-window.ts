/**
 * Fixed windows that start with the client's first request (`align = "first-request"`). The owner counts them like any
 * fixed window, but chooses the offset in `policy.grid` itself.
 *
 *     no window: the start follows the clock ── a cost is charged or reserved ──▶ open: the start stays
 *                       ▲──────── the window ends, or all of its cost is returned ────────┘
 *
 * Invariant: a window never starts before the previous one has ended, so expired usage never counts again.
 */

import { WAIT_MAX } from "../../isolate/timeouts.ts";
import type { RulePolicy } from "../../protocol/policy.ts";
import { after, CLOCK_SKEW_MAX, durationMs, type EpochMs, later, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { getPeriodEnd } from "./period-quota.ts";

/** Returns a request's policy with the account's window, which isolates do not know. */
export const keepWindow = (policy: RulePolicy, { grid }: RulePolicy): RulePolicy =>
  policy.startsOnRequest === true ? { ...policy, grid } : policy;

function startWindow(account: Account, at: EpochMs): void {
  const { lengthMs } = account.policy.grid;
  account.policy = { ...account.policy, grid: { lengthMs, offsetMs: durationMs(at % lengthMs) } };
}

/** Moves the window's start to `now`, unless a window is open. The next charge or reservation stores the result. */
export function advanceWindow(account: Account, now: EpochMs): void {
  const { policy, usage, leases, previousWindowEnd } = account;
  if (policy.startsOnRequest !== true) {
    return;
  }
  const times = [
    ...usage.map(({ at }) => at),
    ...leases.queue.all.map(({ heldAt }) => heldAt),
    ...Array.from(leases.all.values(), ({ granted }) => granted?.at ?? NEVER),
  ].filter((at) => at !== NEVER);
  const currentEnd = getPeriodEnd(policy, now);
  let isOpen = false;
  for (const at of times) {
    const end = getPeriodEnd(policy, at);
    // Older entries belong to a window with another offset.
    if (at >= previousWindowEnd && end <= now) {
      account.previousWindowEnd = later(account.previousWindowEnd, end);
    }
    isOpen ||= end === currentEnd;
  }
  if (!isOpen) {
    startWindow(account, now);
  }
}

/**
 * Moves the window's start back if usage that is reported late, as after an outage, was the first since the previous
 * window. Otherwise that usage would count in no window.
 */
export function backdateWindow(account: Account, at: EpochMs, now: EpochMs): void {
  const { policy, previousWindowEnd } = account;
  if (policy.startsOnRequest !== true || at < previousWindowEnd) {
    return;
  }
  if (getPeriodEnd(policy, at) <= now && after(at, policy.grid.lengthMs) > now) {
    startWindow(account, at);
  }
}

/**
 * Returns the time of the charge that a refund means. A window starts when the owner grants its first request, which is
 * after the time that the caller knows for that request.
 */
export function alignChargeTime(
  { policy, previousWindowEnd }: Account,
  chargedAt: EpochMs,
  now: EpochMs,
): EpochMs {
  if (policy.startsOnRequest !== true || chargedAt < previousWindowEnd) {
    return chargedAt;
  }
  const start = after(getPeriodEnd(policy, now), durationMs(-policy.grid.lengthMs));
  return start - chargedAt <= WAIT_MAX + CLOCK_SKEW_MAX ? later(chargedAt, start) : chargedAt;
}
