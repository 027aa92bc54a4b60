/** Parses a usage query, selects the kind of its report, and builds the report for `by=period`. */
import { toIsoTime } from "../../../platform/iso-time.ts";
import { quote } from "../../../shared/quote.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { type EpochMs, epochMs } from "../../../shared/time.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import type { UsageReader } from "../../usage/earlier-secrets.ts";
import { fetchOverview, findPage } from "../../usage/large-reports.ts";
import { TOO_MANY_CLIENTS } from "../../usage/logic/others.ts";
import { HOUR_MS, toEpochHour, USAGE_RESULT_ROWS_MAX } from "../../usage/logic/parts.ts";
import { describeTooLarge } from "../../usage/logic/too-large.ts";
import {
  fetchRangeUsage,
  parseQueryTime,
  resolveRange,
  splitRange,
  type UsageRange,
  type UsageSource,
} from "../../usage/periods.ts";
import { fetchUsageReport, formatTime, type Period, toClientUsage } from "../../usage/report.ts";
import type { ClientUsage, UsageReport } from "../../usage/report-types.ts";
import { getNextMonthStart } from "../../usage/utc-periods.ts";
import {
  checkQueryParameters,
  EXPECTED_MONTH,
  parsePeriodQuery,
  USAGE_PARAMETERS,
} from "../http/query-schemas.ts";
import { formatUsageCursor, parseUsageCursor } from "./usage-pages.ts";

type UsageParameters = Readonly<Record<string, unknown>>;

/** This is longer than the collectors' retention period. */
const HOURS_MAX = 401 * 24;

export function fetchUsage(source: UsageSource, rule: Rule, query: UsageParameters): Promise<UsageReport> {
  // The query may also be the body of a POST request, or an argument of the service binding.
  checkQueryParameters(USAGE_PARAMETERS, query, "field");
  const now = epochMs(Date.now());
  if (query.overview !== undefined) {
    refuseFields("overview", { ...query, key: source.key }, [
      "key",
      "from",
      "to",
      "by",
      "anchor",
      "at",
      "cursor",
    ]);
    return fetchOverview(source.env, rule.name, parseMonth(query.overview, now));
  }
  if (query.cursor !== undefined) {
    // CSV has no place for the next cursor.
    const format = query.format === "csv" ? query.format : undefined;
    refuseFields("cursor", { ...query, key: source.key, format }, ["key", "anchor", "format"]);
    return fetchPage(source, rule, query, now);
  }
  return planReport(source, rule, query, now).fetch(source);
}

function refuseFields(name: string, query: UsageParameters, others: readonly string[]): void {
  const other = others.find((field) => query[field] !== undefined);
  if (other !== undefined) {
    throw new BadRequest(`${name}: cannot be combined with "${other}"`);
  }
}

function parseMonth(value: unknown, now: EpochMs): Period {
  if (typeof value !== "string" || !/^2\d{3}-(0[1-9]|1[0-2])$/.test(value)) {
    throw new BadRequest(`overview: expected ${EXPECTED_MONTH}, got ${quote(value)}`);
  }

  const from = toEpochHour(epochMs(Date.parse(value)));
  const to = Math.min(getNextMonthStart(from), toEpochHour(now) + 1);
  return { from, to: Math.max(from + 1, to), by: "day" };
}

async function fetchPage(
  source: UsageSource,
  rule: Rule,
  query: UsageParameters,
  requestedAt: EpochMs,
): Promise<UsageReport> {
  const { now, after } = parseUsageCursor(query.cursor, requestedAt);
  const plan = planReport(source, rule, query, now);
  const keys = await findPage(source.env, rule.name, plan.hours, after);

  const read: UsageReader = (part, ask) => source.read({ ...part, large: { kind: "page", keys } }, ask);
  return { ...(await plan.fetch({ ...source, read })), cursor: formatUsageCursor(now, keys) };
}

interface ReportPlan {
  /** The hours that the report reads. */
  readonly hours: Period;
  fetch(source: UsageSource): Promise<UsageReport>;
}

/** Validates the range of a query. */
function planReport({ key }: UsageSource, rule: Rule, query: UsageParameters, now: EpochMs): ReportPlan {
  const periodField = ["anchor", "at"].find((name) => query[name] !== undefined);
  if (query.by === "period" || (query.by === undefined && periodField !== undefined)) {
    if (query.anchor !== undefined && key === undefined) {
      throw new BadRequest('key: expected the client that has this "anchor", got nothing');
    }
    const range = resolveRange(rule, { ...query, anchor: toTime(query.anchor) }, now);
    const periods = splitRange(range);
    return {
      hours: {
        from: toEpochHour(range.start),
        to: Math.ceil(Math.min(range.end, now + HOUR_MS) / HOUR_MS),
        by: "month",
      },
      fetch: (source) => fetchUsageByPeriod(source, rule, range, periods),
    };
  }

  if (periodField !== undefined) {
    throw new BadRequest(
      `by: expected "period", because the query has "${periodField}", got ${quote(query.by)}`,
    );
  }
  const hours = parsePeriod(query, now);
  return { hours, fetch: ({ env, read }) => fetchUsageReport(env, rule.name, hours, key, read) };
}

/** In a URL, Unix time arrives as text. */
const toTime = (value: unknown): unknown =>
  typeof value === "string" && /^\d+$/.test(value) ? Number(value) : value;

async function fetchUsageByPeriod(
  source: UsageSource,
  rule: Rule,
  range: UsageRange,
  periods: ReturnType<typeof splitRange>,
): Promise<UsageReport> {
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
      throw new BadRequest(describeTooLarge('a shorter range or one "key"'));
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
export function parsePeriod(query: UsageParameters, time: number = Date.now()): Period {
  const now = new Date(time);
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
