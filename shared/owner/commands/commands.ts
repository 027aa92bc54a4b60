/**
 * Commands on a client's account: inspect it, reset or adjust its counter, block or unblock the client, or override
 * its limit. The runtime layer stores the row before it acknowledges the command and sends the announcement.
 */

import { scaleOverride } from "../../entries/override-rate.ts";
import { FOREVER } from "../../forever.ts";
import type { CommandResult } from "../../protocol/command-result.ts";
import type {
  ActionByKind,
  Adjustment,
  Command,
  CommandAction,
  CommandRefusal,
  CommandReply,
  EntryAction,
} from "../../protocol/commands.ts";
import { isEntryAction } from "../../protocol/commands.ts";
import { getEntryId } from "../../protocol/entries.ts";
import type { StatedLimit } from "../../protocol/messages.ts";
import { getMaxLimit } from "../../rules/bounds/capacity.ts";
import type { DurationMs } from "../../time.ts";
import { after, durationMs, type EpochMs, later, NEVER } from "../../time.ts";
import { UNLIMITED } from "../../unlimited.ts";
import { type Account, getBannedUntil, type Override } from "../account.ts";
import { inspectAccount, peek } from "../account-status.ts";
import { type AnnouncementTriggers, announceIfNeeded } from "../announcements.ts";
import { getDecidingAutoBan } from "../bans/auto-ban.ts";
import { applyBan, applyOverride, forgetClient, liftBans, resetAccount } from "../bans/manual-changes.ts";
import { chargeCredits } from "../credits/credits.ts";
import { applyTransferStep } from "../credits/transfer.ts";
import { applyEntryAction } from "../entries/entry-actions.ts";
import { deleteNote } from "../entries/notes.ts";
import { type AccountStep, EMPTY_STEP, getNextWakeAt, servePending } from "../leases/lease-requests.ts";
import { acquireSlot, type QueueOutcome, refundLostSlot, settleSlot } from "../queue/queue-commands.ts";
import { noteAnchor } from "../quota/anchor.ts";
import { adoptRuleChange } from "../quota/change.ts";
import { expireOverdue } from "../quota/charges.ts";
import { getOverLimitUntil, getUsedQuota } from "../quota/quota.ts";
import { applyRequestLimit, viewAccount } from "../quota/request-limit.ts";
import {
  applyAdjustment,
  applyRefund,
  describeHoldings,
  hasOnlySetCount,
  isRefund,
  validateAmount,
} from "./adjustments.ts";
import { applyCharge, takeBackLeases, validateCharge } from "./charge.ts";
import { mayBeForgotten, recordExecuted } from "./executed-commands.ts";
import { checkIdempotencyKey } from "./idempotency.ts";
import { addRecall } from "./survey.ts";

export { inspectAccount };

/**
 * How far in the future a manual block or override may end, unless it is permanent. With the two windows that
 * follow, the row lives up to 150 days.
 */
export const BLOCK_MAX: DurationMs = durationMs(90 * 86_400_000);
export const OVERRIDE_MAX: DurationMs = durationMs(90 * 86_400_000);

/**
 * The reply to a command, and the work that precedes it. The row must be durable before the reply or the
 * announcement is sent.
 */
export interface CommandOutcome {
  readonly reply: CommandReply;
  readonly step: AccountStep;
}

/**
 * Whether a command creates an account for a client that has none. It does unless it leaves nothing to store.
 */
export function createsAccount({ action }: Command): boolean {
  const { kind } = action;
  if (kind === "override") {
    return action.limit !== null;
  }
  if (isEntryAction(action)) {
    return kind === "adopt";
  }
  return !["peek", "settle", "refund", "unban"].includes(kind) && !isForgetAction(action);
}

/**
 * Whether a second execution could change the counter again. A second reset would forgive the requests since the
 * first.
 */
const needsDeduplication = (action: CommandAction): boolean =>
  action.kind === "adjust" || action.kind === "charge"
    ? action.id === undefined
    : ["refund", "reset", "unblock"].includes(action.kind);

const isForgetAction = (action: CommandAction): boolean => action.kind === "reset" && action.forget === true;

/**
 * Returns the status of a client that has no account.
 * @param fresh a temporary account that is not stored
 */
export function inspectMissingAccount(fresh: Account, command: Command, now: EpochMs): CommandResult {
  const { action } = command;
  applyRequestLimit(fresh, command, now);
  return {
    ...peek(fresh, "cost" in action ? action.cost : undefined, now),
    epoch: 0,
    ...((["override", "unban", "refund"].includes(action.kind) || isForgetAction(action)) && {
      found: false,
    }),
    ...(action.kind === "settle" && { turn: { state: "none" as const } }),
  };
}

/** Executes a command, unless an earlier attempt of the same call has changed the account. */
export function applyCommand(account: Account, command: Command, now: EpochMs): CommandOutcome {
  const { action, call } = command;
  // A ticket has one slot, so `acquire` needs no record.
  if (action.kind === "acquire") {
    return dispatchCommand(account, command, now);
  }
  const record = account.executed?.find(([id]) => id === call.id);
  if (record !== undefined) {
    return handleRetry(account, command, record[2], now);
  }
  if (call.isRepeat && needsDeduplication(action) && mayBeForgotten(account, call, now)) {
    return refuse("outcome-unknown");
  }
  const { reply, step } = dispatchCommand(account, command, now);
  if (step.store && "result" in reply) {
    const { turn, found, duplicate } = reply.result;
    const outcome = action.kind === "settle" ? turn?.state === "settled" : (found ?? duplicate ?? null);
    recordExecuted(account, [call.id, call.sentAt, outcome], now);
  }
  return { reply, step };
}

function dispatchCommand(account: Account, command: Command, now: EpochMs): CommandOutcome {
  const { action } = command;
  switch (action.kind) {
    case "peek":
      return handlePeek(account, command, action, now);
    case "acquire":
      return handleAcquire(account, command, action, now);
    case "settle":
      return handleSettle(account, command, action, now);
    case "reset":
    case "unblock":
      return handleReset(account, command, now);
    case "unban":
      return handleUnban(account, command, now);
    case "block":
      return handleBlock(account, command, action, now);
    case "override":
      return handleOverride(account, command, scaleAction(action, account), now);
    case "refund":
      return handleRefund(account, command, action, now);
    case "adjust":
      return handleAdjustment(account, command, action, now);
    case "charge":
      return handleCharge(account, command, action, now);
    case "transfer":
      return handleTransfer(account, command, action, now);
    default:
      return handleEntryAction(account, command, action, now);
  }
}

// ── One handler per command ─────────────────────────────────────────────────────────────────────

function handlePeek(
  account: Account,
  command: Command,
  { cost, forTransfer }: ActionByKind<"peek">,
  now: EpochMs,
): CommandOutcome {
  if (forTransfer) {
    // The account may be inactive, so the command's rule may have other periods.
    expireOverdue(account, now);
    return replyUnchanged(inspectAccount(account, now));
  }
  const request = cost === undefined ? keepPlan(account, command) : command;
  if (command.rule.plan === account.policy.plan) {
    adoptRuleChange(account, command.change, now);
  }
  // Otherwise an expired reservation would be shown as held until the next lease request.
  expireOverdue(account, now);
  const result = peek(viewAccount(account, request, now), cost, now);
  const omitsPlan = result.plan === undefined && account.policy.plan !== undefined;
  const isSetCount = cost !== undefined && hasOnlySetCount(account, result.count, now);
  return replyUnchanged({ ...result, ...(omitsPlan && { omitsPlan }), ...(isSetCount && { isSetCount }) });
}

function handleAcquire(
  account: Account,
  command: Command,
  action: ActionByKind<"acquire">,
  now: EpochMs,
): CommandOutcome {
  const isLimitChanged = applyRequestLimit(account, command, now);
  const isRefunded =
    command.call.isRepeat === true && refundLostSlot(account, action, command.call.sentAt, now);
  return replyWithSlot(
    account,
    acquireSlot(account, action, command, now),
    isLimitChanged || isRefunded,
    now,
  );
}

function handleSettle(
  account: Account,
  command: Command,
  action: ActionByKind<"settle">,
  now: EpochMs,
): CommandOutcome {
  const isLimitChanged = applyRequestLimit(account, keepPlan(account, command), now);
  return replyWithSlot(account, settleSlot(account, action, now), isLimitChanged, now);
}

/** Handles `reset`, which keeps a manual ban, and `unblock`, which lifts it. */
function handleReset(account: Account, command: Command, now: EpochMs): CommandOutcome {
  const { action } = command;
  const { wasBanned, wasOverLimit } = beginChange(account, keepPlan(account, command), now);
  const wasAutoBanned = (account.autoBan?.until ?? NEVER) > now;
  const hasEffect =
    action.kind === "reset" ? wasAutoBanned || getUsedQuota(account, now).cost > 0 : wasBanned;
  const found = isForgetAction(action) || wasOverLimit || hasEffect;

  if (isForgetAction(action)) {
    forgetClient(account, now);
  } else if (action.kind === "reset") {
    noteAnchor(account, command.rule, now, true);
  } else {
    liftBans(account, now);
  }
  resetAccount(account, now);

  const effect = getBannedUntil(account) > now ? "other" : "releases";
  const buildResult = () => ({ ...inspectAccount(account, now), found });
  return commitChange(account, command, { command: effect }, buildResult, now);
}

function handleUnban(account: Account, command: Command, now: EpochMs): CommandOutcome {
  beginChange(account, keepPlan(account, command), now);
  const found = getBannedUntil(account) > now;
  liftBans(account, now);
  const buildResult = () => ({ ...inspectAccount(account, now), found });
  // This is announced even without a ban, so that a repeat reaches hubs that missed the first announcement.
  return commitChange(account, command, { command: found ? "unbans" : "other" }, buildResult, now);
}

function handleBlock(
  account: Account,
  command: Command,
  action: ActionByKind<"block">,
  now: EpochMs,
): CommandOutcome {
  const error = validateEndTime(action.until, BLOCK_MAX, now);
  if (error !== undefined) {
    return refuse(error);
  }
  const before = beginChange(account, keepPlan(account, command), now);
  const buildResult = () => inspectAccount(account, now);
  // An import can set an entry again that has been lifted.
  deleteNote(account, getEntryId("ban", action));
  if (!applyBan(account, action)) {
    return confirmUnchanged(buildResult());
  }
  const effect = isReleased(account, before, now) ? "releases" : getBanEffect(account, now);
  return commitChange(account, command, { command: effect }, buildResult, now);
}

function handleOverride(
  account: Account,
  command: Command,
  action: ActionByKind<"override">,
  now: EpochMs,
): CommandOutcome {
  const error = action.limit === null ? undefined : validateOverride(account, action, now);
  if (error !== undefined) {
    return refuse(error);
  }
  const before = beginChange(account, keepPlan(account, command), now);
  const removal = action.limit === null && {
    found: account.override !== undefined && account.override.byCode !== true,
  };
  const buildResult = () => ({ ...inspectAccount(account, now), ...removal });
  // The account stores a limit from code in the same field, and a manual removal must keep it.
  if (removal && !removal.found) {
    return confirmUnchanged(buildResult());
  }
  if (action.limit !== null) {
    deleteNote(account, getEntryId("override", action));
  }
  applyOverride(account, action, now);
  const effect = isReleased(account, before, now) ? "releases" : "other";
  return commitChange(account, command, { command: effect }, buildResult, now);
}

function handleRefund(
  account: Account,
  command: Command,
  { cost }: ActionByKind<"refund">,
  now: EpochMs,
): CommandOutcome {
  const before = beginChange(account, keepPlan(account, command), now);
  return commitRefund(
    account,
    command,
    before,
    detectNoChange(account, now, () => applyRefund(account, cost, now)),
    now,
  );
}

function handleCharge(
  account: Account,
  command: Command,
  { amount, isDuplicate }: ActionByKind<"charge">,
  now: EpochMs,
): CommandOutcome {
  if (isDuplicate || amount === 0) {
    beginChange(account, keepLimitAndAnchor(command), now);
    return confirmUnchanged({ ...peek(account, 1, now), ...(isDuplicate && { duplicate: true }) });
  }
  const error = validateCharge(account, amount, now);
  if (error !== undefined) {
    return refuse(error);
  }

  // A background job may not know the client's plan.
  beginChange(account, command.codeLimit === undefined ? keepPlan(account, command) : command, now);
  applyCharge(account, amount, now);
  const buildResult = (): CommandResult => ({ ...peek(account, 1, now), turn: { state: "settled" } });
  return commitChange(account, command, { isRevocation: takeBackLeases(account, now) }, buildResult, now);
}

function handleTransfer(
  account: Account,
  command: Command,
  { step }: ActionByKind<"transfer">,
  now: EpochMs,
): CommandOutcome {
  beginChange(account, keepLimitAndAnchor(command), now);
  const error = applyTransferStep(account, step, now);
  if (error !== undefined) {
    return refuse(error);
  }
  return commitChange(account, command, { command: "other" }, () => inspectAccount(account, now), now);
}

function handleEntryAction(
  account: Account,
  command: Command,
  action: EntryAction,
  now: EpochMs,
): CommandOutcome {
  beginChange(account, keepLimitAndAnchor(command), now);
  const effect = applyEntryAction(account, action, now);
  const buildResult = () => ({ ...inspectAccount(account, now), found: effect !== "none" });
  if (effect === "none") {
    return replyUnchanged(buildResult());
  }
  return effect === "stored"
    ? confirmUnchanged(buildResult())
    : commitChange(account, command, { command: effect }, buildResult, now);
}

function handleAdjustment(
  account: Account,
  command: Command,
  action: Adjustment,
  now: EpochMs,
): CommandOutcome {
  const keyStatus = checkIdempotencyKey(account, action, now);
  if (keyStatus === "duplicate") {
    return handleDuplicate(account, command, action, now);
  }
  // An adjustment with a limit from code stands for a request, so it knows the client's plan.
  const isRequest = !isRefund(action) && command.codeLimit !== undefined;
  const request = isRequest ? command : keepPlan(account, command);
  // `viewAccount` would miss a temporary change that arrives with this command.
  const view = { ...account };
  applyRequestLimit(view, request, now);
  const error = keyStatus ?? validateAmount(view, action, now);
  if (error !== undefined) {
    return refuse(error);
  }
  const before = beginChange(account, request, now);
  if (action.type === "set-count") {
    noteAnchor(account, command.rule, now, true);
  }
  const effect = detectNoChange(account, now, () => applyAdjustment(account, action, now));
  if (isRefund(action)) {
    return commitRefund(account, command, before, effect, now);
  }
  const buildResult = () => ({ ...peek(account, 1, now), ...(action.type === "remove-credits" && effect) });
  return commitChange(account, command, { command: "other" }, buildResult, now);
}

/**
 * Handles an adjustment that was applied before. It is announced again, because the owner may have crashed before it
 * announced the first call.
 */
function handleDuplicate(
  account: Account,
  command: Command,
  action: Adjustment,
  now: EpochMs,
): CommandOutcome {
  const before = beginChange(account, keepLimitAndAnchor(command), now);
  const triggers = isRefund(action) ? getRefundTriggers(account, before, now) : { command: "other" as const };
  return commitChange(account, command, triggers, () => ({ ...peek(account, 1, now), duplicate: true }), now);
}

/**
 * Replies to a command that was executed, but whose reply was lost. Its announcement may have been lost too, so it is
 * sent again.
 * @param outcome see `ExecutedCommand`
 */
function handleRetry(
  account: Account,
  command: Command,
  outcome: boolean | null,
  now: EpochMs,
): CommandOutcome {
  const { action } = command;
  if (action.kind === "settle") {
    return replyUnchanged({ ...inspectAccount(account, now), turn: { state: outcome ? "settled" : "none" } });
  }
  const { wasOverLimit, wasBanned } = beginChange(account, keepLimitAndAnchor(command), now);
  if (action.kind === "charge") {
    const buildResult = () => ({ ...peek(account, 1, now), ...(outcome && { duplicate: true }) });
    return commitChange(account, command, { isRevocation: takeBackLeases(account, now) }, buildResult, now);
  }
  let effect: AnnouncementTriggers["command"] = "other";
  // A later command or later requests may have undone the change.
  if (action.kind === "block" && wasBanned) {
    effect = getBanEffect(account, now);
  } else if (action.kind === "unban" && outcome && !wasBanned) {
    effect = "unbans";
  } else if (isReleaseAction(action) && !wasBanned && !wasOverLimit) {
    effect = "releases";
  }
  const refunds = action.kind === "refund" || (action.kind === "adjust" && isRefund(action));
  const buildResult = (): CommandResult =>
    refunds || action.kind === "adjust"
      ? {
          ...peek(refunds ? viewAccount(account, command, now) : account, 1, now),
          ...(outcome && { duplicate: true }),
          ...(outcome === false && { found: false }),
        }
      : { ...inspectAccount(account, now), ...(outcome !== null && { found: outcome }) };
  return commitChange(account, command, { command: effect }, buildResult, now);
}

// ── Steps that the handlers share ───────────────────────────────────────────────────────────────

/** A command that does not stand for a request does not know the client's plan, so it must not replace the plan. */
const keepPlan = ({ policy }: Account, command: Command): StatedLimit =>
  command.rule.plan === policy.plan ? command : { ...command, keepsLimit: true };

/** A repeated command may arrive late, so the plan and the anchor that it states may be outdated. */
const keepLimitAndAnchor = (command: Command): StatedLimit => ({
  ...command,
  rule: { ...command.rule, calendar: undefined },
  keepsLimit: true,
});

/** A command by hash can reach an account under an earlier id of its rule. */
const scaleAction = (action: ActionByKind<"override">, { policy }: Account): ActionByKind<"override"> =>
  (action.limit !== null && scaleOverride(action, policy)) || action;

const refuse = (error: CommandRefusal): CommandOutcome => ({ reply: { error }, step: EMPTY_STEP });

const replyUnchanged = (result: CommandResult): CommandOutcome => ({ reply: { result }, step: EMPTY_STEP });

/**
 * Replies to a command that found its change already made. A replaced instance of the owner may see an outdated
 * account, and only a write reveals that. Without it, the caller would be told of a change that never happened.
 */
const confirmUnchanged = (result: CommandResult): CommandOutcome => ({
  reply: { result },
  step: { ...EMPTY_STEP, store: true },
});

const replyWithSlot = (
  account: Account,
  { step, slotResult }: QueueOutcome,
  isChanged: boolean,
  now: EpochMs,
): CommandOutcome => ({
  reply: { result: { ...inspectAccount(account, now), turn: slotResult } },
  step: { ...step, store: step.store || isChanged },
});

/** The state of an account just before a command changes it. */
interface StateBeforeChange {
  readonly hadCredits: boolean;
  readonly wasOverLimit: boolean;
  readonly wasBanned: boolean;
}

/** Brings the account up to date before a command changes it. */
function beginChange(account: Account, request: StatedLimit, now: EpochMs): StateBeforeChange {
  applyRequestLimit(account, request, now);
  expireOverdue(account, now);
  chargeCredits(account, now);
  return {
    hadCredits: account.credits !== undefined,
    wasOverLimit: getOverLimitUntil(account, now) > now,
    wasBanned: getBannedUntil(account) > now,
  };
}

/**
 * Stores and announces a change, and serves the lease requests that were waiting.
 * @param triggers what to announce, or `undefined` for nothing
 * @param buildResult is called after the announcement, which may claim the client, and before any new grant
 */
function commitChange(
  account: Account,
  { action, label }: Command,
  triggers: AnnouncementTriggers | undefined,
  buildResult: () => CommandResult,
  now: EpochMs,
): CommandOutcome {
  account.label = isForgetAction(action) ? undefined : (account.label ?? label);
  account.version += 1;
  account.commandedAt = now;
  // Under a limit of 0 even an erased client is over its limit, and hubs would list it until the window ends.
  const until = isForgetAction(action) ? NEVER : undefined;
  const announced = triggers === undefined ? undefined : announceIfNeeded(account, triggers, now, until);
  const result = buildResult();
  // Pending lease requests may now fit, or can now be rejected.
  const served = getNextWakeAt(account) === NEVER ? EMPTY_STEP : servePending(account, now);
  const announcement = served.announcement ?? announced;
  return {
    reply: { result },
    step: { ...served, store: true, announcement: announcement && addRecall(announcement, account, action) },
  };
}

/**
 * Whether a change has let a blocked client in again. After the announcement of a release, isolates report the full
 * quota as remaining. That would be wrong after a top-up, a set count or an unban, so those are never a release.
 */
function isReleased(account: Account, { wasOverLimit, wasBanned }: StateBeforeChange, now: EpochMs): boolean {
  const wasBlocked = wasOverLimit || (wasBanned && getBannedUntil(account) <= now);
  return wasBlocked && getOverLimitUntil(account, now) <= now;
}

/**
 * Hubs store an announcement of the kind `blocks` until the end that it states. Under a longer automatic ban, that is
 * not the end of the manual one.
 */
const getBanEffect = (account: Account, now: EpochMs): "blocks" | "other" =>
  getDecidingAutoBan(account, now) === undefined ? "blocks" : "other";

/** Makes a change, and returns `found: false` if the client's usage and credits are the same afterwards. */
function detectNoChange(account: Account, now: EpochMs, change: () => void): Pick<CommandResult, "found"> {
  const before = describeHoldings(account, now);
  change();
  return describeHoldings(account, now) === before ? { found: false } : {};
}

function commitRefund(
  account: Account,
  command: Command,
  before: StateBeforeChange,
  effect: Pick<CommandResult, "found">,
  now: EpochMs,
): CommandOutcome {
  // A refund does not replace the client's plan, but its reply describes the plan that it names, if any.
  const request = command.codeLimit === undefined ? keepPlan(account, command) : command;
  const buildResult = () => ({ ...peek(viewAccount(account, request, now), 1, now), ...effect });
  return commitChange(account, command, getRefundTriggers(account, before, now), buildResult, now);
}

function getRefundTriggers(
  account: Account,
  before: StateBeforeChange,
  now: EpochMs,
): AnnouncementTriggers | undefined {
  // Returned credits change the limit that isolates report.
  if (before.hadCredits) {
    return { command: "other" };
  }
  if (isReleased(account, before, now)) {
    return { command: "releases" };
  }
  // Any other refund matters only to isolates that reject the client. They may have cached the retry time of a large
  // cost, or a block under another limit than the refund's, so the refund's own result cannot tell whether it ends.
  const { sentOverLimitUntil, bannedUntil } = account.announced;
  if (later(account.costDeniedUntil, sentOverLimitUntil) > now) {
    return { command: "other" };
  }
  return bannedUntil > now ? {} : undefined;
}

/** Whether an action only reads an account for display. */
export const isInspection = (action?: CommandAction): boolean =>
  action?.kind === "peek" && action.cost === undefined;

/** Whether an action clears the client's counter and its automatic ban. */
export const isReleaseAction = ({ kind }: CommandAction): boolean => kind === "reset" || kind === "unblock";

function validateEndTime(until: EpochMs, maxMs: DurationMs, now: EpochMs): CommandRefusal | undefined {
  // A command that arrives this late would cancel commands that were issued after it.
  if (until <= now) {
    return "until-passed";
  }
  return until > after(now, maxMs) && until !== FOREVER ? "until-too-far" : undefined;
}

function validateOverride(
  { policy }: Account,
  { limit, until }: Override,
  now: EpochMs,
): CommandRefusal | undefined {
  const isTooLarge = limit !== UNLIMITED && limit > getMaxLimit(policy, policy.grid.lengthMs);
  return validateEndTime(until, OVERRIDE_MAX, now) ?? (isTooLarge ? "limit-too-large" : undefined);
}
