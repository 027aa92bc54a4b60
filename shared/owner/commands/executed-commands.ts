/**
 * Remembers the commands that have recently changed an account, so that a retry after a lost reply does not change it
 * again. The records are stored in the account's row, so a change and its record become durable together.
 */
import { COMMAND_TIMEOUT, type CommandCall } from "../../protocol/commands.ts";
import { after, type DurationMs, durationMs, type EpochMs, NEVER } from "../../time.ts";
import type { Account, ExecutedCommand } from "../account.ts";

/** A caller retries for COMMAND_TIMEOUT. The rest allows for delays and for differences between clocks. */
export const EXECUTED_TTL: DurationMs = durationMs(2 * COMMAND_TIMEOUT);

/** Each record adds 28 bytes to every write of the row. */
export const EXECUTED_MAX = 256;

const listExecuted = ({ executed = [] }: Account, now: EpochMs): readonly ExecutedCommand[] =>
  executed.filter(([, sentAt]) => after(sentAt, EXECUTED_TTL) > now);

/** Returns when the newest record expires, or NEVER if there is none. */
export function getExecutedExpiry({ executed }: Account): EpochMs {
  const newest = executed?.at(-1);
  return newest === undefined ? NEVER : after(newest[1], EXECUTED_TTL);
}

export function recordExecuted(account: Account, record: ExecutedCommand, now: EpochMs): void {
  const others = listExecuted(account, now).filter(([id]) => id !== record[0]);
  account.executed = [...others, record].sort((a, b) => a[1] - b[1]).slice(-EXECUTED_MAX);
}

/**
 * Whether the record of a call may have been dropped. Records are dropped in the order of `sentAt`, which is the same
 * in every attempt, so no difference between clocks can hide that.
 */
export function mayBeForgotten({ executed }: Account, { sentAt }: CommandCall, now: EpochMs): boolean {
  return after(sentAt, EXECUTED_TTL) <= now || sentAt <= (executed?.at(-EXECUTED_MAX)?.[1] ?? NEVER);
}
