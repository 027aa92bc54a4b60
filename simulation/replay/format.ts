/** Formats the report as plain text: the sections of `onecount replay`, followed by the measurements. */
import { PRICES } from "../../cli/cost/prices.ts";
import {
  formatDollars,
  formatMs,
  formatNumber,
  formatRate,
  formatTable,
} from "../../cli/terminal/columns.ts";
import { formatReport as formatSections } from "../../cli/traffic/replay/report/text.ts";
import type { Peak } from "./comparisons.ts";
import type { Report } from "./report.ts";

export const formatReport = (report: Report): string =>
  formatSections(report, [
    formatFacts(report),
    formatRules(report),
    formatDecisions(report),
    formatDesigns(report),
    formatClients(report),
    NOTES,
  ]);

function formatFacts({ run, statuses, admitted, denied }: Report): string {
  const counts = Object.entries(statuses).map(([status, count]) => `${status} × ${formatNumber(count)}`);
  return [
    `cluster  ${run.pops.join(" ")}, in simulated time, spread ${run.spread}, seed ${run.seed}`,
    `results  ${formatNumber(admitted)} allowed, ${formatNumber(denied)} rejected (${counts.join(", ")})`,
  ].join("\n");
}

function formatRules({ rules }: Report): string {
  const rows = rules.map((rule) => [
    rule.mode === "shadow" ? `${rule.name} (shadow)` : rule.name,
    `${rule.limit} per ${rule.window}`,
    formatNumber(rule.requests),
    formatNumber(rule.admitted),
    formatNumber(rule.denied + rule.deniedByOthers),
    rule.requests === 0 ? "-" : `${((100 * rule.waited) / rule.requests).toFixed(1)} %`,
    formatNumber(rule.claims),
    formatOptional(rule.excess, formatNumber),
    formatOptional(rule.falseDenials, formatNumber),
    `${formatNumber(rule.admittedPerWindowMax)} of ${formatNumber(rule.bound)}`,
  ]);
  const head = [
    "rule",
    "limit",
    "requests",
    "allowed",
    "rejected",
    "waited",
    "claims",
    "overshoot",
    "undershoot",
  ];
  return formatTable([[...head, "peak of maximum"], ...rows], 2);
}

const formatOptional = (value: number | undefined, format: (value: number) => string): string =>
  value === undefined ? "-" : format(value);

function formatDecisions({ decisions }: Report): string {
  const rows = decisions.map(({ decision, requests, p50Ms, p99Ms }) => [
    decision,
    formatNumber(requests),
    formatMs(p50Ms),
    formatMs(p99Ms),
  ]);
  return formatTable([["decision", "requests", "p50 ms", "p99 ms"], ...rows], 1);
}

/** Shows each design's accuracy, messages and cost. */
function formatDesigns({ compared, requests, rules }: Report): string {
  const formatPerThousand = (total: number): string => formatRate((1_000 * total) / requests);
  const rows = compared.map(({ name, excess, undershoot, peak, messages, bill }) => {
    const { calls, asks, rowsWritten, announcements, frames, connections } = messages;
    return [
      name,
      formatOptional(excess, formatNumber),
      formatOptional(undershoot, formatNumber),
      formatPeak(peak, rules.length > 1),
      ...[calls, asks, rowsWritten, announcements, frames, connections].map(formatPerThousand),
      formatDollars(bill.perMillion),
    ];
  });
  const head = [
    "design",
    "overshoot",
    "undershoot",
    "peak of maximum",
    "calls",
    "leases",
    "rows",
    "announcements",
    "frames",
  ];
  return formatTable([[...head, "connections", "$ per million"], ...rows], 1);
}

/** Formats the most requests that one client got in one window, and the design's maximum. */
export const formatPeak = ({ rule, admitted, bound }: Peak, withRuleName: boolean): string =>
  `${withRuleName ? `${rule} ` : ""}${formatNumber(admitted)} of ${formatNumber(bound)}`;

function formatClients({ clients }: Report): string {
  const rows = clients.map(({ client, requests, admitted, denied, pops }) => [
    client,
    formatNumber(requests),
    formatNumber(admitted),
    formatNumber(denied),
    pops.join(" "),
  ]);
  return formatTable([["client", "requests", "allowed", "rejected", "POPs"], ...rows], 1, [4]);
}

const NOTES = `waited: the share of requests that needed a round trip to an owner. claims: the (client, window) pairs that had one.
overshoot, undershoot: requests allowed beyond, or short of, an exact counter that sees them in the order sent.
peak of maximum: the most requests allowed for one client in one window, and the guaranteed maximum, L + (k−1)(T−1+N).
Per 1,000 requests: calls to owners, the lease requests in them, rows written, announcements to hubs, frames
from hubs, and connections to hubs. $: the Durable Object cost of a million requests, at the prices of
${PRICES.asOf.durableObjects}, without the monthly allowances.`;
