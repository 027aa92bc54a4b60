/** Loads the usage of a rule's clients in one month. */
import { INVOICE_FIELDS, toCsv } from "../../../api/monitoring/usage-csv.ts";
import { isTooLarge } from "../../../usage/logic/too-large.ts";
import { getErrorMessage } from "../format.ts";
import { unescapeKey } from "../key-names.ts";
import type { State } from "../stream/state.ts";
import type { GetRoute, ViewSource } from "../view-loader.ts";
import { type Bar, DAY_MS } from "./traffic.ts";

/** A request reaches the collectors within this time. */
const USAGE_LAG_MS = 60_000;

/** Each collector reads a client's past days as one row each, and the current day by the hour. */
const CURRENT_DAY_ROWS = 100;

/** An overview reads the clients of three days twice in each collector, and there may be a million a day. */
const OVERVIEW_ROWS = 12_000_000;

/** This many digits tell customers with equal keys apart. */
export const HASH_DIGITS_SHOWN = 8;

/** A rule, and a month as Unix time in milliseconds. */
export interface UsageQuery {
  readonly rule: string;
  readonly from: number;
  readonly to: number;
}

/** A figure is missing if version 0.11.0 has recorded some of the usage. */
type InvoiceFigures = { readonly [Field in (typeof INVOICE_FIELDS)[number]]?: number | undefined };

/** One customer's usage on one day. */
export interface UsageRow extends InvoiceFigures {
  readonly key: string;
  /** Identifies the customer, because masked and shortened keys can be equal. */
  readonly hash: string;
  readonly from: string;
  readonly allowed: number;
  readonly rejected: number;
}

export interface UsageReport {
  /** `null` if only one of the two collectors was reachable. */
  readonly differs: readonly string[] | null;
  /** The number of clients whose latest usage may be missing. */
  readonly pending?: number;
  /** Why some usage may be missing from the customers' rows. */
  readonly incomplete?: string;
  /** Set if the month is too large, so that `usage` lists only its busiest customers. */
  readonly isOverview?: true;
  readonly usage: readonly UsageRow[];
}

export interface ClientUsage extends InvoiceFigures {
  readonly key: string;
  readonly hash: string;
  /** True if another customer has the same `key`. */
  readonly isAmbiguous: boolean;
  readonly allowed: number;
  readonly rejected: number;
}

export interface UsageSummary {
  readonly days: readonly Bar[];
  /** The highest usage first. */
  readonly clients: readonly ClientUsage[];
}

export interface CustomerFilter {
  readonly text: string;
  /** The customers whose whole key or hash is that text. */
  readonly hashes: readonly string[];
  /** The usage of the customers with that key. An overview may not list them. */
  readonly rows?: readonly UsageRow[] | undefined;
}

/** A whole key selects its customer alone. Any other text selects the customers whose key or hash contains it. */
export function filterUsage(report: UsageReport, { text, hashes, rows = [] }: CustomerFilter): UsageReport {
  if (report.isOverview && rows.length > 0) {
    return { ...report, usage: rows };
  }

  const needle = text.toLowerCase();
  const contains = ({ key, hash }: UsageRow): boolean =>
    unescapeKey(key).toLowerCase().includes(needle) ||
    (needle.length >= HASH_DIGITS_SHOWN && hash.startsWith(needle));
  const selected = new Set(
    hashes.length > 0 ? hashes : report.usage.filter(contains).map(({ hash }) => hash),
  );

  return { ...report, usage: report.usage.filter(({ hash }) => selected.has(hash)) };
}

function addFigures(row: InvoiceFigures, sum: InvoiceFigures | undefined): InvoiceFigures {
  const isKnown = row.billable !== undefined && (sum ?? row).billable !== undefined;
  const fields = isKnown ? INVOICE_FIELDS : [];
  return Object.fromEntries(fields.map((field) => [field, (row[field] ?? 0) + (sum?.[field] ?? 0)]));
}

/** @param all the rows before they were filtered */
export function summarizeUsage(
  usage: readonly UsageRow[],
  all: readonly UsageRow[],
  { from, to }: UsageQuery,
): UsageSummary {
  const days = Array.from({ length: (to - from) / DAY_MS }, (_, day) => ({
    at: from + day * DAY_MS,
    requests: 0,
    rejected: 0,
  }));
  const hashesByKey = new Map(all.map(({ key, hash }) => [key, hash]));
  const ambiguous = new Set(
    all.filter(({ key, hash }) => hashesByKey.get(key) !== hash).map(({ key }) => key),
  );

  const byHash = new Map<string, ClientUsage>();
  for (const { key, hash, from: start, allowed, rejected, ...figures } of usage) {
    const day = days[Math.floor((Date.parse(start) - from) / DAY_MS)];
    if (day === undefined) {
      continue;
    }
    day.requests += allowed + rejected;
    day.rejected += rejected;

    const known = byHash.get(hash);
    // The customer has no readable key on the days before KEY_DISPLAY was set.
    const name = known === undefined || known.key === hash ? key : known.key;
    byHash.set(hash, {
      key: name,
      hash,
      isAmbiguous: ambiguous.has(name),
      allowed: (known?.allowed ?? 0) + allowed,
      rejected: (known?.rejected ?? 0) + rejected,
      ...addFigures(figures, known),
    });
  }

  const clients = [...byHash.values()].sort((a, b) => b.allowed - a.allowed || b.rejected - a.rejected);
  return { days, clients };
}

/** Without the byte order mark, Excel does not read the file as UTF-8. */
export function toExcelCsv(report: UsageReport): string {
  if (report.isOverview) {
    throw new Error(
      'this month is too large for the browser, so export it with "npx onecount usage RULE --csv"',
    );
  }
  return `\ufeff${toCsv({ ...report, usage: report.usage.map((row) => ({ ...row, key: unescapeKey(row.key) })) })}`;
}

export function getMonth(now: number, monthsAgo: number): Omit<UsageQuery, "rule"> {
  const today = new Date(now);
  const getStart = (ago: number): number => Date.UTC(today.getUTCFullYear(), today.getUTCMonth() - ago);
  return { from: getStart(monthsAgo), to: getStart(monthsAgo - 1) };
}

export const buildUsageRoute = ({ rule, from, to }: UsageQuery): string =>
  `usage?${new URLSearchParams({ rule, from: new Date(from).toISOString(), to: new Date(to).toISOString() })}`;

/** Falls back to the overview if the month is too large for one response. */
export async function fetchUsage(get: GetRoute, query: UsageQuery): Promise<UsageReport> {
  const load = async (route: string): Promise<UsageReport> =>
    (await (await get(route)).json()) as UsageReport;
  try {
    return await load(buildUsageRoute(query));
  } catch (error) {
    if (!isTooLarge(getErrorMessage(error))) {
      throw error;
    }
    const overview = new Date(query.from).toISOString().slice(0, 7);
    return {
      ...(await load(`usage?${new URLSearchParams({ rule: query.rule, overview })}`)),
      isOverview: true,
    };
  }
}

/** Returns the decisions that the hubs have counted so far. */
const countDecisions = ({ counts }: State): number =>
  [...counts.values()]
    .flatMap(({ pops }) => pops.flatMap(({ rules }) => Object.values(rules).flat()))
    .reduce((sum, count) => sum + count, 0);

export const createUsageSource = (
  state: State,
  get: GetRoute,
  query: UsageQuery,
): ViewSource<UsageReport> => ({
  load: () => fetchUsage(get, query),
  countRows: ({ usage, isOverview }) =>
    isOverview
      ? OVERVIEW_ROWS
      : 2 * usage.length + CURRENT_DAY_ROWS * new Set(usage.map(({ hash }) => hash)).size,
  // The metrics count a request under only one of its rules, so any decision may have changed the usage.
  getVersion: () => (state.now < query.to ? String(countDecisions(state)) : "ended"),
  lagMs: USAGE_LAG_MS,
});
