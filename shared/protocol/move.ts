/** The messages with which an account moves to another address. `docs/contributing/entries.md` has the design. */

import * as v from "valibot";
import { accountAddressSchema } from "./entries.ts";
import { count, flag, list, time } from "./fields.ts";
import { policySchema } from "./policy.ts";

/** An address, with the fields that name its group in the stamps of its entries. */
export const placeSchema = v.object({
  ...accountAddressSchema.entries,
  hashId: v.string(),
  keyId: v.optional(v.string()),
});
export type Place = Readonly<v.InferOutput<typeof placeSchema>>;

/** The limits of the plans that share the account. The empty name stands for clients without a plan. */
const planLimitsSchema = v.optional(list(v.strictTuple([v.string(), count])));

const destinationSchema = v.object({
  place: placeSchema,
  policy: policySchema,
  planLimits: planLimitsSchema,
  /** Set if the destination fetches its own account back. It is the time of that account's departure. */
  recalls: v.optional(time),
});
export type Destination = Readonly<v.InferOutput<typeof destinationSchema>>;

/** An account on its way. The source stores it until the destination has confirmed it. */
export const parcelSchema = v.object({
  /** The time of the departure, which increases with each parcel from one address. */
  at: time,
  /** After this time, the destination would not recognize a second delivery, so the parcel is void. */
  until: time,
  from: placeSchema,
  to: destinationSchema,
  /** The IDs of its ban and its override. */
  entryIds: list(v.string()),
  row: v.instance(Uint8Array<ArrayBufferLike>),
});
export type Parcel = Readonly<v.InferOutput<typeof parcelSchema>>;

/** What an address keeps of an account that has left. */
export const awaySchema = v.object({
  at: time,
  from: placeSchema,
  to: placeSchema,
  /** The row has to stay until this time, because something may still be asked for here. */
  until: time,
  /** A request here needs what has left: credits, a top-up, or the count of a long window. */
  isNeeded: v.boolean(),
  /** The cost that has been counted here since. */
  added: count,
});
export type Away = Readonly<v.InferOutput<typeof awaySchema>>;

/** The fields of the command `gather`, with which an isolate names a client's earlier addresses. */
export const gatherFields = {
  place: placeSchema,
  /** With `retires`, the source's group has been unused for a day, so it keeps no copies. */
  sources: list(v.object({ ...placeSchema.entries, retires: flag })),
  planLimits: planLimitsSchema,
};

/** The commands that owners send to each other, and to themselves. */
export const moveActionSchemas = [
  /** Packs the account for this destination, unless it has left already. */
  v.object({
    kind: v.literal("depart"),
    from: placeSchema,
    to: destinationSchema,
    retires: flag,
    /** Only an earlier departure has led here. The address may have gone to another rule since. */
    checksName: flag,
  }),
  v.object({ kind: v.literal("arrive"), parcel: parcelSchema, isFinal: flag }),
  /** Tells the source that its parcel has arrived. With `leavesCredits`, the destination had no space for the credits. */
  v.object({ kind: v.literal("confirm-move"), at: time, retires: flag, leavesCredits: flag }),
  /** Makes an address the account's home again, because the account that left at this time cannot be fetched back. */
  v.object({ kind: v.literal("stay"), at: time, isGone: flag }),
] as const;
