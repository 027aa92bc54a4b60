/** Counts the slots of this isolate's open sockets, so that `on_failure` can decide while an owner is unreachable. */

import { epochMs } from "../../shared/time.ts";
import { canCall } from "../engine/owners/call-budget.ts";
import type { RuleVerdict } from "../engine/owners/verdict.ts";
import type { WaitUntilContext } from "../engine/owners/wait-until.ts";
import type { Counter } from "./counter.ts";
import { createFallbackVerdict } from "./outcome.ts";

export interface OpenSocket {
  readonly hash: string;
  readonly cost: number;
  /** The client's limit according to its owner, which knows its override. It is 0 if the owner has not replied. */
  limit: number;
}

/** The time until which each socket counts. An entry expires by itself, because a cancelled request cannot remove it. */
export const openSockets: Map<OpenSocket, number> = new Map();

export function countSocket(socket: OpenSocket, until: number): void {
  openSockets.set(socket, until);

  // Each call checks the two entries that were checked longest ago, so expired ones cannot accumulate.
  for (const [other, otherUntil] of openSockets.entries().take(2).toArray()) {
    openSockets.delete(other);
    if (otherUntil > Date.now()) {
      openSockets.set(other, otherUntil);
    }
  }
}

/** Applies the rule's `on_failure` to a new socket. */
export function decideWithoutOwner(counter: Counter, ctx: WaitUntilContext): RuleVerdict {
  const { rule, hash } = counter;
  const now = epochMs(Date.now());
  if (counter.record?.lease.blocks.isBanned(now)) {
    return { ...createFallbackVerdict(rule, false), reason: "blocked" };
  }
  if (rule.onFailure === "closed" || !canCall(ctx, now)) {
    return createFallbackVerdict(rule, false);
  }

  let used = counter.cost;
  let { limit } = counter.estimateQuota(counter.limit);
  for (const [socket, until] of openSockets) {
    if (socket.hash === hash && until > now) {
      used += socket.cost;
      limit = Math.max(limit, socket.limit);
    }
  }

  const isAllowed = rule.onFailure === "open" || used <= limit;
  return { ...createFallbackVerdict(rule, isAllowed), limit, reason: "limit" };
}
