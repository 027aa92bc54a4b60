/**
 * Remembers the idempotency keys of reservations, in the rows of `charge-keys.ts`. A key's value is the first receipt.
 *
 *     no key ── a slot is held ──▶ receipt ─┬─ settled with 0 ───────▶ no key
 *                                           └─ any other settlement ─▶ receipt + SETTLED
 *
 * A key stays at the address that its receipt names, so its settlement finds it there even after the account has moved.
 */

import {
  type ActionByKind,
  type Command,
  type CommandReply,
  KEYED_TICKET_PREFIX,
} from "../../shared/protocol/commands.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { Kv } from "../kv.ts";
import { listRowNames, readRow } from "./charge-keys.ts";
import type { Execution } from "./slot-waits.ts";

const SETTLED = " settled";

/**
 * Replies to an `acquire` whose key has a receipt already. It takes the caller out of the queue, and reserves nothing.
 * @param stored the key's value
 */
export function repeatReservation(
  stored: string,
  ticket: string,
  execute: (action: Command["action"]) => Execution,
): Execution {
  const receipt = stored.replace(SETTLED, "");
  const turn = { state: receipt === stored ? "held" : "settled", receipt, isRecorded: true } as const;
  const addTurn = (reply: CommandReply): CommandReply =>
    "result" in reply ? { result: { ...reply.result, turn } } : reply;

  // After a lost reply, the caller's own ticket holds the reservation. No caller has a ticket of zeros.
  const waiting = receipt.endsWith(ticket) ? "0".repeat(16) : ticket;
  const { reply, applied } = execute({ kind: "settle", ticket: waiting, cost: 0 });
  return { reply: addTurn(reply), applied: applied.then(addTurn) };
}

/** The first settlement frees the key or keeps it, even if a reset has dropped the reservation. */
export function settleReservationKey(
  kv: Kv,
  account: string,
  { ticket, cost }: ActionByKind<"settle">,
  now: EpochMs,
): void {
  if (!ticket.startsWith(KEYED_TICKET_PREFIX)) {
    return;
  }

  const receipt = `${account}.${ticket}`;
  for (const name of listRowNames(account, ticket.slice(KEYED_TICKET_PREFIX.length), now)) {
    const row = readRow(kv, name);
    const id = Object.keys(row).find((other) => row[other] === receipt);
    if (id !== undefined) {
      const { [id]: _, ...others } = row;
      kv.put(name, cost === 0 ? others : { ...others, [id]: receipt + SETTLED });
    }
  }
}
