import type { CommandResult } from "../../protocol/command-result.ts";
import type { Command } from "../../protocol/commands.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { peek } from "../account-status.ts";
import { applyRequestLimit } from "../quota/request-limit.ts";
import { mayBeForgotten, recordExecuted } from "./executed-commands.ts";

import type { CommandOutcome } from "./steps.ts";
import { refuse } from "./steps.ts";
import { addRecall } from "./survey.ts";
import { getTraits } from "./table.ts";

/**
 * Returns the status of a client that has no account.
 * @param fresh a temporary account that is not stored
 */
export function inspectMissingAccount(fresh: Account, command: Command, now: EpochMs): CommandResult {
  const { action } = command;
  applyRequestLimit(fresh, command, now);
  return { ...peek(fresh, "cost" in action ? action.cost : undefined, now), epoch: 0 };
}

export function applyCommand(account: Account, command: Command, now: EpochMs): CommandOutcome {
  const { reply, step } = executeOnce(account, command, now);
  const announcement = step.announcement && addRecall(step.announcement, account, command.action);
  return { reply, step: announcement === step.announcement ? step : { ...step, announcement } };
}

/** Executes a command, unless an earlier attempt of the same call has changed the account. */
function executeOnce(account: Account, command: Command, now: EpochMs): CommandOutcome {
  const { action, call } = command;
  const { handle, retry, needsDeduplication } = getTraits(action);
  if (retry === null) {
    return handle(account, command, action, now);
  }

  const record = account.executed?.find(([id]) => id === call.id);
  if (record !== undefined) {
    return retry(account, command, record[2], now);
  }
  const hasKey = "id" in action && action.id !== undefined;
  if (call.isRepeat && needsDeduplication && !hasKey && mayBeForgotten(account, call, now)) {
    return refuse("outcome-unknown");
  }

  const { reply, step } = handle(account, command, action, now);
  if (step.store && "result" in reply) {
    const { turn, found, duplicate } = reply.result;
    const outcome = action.kind === "settle" ? turn?.state === "settled" : (found ?? duplicate ?? null);
    recordExecuted(account, [call.id, call.sentAt, outcome], now);
  }
  return { reply, step };
}
