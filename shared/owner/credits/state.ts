/** The credits of an account, as they are kept in memory and in its row. `credits.ts` changes them. */

import * as v from "valibot";
import { lotsSchema } from "../../protocol/credits.ts";
import { count, time } from "../../protocol/fields.ts";
import type { Stamp } from "../../protocol/list-entries.ts";
import { stampSchema } from "../../protocol/manual-state.ts";
import type { Balance } from "./balance.ts";

export const periodSchema = v.object({
  start: time,
  end: time,
  /** The period's own limit, as of the last charge. */
  limit: count,
  /** The usage that is in the log. After the period's end, this field replaces the log. */
  logged: count,
  /** The usage that is paid for: `logged` plus grants and leases, as of the last charge. */
  counted: count,
  /** The part of `counted` that is leased, and not known to be spent. */
  leased: count,
  /** The part of `counted` that credits have not paid for. */
  own: count,
  /** The credits that the period has spent, in the order in which it spent them. */
  paid: lotsSchema,
  /** The part of `paid` that returns if grants or leases turn out to be unused. */
  returnable: count,
  /** The sum of `paid` that `billing/payments.ts` has noted. Rows from before version 0.12.0 lack it. */
  noted: v.optional(count),
  /** When the newest usage was made that `paid` has paid for, and that has left the log (`quota/plan-window.ts`). */
  droppedAt: v.optional(time),
});
export type CreditPeriod = Readonly<v.InferOutput<typeof periodSchema>>;

export const creditsSchema = v.object({
  lots: lotsSchema,
  owed: count,
  periods: v.pipe(v.array(periodSchema), v.minLength(1)),
  stamp: stampSchema,
  imported: v.optional(v.array(count)),
  spent: v.optional(count),
  warned: v.optional(v.number()),
  skipped: v.optional(v.array(v.number())),
});

/** Never changed in place, because views of an account share it. */
export interface Credits extends Balance {
  /** Oldest first. The last one is the current period. */
  readonly periods: readonly CreditPeriod[];
  /** Who made the first purchase. Its time identifies the balance in an export. */
  readonly stamp?: Stamp | undefined;
  /** The times in the stamps of the balances that were imported into this one. */
  readonly imported?: readonly number[] | undefined;
  /** The credits that were spent since the last purchase. */
  readonly spent?: number | undefined;
  /** The highest level of `warn_at` that was announced for them, under a limit of 0. */
  readonly warned?: number | undefined;
  /** The lower levels that were not due then. */
  readonly skipped?: readonly number[] | undefined;
}
