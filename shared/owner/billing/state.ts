/** What an account has bought, and who has paid for its usage. Nothing here is changed in place, because views of an account share it. */

import * as v from "valibot";
import { count, flag, list, positive, time } from "../../protocol/fields.ts";
import type { Stamp } from "../../protocol/list-entries.ts";
import { stampSchema } from "../../protocol/manual-state.ts";
import type { EpochMs } from "../../time.ts";
import type { Balance } from "./balance.ts";

export interface Period {
  readonly start: EpochMs;
  readonly end: EpochMs;
}

/** Units that no plan has paid for. */
const postingSchema = v.object({
  /** A negative balance pays like credits that never expire, until other credits take its place. */
  source: v.picklist(["top-up", "credit", "overage"]),
  amount: positive,
  /** The time under which the usage log has the units. */
  at: time,
  /** The period in which a refund finds them. */
  start: time,
  end: time,
  /** When the credits expire, or when a top-up has ended before its period. */
  until: v.optional(time),
  /**
   * - `held`: by an open reservation.
   * - `counted`: in the usage log.
   * - `left`: out of the log, because its period has ended or its window was left. The plan can still take it over.
   * - `closed`: the same, but its payer is final.
   * - `reset`: final, and from before a reset.
   */
  state: v.picklist(["held", "counted", "left", "closed", "reset"]),
  /** The plan's limit when a purchase was spent (rule 5), or 0 once that no longer matters. */
  limit: count,
  /** Set while the units are on no invoice: the ticket of an unsettled reservation, ABANDONED or SET_COUNT. */
  ticket: v.optional(v.string()),
});
export type Posting = Readonly<v.InferOutput<typeof postingSchema>>;

/** Stands for the ticket of an expired reservation that can no longer be settled. */
export const ABANDONED = "-";
/** Marks the part of a top-up that a set count has taken. It is falsy, so it passes for settled usage. */
export const SET_COUNT = "";

const periodFields = {
  start: time,
  end: time,
  /** The total of the period's top-ups. Its postings say how much of that is spent. */
  topUp: count,
};

export const ledgerSchema = v.object({
  ...periodFields,
  /** For the credits that a change of the window turns the top-up into. */
  stamp: stampSchema,
  /** In the order in which they were spent. */
  postings: list<Posting>(postingSchema),
  /** The period just before, for late reports and settlements. The log may have dropped its usage. */
  previous: v.optional(v.object({ ...periodFields, planUsage: count })),
  /** A row from before version 0.12.0 has not noted what purchases have paid for in this period. */
  isUnnoted: flag,
});
export type Ledger = Readonly<v.InferOutput<typeof ledgerSchema>>;

/** Credits that reservations hold are postings, and not in the balance. */
export interface Credits extends Balance {
  /** Who made the first purchase. Its time identifies the balance in an export. */
  readonly stamp?: Stamp | undefined;
  /** The times in the stamps of the balances that were imported into this one. */
  readonly imported?: readonly number[] | undefined;
  /** The credits that were spent since the last purchase. */
  readonly spent?: number | undefined;
  /** The highest level of `warn_at` that was announced for them, under a limit of 0. */
  readonly warned?: number | undefined;
  /** The lower levels that are still to be sent, because a rejection has reached that one. */
  readonly skipped?: readonly number[] | undefined;
}

/** Changes of an invoice's figures. `prepaid` is NaN if it is unknown. */
export type Figures = readonly [refunded: number, prepaid: number, overage: number];
