/**
 * The commands that an owner accepts, and their replies. A command carries the ID of its call, by which the owner
 * recognizes a retry (`owner/executed-commands.ts`).
 */

import * as v from "valibot";
import { type DurationMs, durationMs } from "../time.ts";
import { changeTermsSchema } from "./change-fields.ts";
import { type Decoded, decode, encode } from "./codec.ts";
import type { CommandResult } from "./command-result.ts";
import { lotsSchema } from "./credits.ts";
import { count, flag, hex, length, positive, time } from "./fields.ts";
import { refusalSchema } from "./lease-codec.ts";
import { stampSchema } from "./manual-state.ts";
import { announcementsSchema } from "./messages.ts";
import { encodePolicy, policySchema } from "./policy.ts";
import { transferStatusSchema, transferStepSchema } from "./transfer.ts";

export type { CommandResult } from "./command-result.ts";

/**
 * The timeout of a manual call, such as a command to an owner or a query for a hub's claims. It is longer
 * than the cold start of a distant Durable Object, and shorter than a person is willing to wait.
 */
export const COMMAND_TIMEOUT: DurationMs = durationMs(5_000);

/** The longest time that a caller can wait for a queue slot. */
export const SLOT_WAIT_MAX: DurationMs = durationMs(900_000);

/** The usual wait for a slot within one call. A call that waits longer gets a longer timeout. */
export const LONG_POLL: DurationMs = durationMs(COMMAND_TIMEOUT - 2_000);

/**
 * Returns the `waitMs` of a caller's next `acquire`. The last two calls share the remaining time. Otherwise it could
 * run out between two calls, and the owner would not know that the caller has left.
 */
export const getLongPollWait = (remainingMs: DurationMs, pollMs: number = LONG_POLL): DurationMs =>
  remainingMs <= pollMs ? remainingMs : durationMs(Math.min(pollMs, Math.floor(remainingMs / 2)));

/**
 * A different limit for one client, until it expires or is removed. The client's usage is kept. `none` marks
 * a limit of 0, as in a policy.
 *
 * `byCode` marks a limit from the Worker's code, which never replaces a manual override. Workers up to
 * version 0.1.0 set such a limit with a command, and expect it to be announced. Later releases send it with each
 * lease request, and it is then marked `unannounced`.
 */
export const overrideSchema = v.object({
  limit: positive,
  until: time,
  none: flag,
  byCode: flag,
  unannounced: flag,
  stamp: stampSchema,
});
export type Override = Readonly<v.InferOutput<typeof overrideSchema>>;

/**
 * An owner remembers an idempotency key for this long, or until the period ends. Payment providers resend
 * events for up to 30 days.
 */
export const IDEMPOTENCY_TTL: DurationMs = durationMs(35 * 86_400_000);
/**
 * The maximum number of idempotency keys per client and type of adjustment. Each takes about 45 bytes of the
 * client's row.
 */
export const IDEMPOTENCY_KEYS_MAX = 1_000;
export const IDEMPOTENCY_KEY_LENGTH_MAX = 255;

const actionSchema = v.union([
  /**
   * Returns the status and changes nothing. With a cost, it also returns the decision that a request of that
   * cost would get. With `forTransfer`, the reply has the field `transfer`.
   */
  v.object({ kind: v.literal("peek"), cost: v.optional(positive), forTransfer: flag }),
  /** One step of a move of credits. Owners up to version 0.3.0 refuse it. */
  v.object({ kind: v.literal("transfer"), step: transferStepSchema }),
  v.object({
    /** Resets the counter: earlier grants and reported usage no longer count, and any block is lifted. */
    kind: v.literal("reset"),
    /**
     * Also removes the override and the readable key. Only the hash is retained, for as long as late messages
     * may arrive.
     */
    forget: v.optional(v.literal(true)),
  }),
  /**
   * Allows the key again, whatever blocked it. Works like `reset`, but immediately, without first collecting
   * usage from the isolates.
   */
  v.object({ kind: v.literal("unblock") }),
  /** Lifts a manual or automatic ban, and resets the escalation. The counter and the limit stay as they are. */
  v.object({ kind: v.literal("unban") }),
  /** Subtracts this cost from the usage, but not below 0. Not idempotent: a repeat refunds the cost again. */
  v.object({ kind: v.literal("refund"), cost: positive }),
  /**
   * Adjusts the quota (`owner/adjustments.ts`). `id` is the hash of an idempotency key. A refund with such a
   * key uses this kind too, because an older owner would ignore the key in a `refund`, whereas it refuses an
   * unknown kind. For the same reason, each use of a newer field has its own type.
   */
  v.object({
    kind: v.literal("adjust"),
    type: v.picklist([
      "top-up",
      "set-count",
      "refund",
      "refund-charge",
      "add-credits",
      "remove-credits",
      "import-credits",
    ]),
    amount: count,
    id: v.optional(hex(16)),
    /** For `refund-charge`: when the cost was charged. */
    chargedAt: v.optional(time),
    /** For `add-credits` and `remove-credits`. Without it, the credits never expire. */
    expiresAt: v.optional(time),
    /** For `import-credits`: the exported credits. `amount` is then what the client owes. */
    lots: v.optional(lotsSchema),
    /** For a change of the credits. */
    stamp: stampSchema,
  }),
  /**
   * Bans the key until this time, whatever its counter. Replaces a current ban or block, even a longer one,
   * unless `keepsLonger` is set. Owners of older releases ignore that field.
   */
  v.object({ kind: v.literal("block"), until: time, keepsLonger: flag, stamp: stampSchema }),
  /** Overrides the key's limit until `until`. A token bucket's burst changes in proportion. */
  v.object({ kind: v.literal("override"), ...overrideSchema.entries }),
  /** Removes the override, so that the rule's limit applies again. */
  v.object({ kind: v.literal("override"), limit: v.null(), byCode: flag }),
  v.object({
    /**
     * Requests a queue slot, or polls for it. A granted slot is reserved until it is settled, or for
     * `holdMs`.
     */
    kind: v.literal("acquire"),
    /** 16 hex digits, chosen by the caller. */
    ticket: hex(16),
    cost: positive,
    /** The time since the caller's first attempt. */
    waitedMs: length,
    /** How long the caller waits in this call. 0 means that it does not wait. */
    waitMs: length,
    /** How long the caller waits in this and all later calls. Versions up to 0.3.0 neither send nor read it. */
    remainingMs: v.optional(length),
    /** The caller leaves unless it gets its slot now. The owner sets this itself, at the end of the last call. */
    leaves: flag,
    holdMs: length,
    /** The cost counts from the grant instead of the settlement. Owners up to version 0.3.0 ignore it. */
    countsFromGrant: flag,
    /**
     * The maximum queue length: a new ticket is refused while this many callers wait. Owners before version
     * 0.1.0 ignore it.
     */
    places: v.optional(positive),
    /**
     * When the request arrived, by its isolate's clock. It is only used to order the queue: clocks differ by
     * less than the latencies of two calls do.
     */
    cameAt: v.optional(time),
    /**
     * The owner records the settled cost in the usage records of this rule and key. With `shadow`, it does so
     * even if it grants no slot. Older owners ignore the field.
     */
    usage: v.optional(v.object({ rule: v.string(), key: hex(16), shadow: v.boolean() })),
  }),
  /** Settles a queue slot and charges `cost`, which defaults to the reserved cost. */
  v.object({
    kind: v.literal("settle"),
    ticket: hex(16),
    cost: v.optional(count),
    /**
     * When the slot was settled, by the isolate's clock. An owner whose clock lags waits for that time. Older
     * owners ignore it.
     */
    sentAt: v.optional(time),
  }),
]);
export type CommandAction = Readonly<v.InferOutput<typeof actionSchema>>;
export type ActionByKind<Kind extends CommandAction["kind"]> = Extract<
  CommandAction,
  { readonly kind: Kind }
>;

export type Adjustment = ActionByKind<"adjust">;

/** Whether an action adds or removes credits. */
export const changesCredits = (action: CommandAction): boolean =>
  action.kind === "transfer" || (action.kind === "adjust" && action.type.endsWith("-credits"));

/** Whether an action only stores the idempotency key of a change that another counter gets (`worker/api/deposit.ts`). */
export const isCreditMark = (action: CommandAction): boolean =>
  action.kind === "adjust" && changesCredits(action) && action.id !== undefined && action.amount === 0;

/**
 * Whether a second execution could change the counter again. A second reset would forgive the requests since the
 * first.
 */
export const needsDeduplication = (action: CommandAction): boolean =>
  action.kind === "adjust" ? action.id === undefined : ["refund", "reset", "unblock"].includes(action.kind);

/** `id` and `sentAt` are the same in all attempts of a call. */
const callSchema = v.object({ id: hex(16), sentAt: time, isRepeat: flag });
export type CommandCall = Readonly<v.InferOutput<typeof callSchema>>;

const commandSchema = v.object({
  /** The policy from which the account is created if there is none. */
  rule: policySchema,
  change: v.optional(changeTermsSchema),
  /** The same as in a lease request. */
  codeLimit: v.optional(v.nullable(count)),
  keepsLimit: flag,
  key: hex(32),
  /** The readable key, only where `KEY_DISPLAY` allows it. */
  label: v.optional(v.string()),
  action: actionSchema,
  /** Versions up to 0.3.0 neither send nor read it. */
  call: v.optional(callSchema),
  /**
   * The owner returns its announcements in `news` instead of sending them. An import sends those of many
   * owners in one call per hub.
   */
  returnsNews: flag,
});
export type Command = Readonly<v.InferOutput<typeof commandSchema>>;

const resultFields = v.object({
  rule: v.string(),
  key: v.string(),
  plan: v.exactOptional(v.string()),
  omitsPlan: v.exactOptional(v.boolean()),
  epoch: count,
  window: count,
  count,
  lent: v.exactOptional(count),
  reserved: v.exactOptional(count),
  busy: v.exactOptional(v.boolean()),
  limit: positive,
  none: v.exactOptional(v.boolean()),
  remaining: v.exactOptional(count),
  retryAt: v.exactOptional(v.nullable(time)),
  resetAt: time,
  periodStart: v.exactOptional(time),
  claimed: v.boolean(),
  claimedBy: v.string(),
  sources: count,
  blockedUntil: v.nullable(time),
  bannedUntil: v.exactOptional(v.nullable(time)),
  override: v.nullable(v.object({ limit: positive, until: time })),
  topUp: v.exactOptional(positive),
  credits: v.exactOptional(v.number()),
  creditQuota: v.exactOptional(count),
  creditsSpent: v.exactOptional(count),
  creditLots: v.exactOptional(lotsSchema),
  duplicate: v.exactOptional(v.boolean()),
  found: v.exactOptional(v.boolean()),
  everywhereBy: v.exactOptional(time),
  turn: v.exactOptional(
    v.object({
      state: v.picklist(["held", "waits", "settled", "none"]),
      retryAt: v.exactOptional(time),
    }),
  ),
});

const resultSchema = v.pipe(
  resultFields,
  v.transform(({ none = false, ...result }): CommandResult => {
    const { override } = result;
    return none ? { ...result, limit: 0, override: override && { ...override, limit: 0 } } : result;
  }),
);

/** Why a command was refused. */
const reasonSchema = v.picklist([
  "until-passed",
  "until-too-far",
  "limit-too-large",
  "top-up-too-large",
  "credits-too-large",
  "credits-expired",
  "too-many-lots",
  "count-too-large",
  "key-reused",
  "too-many-keys",
  /** The owner cannot tell whether it has executed an earlier attempt. */
  "outcome-unknown",
]);
export type CommandRefusal = v.InferOutput<typeof reasonSchema>;

const replySchema = v.union([
  v.object({
    result: resultSchema,
    news: v.optional(announcementsSchema),
    transfer: v.optional(transferStatusSchema),
    /** After a reset or an unban: the client's `CounterLink`s, to which the caller sends the same command. */
    links: v.optional(v.array(v.object({ rule: v.string(), hash: v.string() }))),
  }),
  v.object({ error: reasonSchema }),
  /** The command could not be decoded. */
  refusalSchema,
]);
export type CommandReply = Readonly<v.InferOutput<typeof replySchema>>;

export const encodeCommand = (command: Command, schema?: number): Uint8Array =>
  encode({ ...command, rule: encodePolicy(command.rule, null) }, schema);

/** Encodes a command so that owners up to version 0.3.0, which would not recognize its retry, refuse it as malformed. */
export const encodeGuardedCommand = (command: Command): Uint8Array =>
  encode({ guarded: { ...command, rule: encodePolicy(command.rule, null) } });

const frameSchema = v.union([
  commandSchema,
  v.pipe(
    v.object({ guarded: commandSchema }),
    v.transform(({ guarded }) => guarded),
  ),
]);
export const decodeCommand = (bytes: Uint8Array): Decoded<Command> => decode(frameSchema, bytes);

export const encodeCommandReply = (reply: CommandReply, schema?: number): Uint8Array => encode(reply, schema);
export const decodeCommandReply = (bytes: Uint8Array): Decoded<CommandReply> => decode(replySchema, bytes);
