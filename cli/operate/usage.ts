/** The command `usage`. */

import * as v from "valibot";
import { INVOICE_FIELDS, toCsv } from "../../plugins/api/monitoring/usage-csv.ts";
import { COMMON_OPTIONS, callAndPrint, formatCommonHelp, READ_TOKENS } from "../remote/connection.ts";
import { formatNumber } from "../terminal/columns.ts";
import { parseOptions } from "../terminal/run.ts";
import { readKey, refuseOthers, requireArgument } from "./arguments.ts";
import { findKey } from "./find-client.ts";
import { formatRows } from "./format.ts";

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

function formatReport({ from, to, differs, pending, incomplete, anchor, usage }: Report): readonly string[] {
  const sum = (field: "allowed" | "rejected"): string =>
    formatNumber(usage.reduce((total, row) => total + row[field], 0));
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
  return [
    ...(usage.length > 0 ? [...table, ""] : []),
    `From ${from} to ${to}: ${sum("allowed")} allowed, ${sum("rejected")} rejected.`,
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
  return callAndPrint(values, {
    path: "/v1/usage",
    body: {
      rule: requireArgument(rule, "RULE"),
      key: key === undefined ? undefined : (await findKey(values, rule as string, readKey(key))).key,
      from,
      to,
      by,
      anchor,
      at,
    },
    schema: reportSchema,
    format: csv ? formatCsv : formatReport,
  });
}

const formatCsv = (report: Report): readonly string[] => toCsv(report).trimEnd().split("\r\n");
