/**
 * Commands: what people may tell an owner by hand, and what they are answered. A command may be repeated: done twice, it leaves
 * the account as it was after the first time, unless somebody was counted in between.
 */
import * as v from "valibot";
import { type DurationMs, durationMs } from "../time.ts";
import { refusalSchema } from "./asks.ts";
import { termsSchema } from "./change-fields.ts";
import { type Decoded, decode, encode } from "./codec.ts";
import type { CommandResult } from "./command-result.ts";
import { count, flag, hex, length, positive, time } from "./fields.ts";
import { policySchema } from "./policy.ts";

export type { CommandResult } from "./command-result.ts";

/**
 * How long a call by hand (a command to an owner, a look at a hub's claims) waits: longer than an object takes that
 * starts far away, shorter than a person gives up after.
 */
export const COMMAND_MAX: DurationMs = durationMs(5_000);

/**
 * Another limit for one client, until it ends or is taken back. Spending stays. `none` is as in a policy. With `byCode` a site's code gave
 * it, and it never replaces a manual override. Workers up to `a346ff38` set such a number by a command, and expect it to be announced.
 * Later ones send it with each Ask, and it is then `unannounced`.
 */
export const overrideSchema = v.object({
  limit: positive,
  until: time,
  none: flag,
  byCode: flag,
  unannounced: flag,
});
export type Override = Readonly<v.InferOutput<typeof overrideSchema>>;

const actionSchema = v.union([
  /** Tells, and changes nothing. With a cost it tells as well what became of a request of so much. */
  v.object({ kind: v.literal("peek"), cost: v.optional(positive) }),
  v.object({
    /** A new count: nothing that was granted or told before weighs any more, no block stands. */
    kind: v.literal("reset"),
    /** Its override and its readable key go, too. Nothing is kept of it but the hash, for as long as late messages may come. */
    forget: v.optional(v.literal(true)),
  }),
  /** Lets the key in again, whatever kept it out: as `reset`, at once, without asking isolates first what they have spent. */
  v.object({ kind: v.literal("unblock") }),
  /** So much less was used than was charged: never less than nothing. Done twice, it gives back twice. */
  v.object({ kind: v.literal("refund"), cost: positive }),
  /** Bars the key until then, whatever its count. It replaces a penalty or block that stands, also by a shorter one. */
  v.object({ kind: v.literal("block"), until: time }),
  /** Another limit for this key until then. A token bucket's burst changes in proportion. */
  v.object({ kind: v.literal("override"), ...overrideSchema.entries }),
  /** The rule's limit again. */
  v.object({ kind: v.literal("override"), limit: v.null(), byCode: flag }),
  v.object({
    /** Somebody asks for a turn, or comes again for it. What he is given is held until it is settled, or for `holdMs`. */
    kind: v.literal("acquire"),
    /** 16 hex digits of his own. */
    ticket: hex(16),
    cost: positive,
    /** Since he first asked. */
    waitedMs: length,
    /** So long he stands there now; 0: he does not wait. */
    waitMs: length,
    holdMs: length,
    /** There is no place for a new ticket while so many wait. Owners of the release before do not know that. */
    places: v.optional(positive),
    /** When a request came, by its isolate's clock. It only orders the line: clocks differ by less than the ways of two calls do. */
    cameAt: v.optional(time),
  }),
  /** What became of a turn: so much is charged; left out, what it held. */
  v.object({ kind: v.literal("settle"), ticket: hex(16), cost: v.optional(count) }),
]);
export type CommandAction = Readonly<v.InferOutput<typeof actionSchema>>;
export type ActionOf<Kind extends CommandAction["kind"]> = Extract<CommandAction, { readonly kind: Kind }>;

const commandSchema = v.object({
  /** Opens the account if there is none. */
  rule: policySchema,
  change: v.optional(termsSchema),
  /** As in an Ask. */
  codeLimit: v.optional(v.nullable(count)),
  key: hex(32),
  /** The readable key, only where `KEY_DISPLAY` allows it. */
  label: v.optional(v.string()),
  action: actionSchema,
});
export type Command = Readonly<v.InferOutput<typeof commandSchema>>;

const resultFields = v.object({
  rule: v.string(),
  key: v.string(),
  plan: v.exactOptional(v.string()),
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
  claimed: v.boolean(),
  claimedBy: v.string(),
  sources: count,
  blockedUntil: v.nullable(time),
  override: v.nullable(v.object({ limit: positive, until: time })),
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

/** Why a command was not carried out. */
const reasonSchema = v.picklist(["until-passed", "until-too-far", "limit-too-large"]);
export type Refusal = v.InferOutput<typeof reasonSchema>;

const replySchema = v.union([
  v.object({ result: resultSchema }),
  v.object({ error: reasonSchema }),
  /** It could not be read. */
  refusalSchema,
]);
export type CommandReply = Readonly<v.InferOutput<typeof replySchema>>;

export const encodeCommand = (command: Command, schema?: number): Uint8Array => encode(command, schema);
export const decodeCommand = (bytes: Uint8Array): Decoded<Command> => decode(commandSchema, bytes);

export const encodeCommandReply = (reply: CommandReply, schema?: number): Uint8Array => encode(reply, schema);
export const decodeCommandReply = (bytes: Uint8Array): Decoded<CommandReply> => decode(replySchema, bytes);
