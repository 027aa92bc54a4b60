/** Names the commands, and declares what a Worker does around each. The owner's half is `owner/commands/table.ts`. */

import { type ActionByKind, type Adjustment, type CommandAction, isCreditMark } from "./commands.ts";

/** The action of each command. Some kinds of action stand for several commands, which `getCommandName` tells apart. */
export type Actions = { readonly [Kind in Exclude<CommandAction["kind"], "adjust">]: ActionByKind<Kind> } & {
  readonly [Type in Adjustment["type"] | "mark-credits" as Type extends "refund"
    ? "refund-once"
    : Type]: Adjustment;
} & {
  readonly "quiet-peek": ActionByKind<"peek">;
  readonly inspect: ActionByKind<"peek">;
  readonly "inspect-transfer": ActionByKind<"peek">;
  readonly "acquire-once": ActionByKind<"acquire">;
  readonly forget: ActionByKind<"reset">;
  readonly "replace-ban": ActionByKind<"block">;
  readonly "remove-override": ActionByKind<"override">;
};

export function getCommandName(action: CommandAction): keyof Actions {
  switch (action.kind) {
    case "peek":
      if (action.isQuiet) {
        return "quiet-peek";
      }
      return action.forTransfer ? "inspect-transfer" : action.cost === undefined ? "inspect" : "peek";
    case "acquire":
      return action.id === undefined ? "acquire" : "acquire-once";
    case "reset":
      return action.forget ? "forget" : "reset";
    case "block":
      return action.keepsLonger ? "block" : "replace-ban";
    case "override":
      return action.limit === null ? "remove-override" : "override";
    case "adjust":
      return isCreditMark(action) ? "mark-credits" : action.type === "refund" ? "refund-once" : action.type;
    default:
      return action.kind;
  }
}

export interface WorkerTraits {
  /**
   * The isolate reports its usage first, unless the action is a quick peek. An inspection does not, because a report could
   * change how the client is counted.
   */
  readonly reportsUsage: boolean;
  /**
   * What the Worker does about the client's accounts under earlier ids and secrets. It `skips` them if the command concerns
   * this account alone, or the pipeline has preceded it. An `urgent` command does not wait for other owners.
   */
  readonly groups: "follows" | "skips" | "urgent";
  /** The entry that the command replaces or removes, also in those accounts. */
  readonly replaces?: "ban" | "override";
  /** It depends on the plan's quota, so under an exact quota it needs the account that another live version uses. */
  readonly usesPlan?: true;
}

const PLAIN = { reportsUsage: true, groups: "follows" } as const;
const PEEK = { ...PLAIN, groups: "skips" } as const;
const INSPECTION = { ...PLAIN, reportsUsage: false } as const;
const BAN = { ...PLAIN, replaces: "ban" } as const;
const OVERRIDE = { ...PLAIN, replaces: "override" } as const;
const BILLING = { ...PLAIN, usesPlan: true } as const;

const COMMANDS: Record<keyof Actions, WorkerTraits> = {
  peek: PEEK,
  "quiet-peek": PEEK,
  inspect: INSPECTION,
  "inspect-transfer": INSPECTION,

  acquire: PLAIN,
  "acquire-once": PLAIN,
  renew: PLAIN,
  settle: { reportsUsage: false, groups: "skips" },
  charge: BILLING,

  reset: PLAIN,
  forget: PLAIN,
  unblock: BAN,
  unban: BAN,
  // Of this ban and an earlier one, the longer one applies anyway.
  block: { ...PLAIN, groups: "urgent" },
  "replace-ban": BAN,
  override: OVERRIDE,
  "remove-override": OVERRIDE,

  refund: BILLING,
  "refund-once": BILLING,
  "refund-charge": BILLING,
  "top-up": BILLING,
  "set-count": BILLING,
  "add-credits": BILLING,
  "remove-credits": BILLING,
  "import-credits": BILLING,
  "mark-credits": BILLING,
  transfer: PLAIN,

  gather: PLAIN,
  depart: PLAIN,
  arrive: PLAIN,
  "confirm-move": PLAIN,
  stay: PLAIN,

  share: PLAIN,
  adopt: PLAIN,
  "hand-over": PLAIN,
  mirror: PLAIN,
};

export const getWorkerTraits = (action: CommandAction): WorkerTraits => COMMANDS[getCommandName(action)];
