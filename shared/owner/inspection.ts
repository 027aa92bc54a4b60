/**
 * Adds the usage that isolates have reported passively to the result of an inspection. The reports are applied to a
 * temporary copy of the account. Otherwise looking at a client could claim it, or make isolates reject it sooner.
 */
import type { Command, CommandReply } from "../protocol/commands.ts";
import type { LeaseRequest } from "../protocol/messages.ts";
import type { EpochMs } from "../time.ts";
import { Accounts, getAccountName } from "./accounts.ts";

/**
 * @param reply the reply for the real account
 * @param row the account's stored row, if it has one
 */
export function addPassiveReports(
  reply: CommandReply,
  command: Command,
  row: unknown,
  reports: readonly LeaseRequest[],
  now: EpochMs,
): CommandReply {
  if (reports.length === 0 || "error" in reply) return reply;
  const copy = new Accounts();
  copy.load(getAccountName(command), row);
  copy.handleLeaseRequests(
    reports.map((request, call) => ({ request: { ...request, epochSeen: 0 }, call })),
    now,
  );
  const counted = copy.executeCommand(command, now).reply;
  const { epoch, claimed, claimedBy, sources, blockedUntil } = reply.result;
  return "error" in counted
    ? reply
    : { result: { ...counted.result, epoch, claimed, claimedBy, sources, blockedUntil } };
}
