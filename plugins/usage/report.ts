/**
 * Builds usage reports from a rule's two collectors. The reports are used for billing, so they list the
 * periods on which the collectors disagree.
 */
import type { Env } from "../../platform/env.ts";
import { callWithRetries } from "../../platform/retry.ts";
import { withTimeout } from "../../platform/timer.ts";
import type { UsageQuery, UsageReply, UsageResultRow } from "../../shared/protocol/usage-query.ts";
import { type DurationMs, durationMs } from "../../shared/time.ts";
import { BadRequest, throwIfPluginMissing, Unavailable } from "../../worker/api/errors.ts";
import { getCollector } from "./collector-calls.ts";
import { COLLECTORS } from "./logic/collectors.ts";
import { OTHERS } from "./logic/others.ts";
import { HOUR_MS, USAGE_RESULT_ROWS_MAX } from "./logic/parts.ts";
import { readUnjoined, type UsageReader } from "./previous-secret.ts";
import type { ClientUsage, UsageReport } from "./report-types.ts";

const CALL_MAX: DurationMs = durationMs(10_000);

/** A range of hours since the Unix epoch, and the length of the periods into which it is divided. */
export interface Period {
  readonly from: number;
  readonly to: number;
  readonly by: "hour" | "day" | "month";
}

/** A report whose rows also have the client's hash. Several clients can have the same masked or shortened `key`. */
interface HashedUsageReport extends UsageReport {
  readonly usage: readonly (ClientUsage & { readonly hash: string })[];
}

export async function fetchUsageReport(
  ...args: Parameters<typeof fetchHashedUsageReport>
): Promise<UsageReport> {
  const report = await fetchHashedUsageReport(...args);
  return { ...report, usage: report.usage.map(({ hash, ...row }) => row) };
}

/** @param key a client's key at the collectors; defaults to all clients */
export async function fetchHashedUsageReport(
  env: Env,
  rule: string,
  period: Period,
  key?: string,
  read: UsageReader = readUnjoined,
): Promise<HashedUsageReport> {
  const request = { ...period, ...(key !== undefined && { key }), countsPending: true } as const;
  let pending = 0;
  const replies = await Promise.all(
    COLLECTORS.map((which) => {
      const ask = async (query: UsageQuery): Promise<UsageReply["rows"]> => {
        const call = async () => getCollector(env, rule, which).usage(query);
        const reply = (await callWithRetries(call)) as UsageReply | UsageReply["rows"];
        if (reply === null || !("rows" in reply)) return reply;
        pending = Math.max(pending, reply.pending);
        return reply.rows;
      };
      return withTimeout(read(request, ask), CALL_MAX).catch(throwIfPluginMissing);
    }),
  );
  const rowsByCollector = replies.filter(
    (reply) => reply !== undefined,
  ) as unknown as readonly (readonly UsageResultRow[])[];
  if (replies.includes(null))
    throw new BadRequest(
      `the report has more than ${USAGE_RESULT_ROWS_MAX} rows; choose a shorter range, a longer period in "by", or one "key"`,
    );
  if (rowsByCollector.length === 0) throw new Unavailable("neither usage collector could be reached");
  // With too many clients, each collector may have grouped different ones under OTHERS. Their rows cannot be
  // merged then, so use the collector with the higher total.
  const hasOverflow = rowsByCollector.some((rows) => rows.some(([client]) => client === OTHERS));
  const [firstTotal = 0, secondTotal = firstTotal] = rowsByCollector.map((rows) =>
    rows.reduce((sum, [, , admitted, denied]) => sum + admitted + denied, 0),
  );
  const differing =
    hasOverflow && firstTotal === secondTotal ? [] : [...mergeRows(rowsByCollector).differing];
  const { found } = mergeRows(
    hasOverflow ? [rowsByCollector[secondTotal > firstTotal ? 1 : 0] ?? []] : rowsByCollector,
  );
  return {
    rule,
    by: period.by,
    from: formatHour(period.from),
    to: formatHour(period.to),
    differs:
      rowsByCollector.length < COLLECTORS.length
        ? null
        : [...differing].sort((a, b) => a - b).map(formatHour),
    ...(pending > 0 && { pending }),
    usage: Array.from(found.values(), ({ hash, key, at, admitted, denied }) => ({
      hash,
      key,
      from: formatHour(at),
      ...describeUsage(admitted, denied),
    })),
  };
}

/** Reports have each number under its deprecated name too. */
export const describeUsage = (allowed: number, rejected: number): Omit<ClientUsage, "key" | "from"> => ({
  allowed,
  rejected,
  admitted: allowed,
  denied: rejected,
});

function mergeRows(rowsByCollector: readonly (readonly UsageResultRow[])[]) {
  const differing = new Set<number>();
  const found = new Map<
    string,
    { hash: string; key: string; at: number; admitted: number; denied: number; times: number }
  >();
  for (const [client, at, admitted, denied, label] of rowsByCollector.flat()) {
    const name = `${at} ${client}`;
    const existing = found.get(name);
    if (existing === undefined)
      found.set(name, { hash: client, key: label ?? client, at, admitted, denied, times: 1 });
    else {
      if (existing.admitted !== admitted || existing.denied !== denied) differing.add(at);
      // Each collector counts every usage part exactly once, so the one with the lower value has not received
      // all parts yet.
      existing.admitted = Math.max(existing.admitted, admitted);
      existing.denied = Math.max(existing.denied, denied);
      existing.times += 1;
    }
  }
  for (const { at, times } of found.values()) if (times < rowsByCollector.length) differing.add(at);
  return { differing, found };
}

export const formatTime = (time: number): string => new Date(time).toISOString().replace(".000", "");

export const formatHour = (hour: number): string => formatTime(hour * HOUR_MS);
