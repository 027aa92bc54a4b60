/**
 * Replies to a command that was executed, but whose reply was lost. Its announcement may have been lost too, so it is
 * sent again.
 */

import type { CommandResult } from "../../protocol/command-result.ts";
import type { Command } from "../../protocol/commands.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { inspectAccount, peek } from "../account-status.ts";
import type { AnnouncementTriggers } from "../announcements.ts";
import { takeBackLeases } from "./charge.ts";

import {
  beginChange,
  type CommandOutcome,
  commitChange,
  getBanEffect,
  keepLimitAndAnchor,
  replyUnchanged,
  type StateBeforeChange,
  viewNamedPlan,
} from "./steps.ts";

/** @param outcome see `ExecutedCommand` */
export type RetryHandler = (
  account: Account,
  command: Command,
  outcome: boolean | null,
  now: EpochMs,
) => CommandOutcome;

/** Later commands or requests may have undone a change, so its effect depends on the account's state now. */
type EffectFinder = (
  state: StateBeforeChange,
  account: Account,
  outcome: boolean | null,
  now: EpochMs,
) => NonNullable<AnnouncementTriggers["command"]>;

const createChangeRetry =
  (findEffect: EffectFinder): RetryHandler =>
  (account, command, outcome, now) => {
    const state = beginChange(account, keepLimitAndAnchor(command), now);
    const buildResult = () => ({
      ...inspectAccount(account, now),
      ...(outcome !== null && { found: outcome }),
    });
    return commitChange(
      account,
      command,
      { command: findEffect(state, account, outcome, now) },
      buildResult,
      now,
    );
  };

export const retryChange: RetryHandler = createChangeRetry(() => "other");

export const retryBlock: RetryHandler = createChangeRetry(({ wasBanned }, account, _, now) =>
  wasBanned ? getBanEffect(account, now) : "other",
);

export const retryUnban: RetryHandler = createChangeRetry(({ wasBanned }, _, found) =>
  found && !wasBanned ? "unbans" : "other",
);

export const retryReset: RetryHandler = createChangeRetry(({ wasBanned, wasOverLimit }) =>
  wasBanned || wasOverLimit ? "other" : "releases",
);

/** This also replies to a charge or an adjustment whose idempotency key is known. */
export const retryAdjustment: RetryHandler = (account, command, outcome, now) => {
  beginChange(account, keepLimitAndAnchor(command), now);
  const buildResult = (): CommandResult => ({
    ...peek(viewNamedPlan(account, command, now), 1, now),
    ...(outcome && { duplicate: true }),
    ...(outcome === false && { found: false }),
  });
  const triggers: AnnouncementTriggers =
    command.action.kind === "charge" ? { isRevocation: takeBackLeases(account, now) } : { command: "other" };
  return commitChange(account, command, triggers, buildResult, now);
};

export const retrySettle: RetryHandler = (account, command, isSettled, now) =>
  replyUnchanged({
    ...inspectAccount(viewNamedPlan(account, command, now), now),
    turn: { state: isSettled ? "settled" : "none" },
  });
