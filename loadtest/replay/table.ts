/** The sweep as a table in Markdown, fit to be pasted into a document. */

import { PRICES } from "../../cli/check/prices.ts";
import { formatCount, formatDollars, formatNumber, formatRate } from "../../cli/terminal/columns.ts";
import { peakText } from "./format.ts";
import type { Sweep, SweepRow } from "./sweep.ts";

const HEAD = [
  "threshold",
  "spread",
  "wrong decisions",
  "peak of maximum",
  "waited",
  "owner calls per 1,000",
  "cost per million",
];

/** The table with a line above and notes below. */
export function formatSweep(sweep: Sweep): string {
  const { log, slice, run, requests } = sweep;
  const rows = sweep.rows.map((row) => cells(row, requests, several(sweep)));
  const parts = [
    `${log.path} starting at ${slice.from}, ${formatCount(requests, "request")} of ${formatCount(sweep.clientCount, "client")} ` +
      `over ${run.pops.join(" ")} in simulated time, rules from ${run.rules}, seed ${run.seed}`,
    markdown([HEAD, ...rows]),
    notes(sweep).join("\n"),
  ];
  return `${parts.join("\n\n")}\n`;
}

/** Whether peaks have to say which rule they are of. */
const several = ({ rows }: Sweep): boolean =>
  new Set(rows.map(({ counting }) => counting.peak.rule)).size > 1;

function cells(
  { threshold, spread, waited, counting }: SweepRow,
  requests: number,
  named: boolean,
): string[] {
  const { name, excess, missing, peak, messages, bill } = counting;
  return [
    threshold === undefined ? name : threshold === "auto" ? threshold : formatNumber(threshold),
    spread === undefined ? "any" : formatNumber(spread),
    excess === undefined || missing === undefined ? "-" : wrong(excess, missing),
    peakText(peak, named),
    `${formatRate(100 * waited)} %`,
    formatRate((1_000 * messages.calls) / requests),
    formatDollars(bill.perMillion),
  ];
}

const wrong = (excess: number, missing: number): string =>
  excess + missing === 0
    ? "0"
    : `${formatNumber(excess + missing)} (+${formatNumber(excess)} −${formatNumber(missing)})`;

function markdown(rows: readonly (readonly string[])[]): string {
  const widths = HEAD.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const line = (row: readonly string[]): string =>
    `| ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(" | ")} |`;
  const [head = [], ...body] = rows;
  const rule = `|${widths.map((width, column) => `${"-".repeat(width + 1)}${column === 0 ? "-" : ":"}`).join("|")}|`;
  return [line(head), rule, ...body.map(line)].join("\n");
}

function notes({ clipped }: Sweep): string[] {
  return [
    ...clipped.map(
      ({ rule, limit, below }) =>
        `Thresholds above the limit of rule ${rule} (${below.map(formatNumber).join(", ")}) were run as its limit, ${formatNumber(limit)}.`,
    ),
    "Wrong decisions: requests allowed beyond (+) and short of (−) an exact counter that sees them in the order sent.",
    `Cost: the Durable Object cost at the prices of ${PRICES.asOf.durableObjects}, without the monthly allowances.`,
  ];
}
