/** Tracks this isolate's open sockets, to apply `on_failure` while an owner is unreachable, and to report a wrong socket. */

import { epochMs } from "../../shared/time.ts";
import { writeLog } from "../engine/log.ts";
import { canCall } from "../engine/owners/call-budget.ts";
import type { RuleVerdict } from "../engine/owners/verdict.ts";
import type { WaitUntilContext } from "../engine/owners/wait-until.ts";
import type { Counter } from "./counter.ts";
import { createFallbackVerdict } from "./outcome.ts";

export interface OpenSocket {
  readonly counter: Counter;
  /** The client's limit according to its owner, which knows its override. It is 0 if the owner has not replied. */
  limit: number;
  /** When `hold` or `hold_max` ends, or 0 until `reserve` returns. */
  until: number;
  /** If the socket's timer has not run by then, its request has ended. After the last renewal, it is at least `until`. */
  aliveUntil: number;
  /** Set when this isolate settles the slot. */
  hasEnded?: true;
}

/** The sockets by ticket. Other requests remove the expired ones, because a request cannot notice its own end. */
export const openSockets: Map<string, OpenSocket> = new Map();

/** Ends a socket's renewals. Its timer still runs once, because only its own request can stop it. */
export function endSocket(ticket: string): void {
  const socket = openSockets.get(ticket);
  if (socket) {
    socket.hasEnded = true;
    openSockets.delete(ticket);
  }
}

/**
 * Removes and reports sockets whose request has ended without an event, as it does for one that was not accepted.
 * The runtime has no harmless way to ask a socket: `accept` would lose early messages, and override the handler's options.
 */
export function sweepSockets(): void {
  // Each call checks the two entries that were checked longest ago, so expired ones cannot accumulate.
  for (const [ticket, socket] of openSockets.entries().take(2).toArray()) {
    openSockets.delete(ticket);
    if (socket.aliveUntil > Date.now()) {
      openSockets.set(ticket, socket);
    } else if (socket.aliveUntil < socket.until) {
      writeLog("error", () => ({
        event: "ineffective-call",
        rule: socket.counter.rule.name,
        problem:
          "a request ended before its connection closed. Pass the socket that you accept, or cancel the slot: docs/reference/rules.md#limit-open-websockets",
      }));
    }
  }
}

/** Applies the rule's `on_failure` to a new socket. */
export function decideWithoutOwner(counter: Counter, ctx: WaitUntilContext): RuleVerdict {
  const { rule } = counter;
  const now = epochMs(Date.now());
  if (counter.record?.lease.blocks.isBanned(now)) {
    return { ...createFallbackVerdict(rule, false), reason: "blocked" };
  }
  if (rule.onFailure === "closed" || !canCall(ctx, now)) {
    return createFallbackVerdict(rule, false);
  }

  let used = counter.cost;
  let { limit } = counter.estimateQuota(counter.limit);
  for (const socket of openSockets.values()) {
    if (socket.counter.hash === counter.hash && socket.aliveUntil > now) {
      used += socket.counter.cost;
      limit = Math.max(limit, socket.limit);
    }
  }

  const isAllowed = rule.onFailure === "open" || used <= limit;
  return { ...createFallbackVerdict(rule, isAllowed), limit, reason: "limit" };
}
