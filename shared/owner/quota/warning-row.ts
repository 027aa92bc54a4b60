/** The stored form of the records of warnings. Version 0.12.0 reads it too, so that a rollback repeats no warning. */

import * as v from "valibot";
import { FOREVER, isForever } from "../../forever.ts";
import { count, time } from "../../protocol/fields.ts";
import { unitSchema } from "../../protocol/policy.ts";
import type { Account, WarningRecord } from "../account.ts";
import { getPeriodEnd } from "./period-quota.ts";
import { getRequestLimit } from "./quota.ts";
import { getPlanLimit, isRemainingLevel, REMAINING_OFFSET } from "./warning-levels.ts";
import { getPlanUnit } from "./warning-records.ts";

export const warningFields = {
  /** In older rows, `limit` includes purchases, and `base` does not. */
  warned: v.exactOptional(
    v.array(
      v.object({
        level: v.number(),
        until: time,
        limit: count,
        base: v.optional(count),
        unit: v.optional(unitSchema),
      }),
    ),
  ),
  warnedUnder: v.exactOptional(v.string()),
  purchase: v.exactOptional(v.object({ amount: count, remaining: v.optional(count) })),
  /**
   * Version 0.12.0 has sent, or would not send, the levels of `warn_remaining` from `top` up and those in `sent`. That holds up
   * to this `limit` and until `until`. Under lower limits, it holds from `lower` up, in the period of `at`.
   */
  marks: v.exactOptional(
    v.object({
      limit: count,
      until: time,
      top: v.number(),
      lower: v.number(),
      sent: v.optional(v.array(count)),
      at: time,
    }),
  ),
};
type StoredWarnings = v.InferOutput<v.ObjectSchema<typeof warningFields, undefined>>;

/** Version 0.12.0 requires `used`. With this value, it takes the client to be at the level under any plan. */
export const encodeWarnings = ({ warned }: Account): readonly object[] | undefined =>
  warned.length > 0 ? warned.map((record) => ({ ...record, used: Number.MAX_SAFE_INTEGER })) : undefined;

export function decodeWarnings(account: Account, { warned = [], marks }: StoredWarnings): WarningRecord[] {
  const stored = warned.map(({ base, ...record }) => ({ ...record, limit: base ?? record.limit }));
  const records = marks
    ? [...stored.filter(({ level }) => !isRemainingLevel(level)), ...convertMarks(account, marks)]
    : stored;

  // Without a window, the record of a trial would cover the other plans for good.
  const isTrial = ({ limit, until }: WarningRecord): boolean => limit > 0 && isForever(until);
  return records.map((record) =>
    account.policy.windows && isTrial(record) ? { ...record, unit: "forever" } : record,
  );
}

function convertMarks(account: Account, marks: NonNullable<StoredWarnings["marks"]>): WarningRecord[] {
  const { policy } = account;
  const isLowerPlan = getRequestLimit(account) < marks.limit;
  const unit = getPlanUnit(account);
  const highest = {
    limit: Math.max(marks.limit, getPlanLimit(account)),
    until: marks.until,
    ...(!isLowerPlan && { unit }),
  };
  const lower = { limit: marks.limit - 1, until: isLowerPlan ? getPeriodEnd(policy, marks.at) : marks.until };

  return (policy.warnRemaining ?? []).flatMap((amount) => {
    const level = amount + REMAINING_OFFSET;
    const isSent = amount >= marks.top || marks.sent?.includes(amount);
    const plans = [
      ...(isSent ? [highest] : []),
      ...(amount >= marks.lower && lower.limit >= 0 ? [lower] : []),
    ];
    return plans.map((plan) => (plan.limit > 0 ? { level, ...plan } : { level, limit: 0, until: FOREVER }));
  });
}
