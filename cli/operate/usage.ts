/** The command `usage`. */

import * as v from "valibot";
import type { Failed } from "../../client/outcome.ts";
import { INVOICE_FIELDS, toCsv } from "../../plugins/api/monitoring/usage-csv.ts";
import { isTooLarge } from "../../plugins/usage/logic/too-large.ts";
import {
  COMMON_OPTIONS,
  type CommonValues,
  failCall,
  formatCommonHelp,
  formatLines,
  parseResponse,
  print,
  READ_TOKENS,
  sendToApi,
} from "../remote/connection.ts";
import { formatNumber } from "../terminal/columns.ts";
import { formatJson } from "../terminal/json.ts";
import { parseOptions } from "../terminal/run.ts";
import { readKey, refuseOthers, requireArgument } from "./arguments.ts";
import { findKey } from "./find-client.ts";
import { formatRows } from "./format.ts";
import { fetchPage, followPages, USAGE_PATH } from "./usage-pages.ts";

const buildHelp = (
  usage: string,
): string => `Usage: ${usage} RULE [KEY] [--from DATE] [--to DATE] [--by PERIOD]

Reports what clients have used under a rule with usage = true. The latest requests appear with a delay.

KEY limits the report to one client. Pass - to read it from standard input.

Options:
  --from DATE       the start, such as 2026-12-01 or 2026-12-01T10:00:00Z (default: the start of this month)
  --to DATE         the end, which is not included (default: now)
  --by PERIOD       hour, day or month in UTC, or "period" for the rule's own calendar window (default: day)
  --anchor DATE     reports the billing period of a KEY with this anchor (default under --by period: its stored one)
  --at DATE         reports the billing period that contains this time (default: now)
  --csv             print CSV, for spreadsheets
${formatCommonHelp(READ_TOKENS)}`;

const reportSchema = v.object({
  from: v.string(),
  to: v.string(),
  differs: v.nullable(v.array(v.string())),
  pending: v.optional(v.number()),
  incomplete: v.optional(v.string()),
  anchor: v.optional(v.string()),
  usage: v.array(
    v.object({
      key: v.string(),
      hash: v.optional(v.string()),
      from: v.string(),
      allowed: v.number(),
      rejected: v.number(),
      refunded: v.optional(v.number()),
      prepaid: v.optional(v.number()),
      overage: v.optional(v.number()),
      billable: v.optional(v.number()),
    }),
  ),
});
type Report = v.InferOutput<typeof reportSchema>;

/** The fields of a report that describe all of its rows. */
type Summary = Omit<Report, "usage"> & { readonly allowed: number; readonly rejected: number };

/** @param before the summary of the earlier pages */
function summarize({ usage, ...page }: Report, before?: Summary): Summary {
  const differsBefore = before === undefined ? [] : before.differs;
  return {
    ...page,
    differs: differsBefore && page.differs && [...new Set([...differsBefore, ...page.differs])].sort(),
    pending: (before?.pending ?? 0) + (page.pending ?? 0) || undefined,
    incomplete: page.incomplete ?? before?.incomplete,
    allowed: usage.reduce((sum, { allowed }) => sum + allowed, before?.allowed ?? 0),
    rejected: usage.reduce((sum, { rejected }) => sum + rejected, before?.rejected ?? 0),
  };
}

function formatTable({ usage }: Report): readonly string[] {
  const hasEqualKeys = [...Map.groupBy(usage, ({ key }) => key).values()].some(
    (rows) => new Set(rows.map(({ hash }) => hash)).size > 1,
  );
  // Without refunds, purchases and overage, all of the allowed cost is billable.
  const hasFigures = usage.some(({ refunded, prepaid, overage }) => refunded || prepaid || overage);
  const figures = INVOICE_FIELDS.map((field) => [
    field.toUpperCase(),
    (row: Report["usage"][number]) => (hasFigures ? row[field] : undefined),
  ]);
  const table = formatRows(usage, {
    KEY: ({ key }) => key,
    PERIOD: (row) => row.from,
    ALLOWED: ({ allowed }) => allowed,
    REJECTED: ({ rejected }) => rejected,
    ...Object.fromEntries(figures),
    HASH: ({ hash }) => (hasEqualKeys ? hash : undefined),
  });
  return usage.length > 0 ? [...table, ""] : [];
}

function formatSummary(summary: Summary): readonly string[] {
  const { from, to, allowed, rejected, differs, pending, incomplete, anchor } = summary;
  return [
    `From ${from} to ${to}: ${formatNumber(allowed)} allowed, ${formatNumber(rejected)} rejected.`,
    ...(anchor === undefined ? [] : [`The periods follow the client's stored anchor, ${anchor}.`]),
    ...(differs === null
      ? ["Warning: only one of the two collectors replied, so the figures are not cross-checked."]
      : []),
    ...(pending
      ? [
          `Warning: the latest usage of ${formatNumber(pending)} of the clients may be missing. Run the command again.`,
        ]
      : []),
    ...(incomplete === undefined ? [] : [`Warning: ${incomplete}.`]),
    ...(differs?.length
      ? [`Warning: the two collectors disagree on these periods: ${differs.join(", ")}.`]
      : []),
  ];
}

export async function reportUsage(args: string[], usage: string): Promise<void> {
  const text = { type: "string" } as const;
  const spec = {
    ...COMMON_OPTIONS,
    from: text,
    to: text,
    by: text,
    anchor: text,
    at: text,
    csv: { type: "boolean" },
  } as const;
  const { values, positionals } = parseOptions(spec, buildHelp(usage), 2, args);
  const [rule, key] = positionals;
  const { from, to, by, anchor, at, csv } = values;
  if (csv) {
    refuseOthers("csv", { json: values.json });
  }
  const body = {
    rule: requireArgument(rule, "RULE"),
    key: key === undefined ? undefined : (await findKey(values, rule as string, readKey(key))).key,
    from,
    to,
    by,
    anchor,
    at,
  };

  // Most reports fit into one response, which is cheaper than pages because it can use the monthly sums.
  const whole = await sendToApi(values, USAGE_PATH, body);
  const mayBeTooLarge =
    whole.kind === "failed"
      ? isTooLarge(whole.message) || isTooSlow(whole)
      : parseResponse(reportSchema, whole.json).incomplete !== undefined;
  const firstPage = mayBeTooLarge && key === undefined ? await fetchPage(values, body) : undefined;
  if (firstPage?.kind === "response") {
    return printPages(values, followPages(values, body, firstPage.json));
  }
  if (whole.kind === "failed") {
    failCall(values, isTooSlow(whole) ? whole : (firstPage ?? whole));
  }

  // Without pages, the report says that it is incomplete.
  const report = parseResponse(reportSchema, whole.json);
  print(values, whole.json as object, () =>
    csv ? formatCsv(report) : [...formatTable(report), ...formatSummary(summarize(report))],
  );
}

/** Busy collectors can miss the Worker's deadline for a report that they have not refused. */
const isTooSlow = ({ reason, message }: Failed): boolean =>
  reason === "timeout" || message.startsWith("status 503");

const formatCsv = (report: Report): readonly string[] => toCsv(report).trimEnd().split("\r\n");

/** Prints each page when it arrives, because all of them may not fit into memory. */
async function printPages(
  { json: isJson, csv: isCsv }: CommonValues & { readonly csv?: boolean | undefined },
  pages: AsyncIterable<unknown>,
): Promise<void> {
  let summary: Summary | undefined;
  let lastPage: object = {};
  let hasRows = false;
  if (isJson) {
    process.stdout.write('{\n  "usage": [');
  }

  for await (const json of pages) {
    const report = parseResponse(reportSchema, json);
    if (!isJson) {
      process.stdout.write(
        formatLines(isCsv ? formatCsv(report).slice(summary ? 1 : 0) : formatTable(report)),
      );
    } else if (report.usage.length > 0) {
      const elements = formatJson(report.usage).slice("[".length, -"\n]\n".length);
      process.stdout.write(`${hasRows ? "," : ""}${elements.replaceAll("\n", "\n  ")}`);
      hasRows = true;
    }
    [summary, lastPage] = [summarize(report, summary), json as object];
  }

  const { allowed, rejected, ...fields } = summary as Summary;
  if (isJson) {
    const rest = formatJson({ ...lastPage, ...fields, usage: undefined, cursor: undefined });
    process.stdout.write(`\n  ],${rest.slice("{".length)}`);
  } else if (!isCsv) {
    process.stdout.write(formatLines(formatSummary(summary as Summary)));
  }
}
