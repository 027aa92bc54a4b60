/**
 * The statements that delete personal data from a collector's tables. The usage plug-in runs them while it is installed, and
 * `removed-plugins.ts` afterwards.
 */

/** The parameter is the first day, hour or time that stays. */
export const DELETE_EXPIRED = {
  usage: "DELETE FROM usage WHERE day < ?",
  usage_months: "DELETE FROM usage_months WHERE month < ?",
  usage_holders: "DELETE FROM usage_holders WHERE at < ?",
  usage_final: "DELETE FROM usage_final WHERE start < ?",
} as const;

/** The parameter is the client's key. */
export const ERASE_CLIENT = {
  usage_journal:
    "UPDATE usage_journal SET parts = (SELECT json_group_array(json_set(part.value, '$.rows', (SELECT json_group_array(json(value)) FROM json_each(part.value, '$.rows') WHERE value ->> 0 <> ?1))) FROM json_each(parts) AS part) WHERE INSTR(parts, ?1)",
  usage_months:
    "UPDATE usage_months SET sums = (SELECT json_group_array(json(value)) FROM json_each(sums) WHERE value ->> 0 <> ?1) WHERE INSTR(sums, ?1)",
  usage_holders: "DELETE FROM usage_holders WHERE key = ?",
  usage_final: "DELETE FROM usage_final WHERE key = ?",
} as const;

/** Lists days for an `IN` clause. Unlike a range, that lets SQLite look up a key in each day. */
export const listLastDays = (day: number, length: number): string =>
  Array.from({ length }, (_, ago) => day - ago).join();

/** Returns the statement that erases a client's days up to `today`, and returns them. The parameter is the client's key. */
export const buildEraseDays = (today: number, length: number): string =>
  `DELETE FROM usage WHERE day IN (${listLastDays(today, length)}) AND key = ? RETURNING day`;

/** Usage is kept for this many days. */
export const RETENTION_DAYS = 400;
