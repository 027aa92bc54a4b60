/**
 * Most logins succeed, and then leave nothing to store. Under `count = "failures"`, a client without a row therefore keeps
 * one reservation in its owner's memory.
 *
 *     no row ──▶ one reservation in memory ─┬─ released ──────────────────────────────────▶ no row
 *                                           └─ a failure, a second reservation, or 2 s ───▶ written
 *
 * Failures: a restart loses that reservation, so parallel guesses can exceed the limit by one. Its isolate still reports
 * the failure. Nothing else can lose it, because an account with a wake time stays in memory and keeps its owner awake.
 */

import type { LeaseRequest } from "../../protocol/messages.ts";
import { sumCosts } from "../../spending.ts";
import { after, type DurationMs, durationMs, type EpochMs, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";

/** Staying awake for longer would cost more than the rows that it may save. */
const FIRST_WRITE_DELAY: DurationMs = durationMs(2_000);

/** True if no row of the account was loaded or written, and nothing has been counted, rejected or left waiting. */
export const isBlank = ({ epoch, epochUnwritten, slots, waiting, deniedAt }: Account): boolean =>
  epoch === 1 && epochUnwritten && slots.length + waiting.length === 0 && deniedAt === NEVER;

/**
 * Returns true if the account needs no row yet, and then sets the time by which it does.
 * @param dueAt the account's `firstWriteAt` before the lease request was served
 */
export function deferFirstWrite(
  account: Account,
  { rule, epochSeen }: LeaseRequest,
  dueAt: EpochMs,
  now: EpochMs,
): boolean {
  const { leases } = account;
  // The reply states epoch 0, which an isolate that knows another epoch would discard. Under high load, accounts with a wake
  // time would pile up in memory.
  if (!rule.countsFailures || epochSeen > 0 || account.isBusy || !isBlank(account)) {
    return false;
  }
  const held = sumCosts(leases.getPotentialUsage(now));
  if (held > (leases.hasRunningRequests ? 1 : 0)) {
    return false;
  }

  leases.firstWriteAt = held === 0 ? NEVER : dueAt || after(now, FIRST_WRITE_DELAY);
  return true;
}
