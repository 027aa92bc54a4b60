/** Credits as commands and rows carry them. `owner/credits/credits.ts` explains how they are spent. */

import * as v from "valibot";
import { type DurationMs, durationMs } from "../time.ts";
import { list, positive, time } from "./fields.ts";

/** The maximum number of different expiry times among a client's credits. */
export const CREDIT_LOTS_MAX = 1_000;

/** A refund returns the credits that a period has spent for this long after the period's end. */
export const CREDIT_REFUND_TTL: DurationMs = durationMs(90 * 86_400_000);

/** Amounts of credits with their expiry times. */
export const lotsSchema = list(v.object({ amount: positive, until: time }));
export type Lots = readonly Readonly<v.InferOutput<typeof lotsSchema>[number]>[];
