/**
 * Declares the owner's commands. To add one, add its fields to `protocol/command-schema.ts`, its handler to `handlers.ts`, and
 * its row here.
 */

import type { CommandResult } from "../../protocol/command-result.ts";
import {
  type ActionByKind,
  type Adjustment,
  type Command,
  type CommandAction,
  type CommandReply,
  isCreditMark,
} from "../../protocol/commands.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { getTransferStatus } from "../credits/transfer.ts";
import { describeEntries } from "../entries/share.ts";
import * as handlers from "./handlers.ts";
import {
  type RetryHandler,
  retryAdjustment,
  retryBlock,
  retryChange,
  retryCharge,
  retryRefund,
  retryReset,
  retrySettle,
  retryUnban,
} from "./retries.ts";
import type { CommandOutcome } from "./steps.ts";

export interface CommandTraits<Action = CommandAction> {
  readonly handle: (account: Account, command: Command, action: Action, now: EpochMs) => CommandOutcome;
  /** Replies to the retry of a call that has changed the account. With `null`, a retry is executed again. */
  readonly retry: RetryHandler | null;
  /** A second execution would change the counter again, unless the command has an idempotency key. */
  readonly needsDeduplication: boolean;
  /** For a client without an account: the command creates one, or only adds these fields to an empty result. */
  readonly withoutAccount: "creates" | Partial<CommandResult>;
  /**
   * Whether isolates first report their usage (`survey.ts`). A `passive` survey changes nothing, and one `for-refund` runs only
   * if the owner knows less usage than the command refunds.
   */
  readonly survey: "none" | "ordinary" | "passive" | "for-refund";
  /** Its announcements ask every isolate to return its lease. */
  readonly recallsLeases: boolean;
  /**
   * Its effect on the hubs' lists of bans, overrides and credits. An announcement that `changes` them is repeated until all
   * hubs have it. A command that `sets` an entry is also announced if it changes nothing, so that a repeat repairs a hub.
   */
  readonly lists: "none" | "changes" | "sets";
  /** The reply waits until isolates have received the announcement. */
  readonly awaitsDelivery: boolean;
  /** The reply says when the change applies everywhere, and names the client's linked counters. */
  readonly liftsBan: boolean;
  /** Returns the fields that the reply has beside its result. */
  readonly describe: ((account: Account | undefined, now: EpochMs) => ReplyFields) | null;
}

type ReplyFields = Omit<Extract<CommandReply, { readonly result: unknown }>, "result">;

/** The action of each command. Some kinds of action stand for several commands, which `getCommandName` tells apart. */
type Actions = { readonly [Kind in Exclude<CommandAction["kind"], "adjust">]: ActionByKind<Kind> } & {
  readonly [Type in Adjustment["type"] | "mark-credits" as Type extends "refund"
    ? "refund-once"
    : Type]: Adjustment;
} & {
  readonly inspect: ActionByKind<"peek">;
  readonly "inspect-transfer": ActionByKind<"peek">;
  readonly forget: ActionByKind<"reset">;
  readonly "remove-override": ActionByKind<"override">;
};

export function getCommandName(action: CommandAction): keyof Actions {
  switch (action.kind) {
    case "peek":
      return action.forTransfer ? "inspect-transfer" : action.cost === undefined ? "inspect" : "peek";
    case "reset":
      return action.forget ? "forget" : "reset";
    case "override":
      return action.limit === null ? "remove-override" : "override";
    case "adjust":
      return isCreditMark(action) ? "mark-credits" : action.type === "refund" ? "refund-once" : action.type;
    default:
      return action.kind;
  }
}

const NOT_FOUND = { found: false } as const;

const describeTransfer = (account: Account | undefined, now: EpochMs): ReplyFields => ({
  transfer: getTransferStatus(account, now),
});

const describeShared = (account: Account | undefined, now: EpochMs): ReplyFields => ({
  ...describeTransfer(account, now),
  entries: describeEntries(account, now),
});

/** What the commands that change an account have in common, unless their rows say otherwise. */
const CHANGE = {
  retry: retryChange,
  needsDeduplication: false,
  withoutAccount: "creates",
  survey: "none",
  recallsLeases: false,
  lists: "none",
  awaitsDelivery: true,
  liftsBan: false,
  describe: null,
} as const;

const READ = {
  ...CHANGE,
  handle: handlers.handlePeek,
  retry: null,
  withoutAccount: {},
  awaitsDelivery: false,
} as const;
/** A second reset would forgive the requests since the first. */
const RESET = {
  ...CHANGE,
  retry: retryReset,
  needsDeduplication: true,
  lists: "changes",
  liftsBan: true,
} as const;
const ADJUSTMENT = {
  ...CHANGE,
  handle: handlers.handleAdjustment,
  retry: retryAdjustment,
  needsDeduplication: true,
  survey: "ordinary",
} as const;
const REFUND = { ...ADJUSTMENT, retry: retryRefund, survey: "for-refund" } as const;
const CREDITS = { ...ADJUSTMENT, lists: "sets" } as const;
const ENTRIES = {
  ...CHANGE,
  handle: handlers.handleEntryAction,
  withoutAccount: {},
  lists: "changes",
} as const;

const COMMANDS: { readonly [Name in keyof Actions]: CommandTraits<Actions[Name]> } = {
  peek: { ...READ, survey: "ordinary" },
  inspect: { ...READ, survey: "passive" },
  "inspect-transfer": { ...READ, survey: "passive", describe: describeTransfer },

  // A ticket has one slot, so a repeated `acquire` needs no record.
  acquire: { ...CHANGE, handle: handlers.handleAcquire, retry: null, awaitsDelivery: false },
  settle: {
    ...CHANGE,
    handle: handlers.handleSettle,
    retry: retrySettle,
    withoutAccount: { turn: { state: "none" } },
    awaitsDelivery: false,
  },
  // A charge is never rejected, so it needs no survey. Its caller's next request must not use a lease that it has taken.
  charge: { ...CHANGE, handle: handlers.handleCharge, retry: retryCharge, needsDeduplication: true },

  reset: { ...RESET, handle: handlers.handleReset, survey: "ordinary" },
  forget: { ...RESET, handle: handlers.handleForget, withoutAccount: NOT_FOUND, survey: "ordinary" },
  unblock: { ...RESET, handle: handlers.handleUnblock },
  unban: {
    ...RESET,
    handle: handlers.handleUnban,
    retry: retryUnban,
    needsDeduplication: false,
    withoutAccount: NOT_FOUND,
  },
  // The owner already rejects any lease request that arrives before the announcement of a ban.
  block: { ...CHANGE, handle: handlers.handleBlock, retry: retryBlock, lists: "sets", awaitsDelivery: false },
  override: { ...CHANGE, handle: handlers.handleOverride, lists: "sets" },
  "remove-override": { ...CHANGE, handle: handlers.handleOverride, withoutAccount: NOT_FOUND, lists: "sets" },

  refund: { ...REFUND, handle: handlers.handleRefund, withoutAccount: NOT_FOUND },
  "refund-once": REFUND,
  "refund-charge": REFUND,
  "top-up": ADJUSTMENT,
  "set-count": { ...ADJUSTMENT, recallsLeases: true },
  "add-credits": CREDITS,
  "remove-credits": CREDITS,
  "import-credits": CREDITS,
  "mark-credits": { ...CREDITS, survey: "none", awaitsDelivery: false },
  transfer: { ...CHANGE, handle: handlers.handleTransfer, lists: "sets", describe: describeTransfer },

  share: { ...ENTRIES, describe: describeShared },
  adopt: { ...ENTRIES, withoutAccount: "creates", awaitsDelivery: false, describe: describeShared },
  "hand-over": ENTRIES,
  mirror: ENTRIES,
};

export const getTraits = (action: CommandAction): CommandTraits =>
  COMMANDS[getCommandName(action)] as CommandTraits;

/** Whether an action only reads an account for display. */
export const isInspection = (action?: CommandAction): boolean =>
  action !== undefined && getTraits(action).survey === "passive";
