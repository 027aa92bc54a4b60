/** The fields of a row that store purchases. `stored-form.ts` writes and reads them. */
import * as v from "valibot";
import { lotsSchema } from "../../protocol/credits.ts";
import { count, flag, time } from "../../protocol/fields.ts";
import { stampSchema } from "../../protocol/manual-state.ts";
import { ledgerSchema } from "./state.ts";

export const billingFields = {
  ledger: v.exactOptional(ledgerSchema),
  topUp: v.exactOptional(
    v.object({
      amount: count,
      at: time,
      stamp: stampSchema,
      /** The part that has paid for usage. Rows from before version 0.12.0 lack it. */
      spent: v.optional(count),
      /** The latest limit above 0. */
      limit: v.optional(count),
    }),
  ),
  /** By period. With `isCleared`, the counter no longer includes it. */
  overage: v.exactOptional(v.array(v.object({ amount: count, start: time, end: time, isCleared: flag }))),
  /** For each entry of `expiredTurns`, what purchases have paid for it. */
  expiredPrepaid: v.exactOptional(v.array(count)),
};
export type BillingFields = v.InferOutput<v.ObjectSchema<typeof billingFields, undefined>>;

const periodSchema = v.object({
  start: time,
  end: time,
  /** The period's usage, with grants and leases. */
  counted: count,
  /** The part of `counted` that credits have not paid for. */
  own: count,
  /** The credits that the period has spent, in that order. */
  paid: lotsSchema,
  /** The part of `paid` that returns if quota becomes free. */
  returnable: count,
  /** The part of `paid` that is on the invoice. Rows from before version 0.12.0 lack it. */
  noted: v.optional(count),
});

/** `lots` and `owed` include reserved credits. If the account has queue slots, `holds` has the balance without them, and those of each ticket. */
export const creditRecordSchema = v.object({
  lots: lotsSchema,
  owed: count,
  stamp: stampSchema,
  imported: v.optional(v.array(count)),
  spent: v.optional(count),
  warned: v.optional(v.number()),
  skipped: v.optional(v.array(v.number())),
  /** Oldest first. The last one is the current period, unless that is in `active`. */
  periods: v.pipe(v.array(periodSchema), v.minLength(1)),
  active: v.optional(periodSchema),
  holds: v.optional(
    v.object({ lots: lotsSchema, owed: count, slots: v.array(v.strictTuple([v.string(), lotsSchema])) }),
  ),
});
export type CreditRecord = v.InferOutput<typeof creditRecordSchema>;
