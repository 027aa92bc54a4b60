/** Keeps the call of an `acquire` open while its caller waits for a queue slot. */

import { sleep, withTimeout } from "../../platform/timer.ts";
import { buildFinalPoll, getCallWait } from "../../shared/owner/queue/queue-commands.ts";
import { POLL_GRACE } from "../../shared/owner/queue/slot-queue.ts";
import type { ActionByKind, Command, CommandReply } from "../../shared/protocol/commands.ts";
import { COMMAND_TIMEOUT } from "../../shared/protocol/commands.ts";
import { between, type DurationMs, durationMs, type EpochMs, epochMs, NEVER } from "../../shared/time.ts";

/** The largest lag that is corrected. An isolate whose clock is ahead waits this long, which must not time out its command. */
const CLOCK_WAIT_MAX: DurationMs = durationMs(COMMAND_TIMEOUT - 1_000);

/**
 * Waits until the object's clock has reached `time`. The clock stops at the object's earliest timer until that
 * timer has run, so it lags on a busy machine. A slot that is settled then would be dated before the call that it
 * counts, and would leave the window too early. The slot stays reserved during this wait, which takes no real time
 * beyond the overdue timers.
 */
async function waitForClock(time: EpochMs = NEVER): Promise<void> {
  const lagMs = time - Date.now();
  if (lagMs > 0) {
    await sleep(Math.min(lagMs, CLOCK_WAIT_MAX));
  }
}

/** What ends a call's wait for a slot before its time runs out. */
type SlotEvent = "granted" | "settled";

export interface Execution {
  readonly reply: CommandReply;
  /** Resolves to the reply once the command's effects have been applied. */
  readonly applied: Promise<CommandReply>;
}

export class SlotWaits {
  /** The resolvers of requests that wait for a slot, by ticket. */
  readonly #waiters = new Map<string, (event: SlotEvent) => void>();

  onGranted(ticket: string): void {
    this.#waiters.get(ticket)?.("granted");
  }

  /** Call this before a settlement. It also ends a wait for the ticket. */
  async prepareSettlement(
    { rule }: Command,
    { cost, sentAt, ticket }: ActionByKind<"settle">,
  ): Promise<void> {
    if (cost !== 0 && rule.atOnce !== true) {
      await waitForClock(sentAt);
    }
    this.#waiters.get(ticket)?.("settled");
  }

  /** Waits until the caller gets a slot, its wait time runs out, or its ticket is settled. */
  async acquire(
    action: ActionByKind<"acquire">,
    execute: (poll: ActionByKind<"acquire">, now: EpochMs) => Execution,
    recall: () => Promise<unknown>,
  ): Promise<CommandReply> {
    // Read the clock once, because `getCallWait` needs the exact time of the decision. In local workerd, the clock may
    // advance between two reads.
    const since = epochMs(Date.now());
    const { reply, applied } = execute(action, since);
    if (!("result" in reply) || reply.result.turn?.state !== "waits") {
      return applied;
    }

    // The wait must start before any `await`, during which another call could grant or settle the slot.
    const [event] = await Promise.all([
      this.#waitForSlot(action.ticket, getCallWait(action, reply.result.turn, since)),
      applied,
    ]);
    // Leave the ticket to the later call. The end of a call that its caller has repeated does not mean that the
    // caller leaves.
    if (event === "repeated") {
      return reply;
    }
    // Do not poll for a settled ticket. That would queue it for a caller that has left, and its slot would be charged.
    if (event === "settled") {
      return reply;
    }

    // The account may have left during the wait.
    await recall();
    const now = epochMs(Date.now());
    const poll = buildFinalPoll(action, between(since, now));
    // A caller that confirms its slot polls by itself, except at the end of its wait, when it would not poll again.
    if (event === "granted" && action.confirms && poll.remainingMs > POLL_GRACE) {
      return reply;
    }
    return execute(poll, now).applied;
  }

  /** Resolves to "repeated" if a later call has waited for the same ticket, and otherwise to `undefined` on a timeout. */
  async #waitForSlot(ticket: string, waitMs: DurationMs): Promise<SlotEvent | "repeated" | undefined> {
    const nextEvent = new Promise<SlotEvent>((resolve) => this.#waiters.set(ticket, resolve));
    const waiter = this.#waiters.get(ticket);
    const event = await withTimeout(nextEvent, waitMs);
    if (this.#waiters.get(ticket) !== waiter) {
      return "repeated";
    }
    this.#waiters.delete(ticket);
    return event;
  }
}
