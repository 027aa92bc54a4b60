/**
 * Aggregates the clients beyond a cap into one row, because clients can invent any number of keys. The total
 * stays exact.
 */
import { capCount, type UsagePartRow } from "./parts.ts";

/** The key of the aggregate row. It cannot collide with a hash. */
export const OTHERS = "others";

/** Says why a report may lack usage. */
export const TOO_MANY_CLIENTS = 'the rule had too many clients, so some usage may be in the record "others"';

/** Returns the rows of the clients that keep their own row, and one row for all others. */
export function foldIntoOthers(
  rows: readonly UsagePartRow[],
  keepsOwnRow: (key: string) => boolean,
): readonly UsagePartRow[] {
  const result: UsagePartRow[] = [];
  let [admitted, denied] = [0, 0];
  for (const row of rows) {
    const [key, rowAdmitted, rowDenied] = row;
    if (key !== OTHERS && keepsOwnRow(key)) {
      result.push(row);
    } else {
      [admitted, denied] = [admitted + rowAdmitted, denied + rowDenied];
    }
  }
  if (admitted + denied > 0) {
    result.push([OTHERS, capCount(admitted), capCount(denied)]);
  }
  return result;
}
