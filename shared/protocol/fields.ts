/** The field schemas that messages and rows share. Most of them check for safe, non-negative integers. */

import * as v from "valibot";
import type { DurationMs, EpochMs } from "../time.ts";

export const isCount = (value: unknown): value is number =>
  Number.isSafeInteger(value) && (value as number) >= 0;
export const isPositive = (value: unknown): value is number => isCount(value) && value > 0;

// Each schema is a single check. An owner validates thirty of them per lease request, and a pipe of several
// checks would take several times as long.
export const count = v.custom<number>(isCount);
export const positive = v.custom<number>(isPositive);
export const time = v.custom<EpochMs>(isCount);
export const length = v.custom<DurationMs>(isCount);
export const hex = (digits: number) =>
  v.custom<string>(
    (value) => typeof value === "string" && value.length === digits && /^[\da-f]*$/i.test(value),
  );
/** A boolean that is omitted when false. */
export const flag = v.optional(v.boolean());

/** A read-only array. */
export const list = <Item>(item: v.GenericSchema<unknown, Item>): v.GenericSchema<unknown, readonly Item[]> =>
  v.array(item);

/** Idempotency records. */
export const recordsSchema = list<readonly [id: string, type: string, amount: number, until: EpochMs]>(
  v.strictTuple([v.string(), v.string(), count, time]),
);

/** The names of a rule and of its client in usage records, under which the owner records how usage is paid for. */
export const usageIdSchema = v.optional(v.object({ rule: v.string(), key: hex(16) }));
