/** Parses the time range of a usage query, and builds the report for `by=period`. */
import { toIsoTime } from "../../../platform/iso-time.ts";
import { quote } from "../../../shared/quote.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { epochMs } from "../../../shared/time.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import { TOO_MANY_CLIENTS } from "../../usage/logic/others.ts";
import { HOUR_MS, toEpochHour, USAGE_RESULT_ROWS_MAX } from "../../usage/logic/parts.ts";
import {
  fetchRangeUsage,
  parseQueryTime,
  resolveRange,
  splitRange,
  type UsageSource,
} from "../../usage/periods.ts";
import { fetchUsageReport, formatTime, type Period, toClientUsage } from "../../usage/report.ts";
import type { ClientUsage, UsageReport } from "../../usage/report-types.ts";
import { checkQueryParameters, parsePeriodQuery, USAGE_PARAMETERS } from "../http/query-schemas.ts";

type UsageParameters = Readonly<Record<string, unknown>>;

/** This is longer than the collectors' retention period. */
const HOURS_MAX = 401 * 24;

export function fetchUsage(source: UsageSource, rule: Rule, query: UsageParameters): Promise<UsageReport> {
  // The query may also be the body of a POST request, or an argument of the service binding.
  checkQueryParameters(USAGE_PARAMETERS, query, "field");
  const periodField = ["anchor", "at"].find((name) => query[name] !== undefined);
  if (query.by === "period" || (query.by === undefined && periodField !== undefined)) {
    return fetchUsageByPeriod(source, rule, query);
  }
  if (periodField !== undefined) {
    throw new BadRequest(
      `by: expected "period", because the query has "${periodField}", got ${quote(query.by)}`,
    );
  }
  return fetchUsageReport(source.env, rule.name, parsePeriod(query), source.key, source.read);
}

/** In a URL, Unix time arrives as text. */
const toTime = (value: unknown): unknown =>
  typeof value === "string" && /^\d+$/.test(value) ? Number(value) : value;

async function fetchUsageByPeriod(
  source: UsageSource,
  rule: Rule,
  query: UsageParameters,
): Promise<UsageReport> {
  if (query.anchor !== undefined && source.key === undefined) {
    throw new BadRequest('key: expected the client that has this "anchor", got nothing');
  }
  const options = { ...query, anchor: toTime(query.anchor) };
  const range = resolveRange(rule, options, epochMs(Date.now()));
  const periods = splitRange(range);
  let usage: readonly ClientUsage[] = [];
  let differs: string[] | null = [];
  let pending = 0;
  let isCapped = false;
  // One period at a time, so that the size is checked before the rows of all periods are in memory.
  for (const [periodStart, periodEnd] of periods) {
    const { clients, agreement, ...period } = await fetchRangeUsage(
      source,
      rule.name,
      periodStart,
      periodEnd,
    );
    pending = Math.max(pending, period.pending);
    isCapped ||= period.isCapped;
    usage = usage.concat(clients.map(toClientUsage));
    if (usage.length > USAGE_RESULT_ROWS_MAX) {
      throw new BadRequest(
        `the report has more than ${USAGE_RESULT_ROWS_MAX} rows; choose a shorter range, or one "key"`,
      );
    }
    if (agreement === "unknown") {
      differs = null;
    } else if (agreement === "differs") {
      differs?.push(formatTime(periodStart));
    }
  }
  return {
    rule: rule.name,
    by: "period",
    from: formatTime(range.start),
    to: formatTime(range.end),
    differs,
    ...(pending > 0 && { pending }),
    ...(isCapped && { incomplete: TOO_MANY_CLIENTS }),
    usage,
  };
}

/**
 * Parses `from`, `to` and `by` from a query. Defaults to the current month, by day. Times are rounded down to
 * whole hours.
 */
export function parsePeriod(query: UsageParameters): Period {
  const now = new Date(Date.now());
  const from = parseQueryTime("from", query.from) ?? Date.UTC(now.getUTCFullYear(), now.getUTCMonth());
  const to = parseQueryTime("to", query.to) ?? now.getTime() + HOUR_MS;
  const { by } = parsePeriodQuery({ by: query.by });
  if (query.to !== undefined && to < from) {
    throw new BadRequest(`to: expected a time after "from" (${toIsoTime(from)}), got ${quote(query.to)}`);
  }
  // Clamp the range: collectors keep no older hours, and future hours have no usage.
  const end = Math.min(toEpochHour(epochMs(now.getTime())) + 1, toEpochHour(epochMs(to)));
  const first = Math.max(end - HOURS_MAX, toEpochHour(epochMs(from)));
  return { from: first, to: Math.max(first + 1, end), by: by as Period["by"] };
}
