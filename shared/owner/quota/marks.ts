/** The state of `warn_remaining`, as it is kept in memory and in the row. `remaining-warning.ts` explains and changes it. */
import * as v from "valibot";
import { count, time } from "../../protocol/fields.ts";

export const marksSchema = v.object({
  /** The highest limit of a plan, or from code, in the period that ends at `until`. */
  limit: count,
  until: time,
  /** The mark under that limit. */
  top: v.number(),
  /** The mark under lower limits. */
  lower: v.number(),
  /** The levels below `top` that a lower plan has sent while a higher level still waits. */
  sent: v.optional(v.array(count)),
  /** The marks are raised once the window that contains this time has ended. */
  at: time,
});
export type Marks = Readonly<v.InferOutput<typeof marksSchema>>;
