/** Reserves quota under several rules, all or nothing. */

import { SLOT_HOLD_MAX } from "../../shared/protocol/commands.ts";
import { DEFAULT_HOLD_MS } from "../engine/owners/acquire.ts";
import { forbidRepeat } from "../engine/owners/command.ts";
import { type Call, resolveRequest, type Scope, shareCredentials } from "./call.ts";
import { type CallOutcome, combineOutcomes } from "./outcome.ts";
import { type QueueOptions, reserve, settle } from "./reservations.ts";

/**
 * Reserves under one rule after the other, and releases what it holds if a rule rejects the call. The outcome of a
 * rejection describes only that rule.
 */
export async function reserveAll(
  scope: Scope,
  calls: readonly Call[],
  { waitMs = 0, holdMs, idempotencyKey }: Omit<QueueOptions, "ticket">,
): Promise<CallOutcome> {
  shareCredentials(scope, calls);

  // All callers use the same order. Otherwise two of them could each hold what the other needs, and both be rejected.
  // Concurrency limits come last, so that no slot is idle while its caller waits for quota.
  const parts = calls
    .map((call) => ({ call, rule: resolveRequest(scope, call)[0].rule }))
    .sort(
      (a, b) =>
        Number(a.rule.atOnce === true) - Number(b.rule.atOnce === true) ||
        (a.rule.name < b.rule.name ? -1 : 1),
    );

  const until = Date.now() + waitMs;
  const held = new Map<Call, CallOutcome>();
  const release = (keepsEarlier = false): Promise<unknown> => {
    const releasing = Promise.all(
      Array.from(
        held.values(),
        ({ receipt, duplicate }) => (keepsEarlier && duplicate) || settle(scope, receipt as string, 0),
      ),
    );
    scope.background.waitUntil(releasing.catch(() => {}));
    return forbidRepeat(releasing, "the cost could be charged twice");
  };

  for (const [index, { call, rule }] of parts.entries()) {
    const remainingMs = Math.max(0, Math.ceil(until - Date.now()));
    // A reservation must not expire while its caller waits under the later rules.
    const ownHoldMs = holdMs ?? (rule.atOnce ? rule.window : DEFAULT_HOLD_MS);
    const isExtended = remainingMs > 0 && index < parts.length - 1;
    const options = {
      waitMs: remainingMs,
      holdMs: isExtended ? Math.max(ownHoldMs, Math.min(SLOT_HOLD_MAX, ownHoldMs + remainingMs)) : ownHoldMs,
      leavesQueue: true,
      idempotencyKey,
    };

    const outcome = await reserve(scope, call, options).catch(async (error: unknown) => {
      await release(true).catch(() => {});
      throw error;
    });
    if (outcome.receipt === undefined) {
      await release();
      return outcome;
    }
    held.set(call, outcome);
  }

  const outcomes = calls.map((call) => held.get(call) as CallOutcome);
  const receipt = calls.map((call) => `${call.rule}:${held.get(call)?.receipt}`).join();
  // A settlement of 0 has freed the key under its own rule only.
  const isSettled = outcomes.some(({ account }) => account?.turn?.state === "settled");
  if (isSettled) {
    await release(true);
  }
  const duplicate = isSettled || [...held.values()][0]?.duplicate;
  return { ...combineOutcomes(outcomes), receipt, duplicate };
}
