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
import { viewAccount } from "../quota/request-limit.ts";
import { takeBackLeases } from "./charge.ts";

import {
  beginChange,
  type CommandOutcome,
  commitChange,
  getBanEffect,
  getStatedLimit,
  keepLimitAndAnchor,
  replyUnchanged,
  type StateBeforeChange,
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

/** @param getView returns the account under the limit that the reply describes */
const createAdjustmentRetry =
  (getView: (account: Account, command: Command, now: EpochMs) => Account): RetryHandler =>
  (account, command, outcome, now) => {
    beginChange(account, keepLimitAndAnchor(command), now);
    const buildResult = (): CommandResult => ({
      ...peek(getView(account, command, now), 1, now),
      ...(outcome && { duplicate: true }),
      ...(outcome === false && { found: false }),
    });
    return commitChange(account, command, { command: "other" }, buildResult, now);
  };

export const retryAdjustment: RetryHandler = createAdjustmentRetry((account) => account);

export const retryRefund: RetryHandler = createAdjustmentRetry((account, command, now) =>
  viewAccount(account, getStatedLimit(account, command), now),
);

export const retryCharge: RetryHandler = (account, command, isDuplicate, now) => {
  beginChange(account, keepLimitAndAnchor(command), now);
  const buildResult = () => ({ ...peek(account, 1, now), ...(isDuplicate && { duplicate: true }) });
  return commitChange(account, command, { isRevocation: takeBackLeases(account, now) }, buildResult, now);
};

export const retrySettle: RetryHandler = (account, _, isSettled, now) =>
  replyUnchanged({ ...inspectAccount(account, now), turn: { state: isSettled ? "settled" : "none" } });
