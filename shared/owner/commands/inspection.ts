/**
 * Completes the result of a `peek` or an inspection with what its survey has found. The findings are applied to a
 * temporary copy of the account. Otherwise looking at a client could claim it, or make isolates reject it sooner.
 */
import type { Command, CommandReply } from "../../protocol/commands.ts";
import type { LeaseRequest } from "../../protocol/messages.ts";
import { after, type EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { Accounts, getAccountName } from "../accounts.ts";
import { isAbandoned, MESSAGE_AGE_MAX } from "../leases/leases.ts";

export interface SurveyFindings {
  /** The latest passive report of each isolate. */
  readonly reports: readonly LeaseRequest[];
  /** The sources that were asked to return their leases, and have not responded. */
  readonly silent: readonly string[];
}

/**
 * Returns the sources that hold a lease, and have sent nothing for a long time. Their isolates may have been evicted
 * after spending it, so a survey asks them to return it.
 */
export function listSilentHolders(account: Account | undefined, now: EpochMs): string[] {
  return [...(account?.leases.all ?? [])]
    .filter(([, record]) => record.unused > 0 && !record.isLost && !isAbandoned(record, now))
    .filter(([, { seenAt }]) => after(seenAt, MESSAGE_AGE_MAX) <= now)
    .map(([source]) => source);
}

/**
 * @param reply the reply for the real account
 * @param row the account's stored row, if it has one
 */
export function addFindings(
  reply: CommandReply,
  command: Command,
  { account, row }: { readonly account: Account | undefined; readonly row: unknown },
  { reports, silent }: SurveyFindings,
  now: EpochMs,
): CommandReply {
  if ("error" in reply) {
    return reply;
  }
  const name = getAccountName(command);
  // The real account reports a broken invariant.
  const copy = new Accounts(() => {});
  copy.load(name, row);
  // A row does not say which leases are lost.
  for (const [source, record] of copy.get(name)?.leases.all ?? []) {
    record.isLost = silent.includes(source) || account?.leases.all.get(source)?.isLost === true;
  }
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
