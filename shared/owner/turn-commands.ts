/**
 * Commands for turns by name: a caller asks for one, comes again with its ticket, or settles it. Each may be repeated: a ticket
 * has one turn, and that is settled once.
 */
import type { TurnResult } from "../protocol/command-result.ts";
import type { ActionOf, CommandAction } from "../protocol/commands.ts";
import { capacity } from "../rules/capacity.ts";
import { after, durationMs, type EpochMs, NEVER } from "../time.ts";
import { type Account, bringTo, charge, type Step, serve } from "./account.ts";
import { roomOf } from "./grant.ts";
import { quotaOf } from "./quota.ts";
import type { StatedLimit } from "./request-limit.ts";

export type TurnAction = ActionOf<"acquire" | "settle">;

export const isOfTurns = (action: CommandAction): action is TurnAction =>
  action.kind === "acquire" || action.kind === "settle";

export interface Turned {
  readonly step: Step;
  readonly turn: TurnResult;
}

export function acquire(
  account: Account,
  action: ActionOf<"acquire">,
  limit: StatedLimit,
  now: EpochMs,
): Turned {
  const { ticket, cost, waitedMs, waitMs, holdMs, places, cameAt } = action;
  const { turns } = account.shares;
  const isNever = cost > capacity(quotaOf(account));
  const asked = { ticket, cost, holdMs, limit, askedAt: cameAt ?? after(now, durationMs(-waitedMs)) };
  const isNew = turns.of(ticket) === undefined;
  const isCrowded = isNew && places !== undefined && turns.waiting(now).length >= places;
  const isAsked = !isNever && !isCrowded && turns.ask(asked, waitMs, now);
  const step = serve(account, now);
  const given = turns.of(ticket);
  if (given !== undefined && given.heldAt !== NEVER) {
    const isTold = given.isTold;
    given.isTold = true;
    return { step: { ...step, store: step.store || !isTold }, turn: { state: "held" } };
  }
  const room = roomOf(account, now);
  const retryAt = room.fitsAt(cost);
  // Who has waited goes on, also where his turn came and went while nobody could tell him. And who does not wait does so for what
  // isolates were asked to return: or he would be denied though there is room.
  const isWaiting = isAsked && (waitMs > 0 || waitedMs > 0 || !isNew || room.wouldFit(cost));
  if (!isWaiting) turns.take(ticket);
  return {
    step: { ...step, store: step.store || (isNew && isWaiting) },
    turn: { state: isWaiting ? "waits" : "none", ...(!isNever && { retryAt }) },
  };
}

export function settle(account: Account, { ticket, cost }: ActionOf<"settle">, now: EpochMs): Turned {
  const { policy, shares } = account;
  bringTo(account, now);
  const given = shares.turns.take(ticket);
  const isHeld = given !== undefined && given.heldAt !== NEVER;
  const spent = isHeld && policy.atOnce !== true ? (cost ?? given.cost) : 0;
  // Only cost beyond what the turn held is owed. The rest fitted under the turn's own limit, which may be higher than the latest one.
  const held = Math.min(spent, given?.cost ?? 0);
  if (held > 0) charge(account, { at: now, cost: held }, now);
  if (spent > held) charge(account, { at: now, cost: spent - held }, now, true);
  const step = serve(account, now);
  return {
    step: { ...step, store: step.store || given !== undefined },
    turn: { state: isHeld ? "settled" : "none" },
  };
}
