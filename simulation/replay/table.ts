/** Formats a sweep as a Markdown table. */

import { PRICES } from "../../cli/cost/prices.ts";
import { formatCount, formatDollars, formatNumber, formatRate } from "../../cli/terminal/columns.ts";
import { formatPeak } from "./format.ts";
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

/** Returns a summary line, the table and its notes. */
export function formatSweep(sweep: Sweep): string {
  const { log, slice, run, requests } = sweep;
  const rows = sweep.rows.map((row) => formatCells(row, requests, hasSeveralRules(sweep)));
  const parts = [
    `${log.path} starting at ${slice.from}, ${formatCount(requests, "request")} of ${formatCount(sweep.clientCount, "client")} ` +
      `over ${run.pops.join(" ")} in simulated time, rules from ${run.rules}, seed ${run.seed}`,
    formatMarkdown([HEAD, ...rows]),
    formatNotes(sweep).join("\n"),
  ];
  return `${parts.join("\n\n")}\n`;
}

/** Whether the peaks belong to different rules, and so must name theirs. */
const hasSeveralRules = ({ rows }: Sweep): boolean =>
  new Set(rows.map(({ design }) => design.peak.rule)).size > 1;

function formatCells(
  { threshold, spread, waited, design }: SweepRow,
  requests: number,
  withRuleName: boolean,
): string[] {
  const { name, excess, undershoot, peak, messages, bill } = design;
  return [
    threshold === undefined ? name : threshold === "auto" ? threshold : formatNumber(threshold),
    spread === undefined ? "any" : formatNumber(spread),
    excess === undefined || undershoot === undefined ? "-" : formatWrongDecisions(excess, undershoot),
    formatPeak(peak, withRuleName),
    `${formatRate(100 * waited)} %`,
    formatRate((1_000 * messages.calls) / requests),
    formatDollars(bill.perMillion),
  ];
}

const formatWrongDecisions = (excess: number, undershoot: number): string =>
  excess + undershoot === 0
    ? "0"
    : `${formatNumber(excess + undershoot)} (+${formatNumber(excess)} −${formatNumber(undershoot)})`;

function formatMarkdown(rows: readonly (readonly string[])[]): string {
  const widths = HEAD.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const line = (row: readonly string[]): string =>
    `| ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(" | ")} |`;
  const [head = [], ...body] = rows;
  const rule = `|${widths.map((width, column) => `${"-".repeat(width + 1)}${column === 0 ? "-" : ":"}`).join("|")}|`;
  return [line(head), rule, ...body.map(line)].join("\n");
}

function formatNotes({ clipped }: Sweep): string[] {
  return [
    ...clipped.map(
      ({ rule, limit, below }) =>
        `Thresholds above the limit of rule ${rule} (${below.map(formatNumber).join(", ")}) were run as its limit, ${formatNumber(limit)}.`,
    ),
    "Wrong decisions: requests allowed beyond (+) and short of (−) an exact counter that sees them in the order sent.",
    `Cost: the Durable Object cost at the prices of ${PRICES.asOf.durableObjects}, without the monthly allowances.`,
  ];
}
