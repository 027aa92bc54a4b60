/** Reports on more usage than one response can hold: in pages of clients, or as the overview of a month. */

import type { Env } from "../../platform/env.ts";
import { callWithRetries } from "../../platform/retry.ts";
import { withTimeout } from "../../platform/timer.ts";
import { type DurationMs, durationMs } from "../../shared/time.ts";
import { throwIfPluginMissing, Unavailable } from "../../worker/engine/errors.ts";
import { getCollector, sendQuery } from "./collector-calls.ts";
import { mergeRows, sumRows } from "./cross-check.ts";
import { COLLECTORS } from "./logic/collectors.ts";
import type { KeyRange, UsageQuery, UsageReply } from "./logic/usage-query.ts";
import {
  formatHour,
  isOnInvoice,
  NO_COLLECTOR,
  type Period,
  toClientUsage,
  toHashedUsage,
} from "./report.ts";
import type { UsageReport } from "./report-types.ts";

const PAGE_END_TIMEOUT: DurationMs = durationMs(10_000);

/** A collector needs about 1 s for each open day with a million clients, and 0.4 s for each one whose totals are not stored yet. */
const OVERVIEW_TIMEOUT: DurationMs = durationMs(30_000);

/** Returns the replies of the collectors that are reachable. Throws if neither is. */
async function askCollectors(
  env: Env,
  rule: string,
  query: UsageQuery,
  timeout: DurationMs,
): Promise<readonly [UsageReply, UsageReply?]> {
  const replies = await Promise.all(
    COLLECTORS.map((id) => {
      const call = callWithRetries(async () => sendQuery(getCollector(env, rule, id), query));
      return withTimeout(call, timeout).catch(throwIfPluginMissing);
    }),
  );

  const [first, second] = replies.filter((reply) => reply !== undefined);
  if (first === undefined) {
    throw new Unavailable(NO_COLLECTOR);
  }
  return second ? [first, second] : [first];
}

/** Returns the clients of the page that begins after a key. Both collectors get the same range, so that they can be compared. */
export async function findPage(env: Env, rule: string, period: Period, after: string): Promise<KeyRange> {
  const replies = await askCollectors(
    env,
    rule,
    { ...period, large: { kind: "page-end", after } },
    PAGE_END_TIMEOUT,
  );
  const [through] = replies.map((reply) => reply?.pageEnd).sort();
  return { after, through: through as string };
}

/** @param period begins with a month, and ends within it */
export async function fetchOverview(env: Env, rule: string, period: Period): Promise<UsageReport> {
  const [first, second] = await askCollectors(
    env,
    rule,
    { ...period, large: { kind: "overview" } },
    OVERVIEW_TIMEOUT,
  );
  // The collectors can choose different clients, so all rows come from the one that has more usage.
  const [firstRows, secondRows] = [first.rows ?? [], second?.rows ?? []];
  const rows = sumRows(secondRows) > sumRows(firstRows) ? secondRows : firstRows;
  const pending = Math.max(first.pending, second?.pending ?? 0);

  return {
    rule,
    by: "day",
    from: formatHour(period.from),
    to: formatHour(period.to),
    differs: second ? mergeRows(firstRows, secondRows).differing.map(formatHour) : null,
    ...(pending > 0 && { pending }),
    incomplete: 'an overview lists only the busiest clients, and all others share the record "others"',
    usage: rows.map(toHashedUsage).filter(isOnInvoice).map(toClientUsage),
  };
}
