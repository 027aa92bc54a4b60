/** The messages that move credits between two accounts. `owner/credits/transfer.ts` explains the steps. */

import * as v from "valibot";
import { NEVER } from "../time.ts";
import { lotsSchema } from "./credits.ts";
import { count, flag, list, recordsSchema, time } from "./fields.ts";
import { stampSchema } from "./manual-state.ts";

/** Locates an account, even if it is inactive. The fields are those of a hub's list entry. */
const addressSchema = v.object({ ruleVersion: v.string(), key: v.string(), stamp: stampSchema });

const transferSchema = v.object({
  id: v.string(),
  to: addressSchema,
  lots: lotsSchema,
  owed: count,
  /** Identify the balances that the credits come from. Each is the `at` of an exported entry. */
  origins: list(count),
  /** The idempotency records of the purchases, so that a payment that is sent again stays a duplicate. */
  purchases: recordsSchema,
  /** The amount of the last purchase, if no warning of `warn_remaining` has followed it. */
  unwarned: v.optional(count),
});
export type Transfer = Readonly<v.InferOutput<typeof transferSchema>>;

/** An ID consists of the source's hash and the time of the withdrawal. */
export function parseTransferId(id: string): { readonly source: string; readonly at: number } {
  const dot = id.indexOf(".");
  return { source: id.slice(0, dot), at: Number(id.slice(dot + 1)) };
}

export const transferStepSchema = v.union([
  // `staysActive` says that purchases can still reach the source.
  v.object({ type: v.picklist(["open", "withdraw"]), to: addressSchema, staysActive: flag }),
  v.object({ type: v.literal("deposit"), transfer: transferSchema }),
  v.object({ type: v.literal("confirm"), id: v.string() }),
  v.object({ type: v.picklist(["close", "mark-copy"]) }),
]);
export type TransferStep = Readonly<v.InferOutput<typeof transferStepSchema>>;

export const transferLogSchema = v.object({
  changedAt: time,
  /** Keeps the account on the hubs' lists while it has no credits. */
  stamp: stampSchema,
  /** The origins of all balances that the account has had. */
  known: list(count),
  /** The IDs of the transfers that were deposited. */
  received: list(v.string()),
  /** Credits that were withdrawn, and whose deposit is not confirmed. */
  outgoing: v.optional(transferSchema),
  /** True while a transfer to this account may be unfinished. */
  isOpen: flag,
  /** The balance when an import found that version 0.3.0 had copied it to another account, where it counts. */
  copy: v.optional(v.object({ lots: lotsSchema, owed: count })),
});
export type TransferLog = Readonly<v.InferOutput<typeof transferLogSchema>>;

/** What an export or an import needs to know about an account. */
export const transferStatusSchema = v.object({
  log: v.optional(transferLogSchema),
  /** The origins of the current balance. Two accounts share one only if the balance was copied. */
  origins: list(count),
  /** The stamp of the current balance. */
  stamp: stampSchema,
  /** The time of the last request or change. */
  usedAt: time,
  /** The credits that reservations hold. */
  held: count,
  /** Whether requests or reservations have reached the account. */
  isUsed: v.boolean(),
  /** Whether an operator has banned or suspended the client. */
  isBlocked: v.boolean(),
});
export type TransferStatus = Readonly<v.InferOutput<typeof transferStatusSchema>>;

export const UNUSED_ACCOUNT: TransferStatus = {
  origins: [],
  usedAt: NEVER,
  held: 0,
  isUsed: false,
  isBlocked: false,
};
