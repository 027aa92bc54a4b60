/** Formats the report as plain text: the published replay's sections, followed by the measurements. */
import { PRICES } from "../../cli/check/prices.ts";
import { formatReport as formatSections } from "../../cli/replay/text.ts";
import {
  formatDollars,
  formatMs,
  formatNumber,
  formatRate,
  formatShortDuration,
  formatTable,
} from "../../cli/terminal/columns.ts";
import type { Peak } from "./comparisons.ts";
import type { Report } from "./report.ts";

/** The report for people. */
export const formatReport = (report: Report): string =>
  formatSections(report, [
    facts(report),
    rulesTable(report),
    decisionsTable(report),
    comparedTable(report),
    clientsTable(report),
    notes(report),
  ]);

function facts({ run, late, compared, ...report }: Report): string {
  const where = run.cluster === undefined ? "" : ` at ${run.cluster}`;
  const pace = compared === undefined ? `speed ${run.speed}` : "in simulated time";
  const failed = Object.entries(report.failures).map(
    ([cause, times]) => `${formatNumber(times)} failed (${cause})`,
  );
  const statuses = Object.entries(report.statuses).map(
    ([status, times]) => `${status} × ${formatNumber(times)}`,
  );
  const answers = [
    `${formatNumber(report.admitted)} allowed`,
    `${formatNumber(report.denied)} rejected`,
    ...(report.undecided > 0
      ? [`${formatNumber(report.undecided)} rejected by the server before a Worker ran`]
      : []),
    ...failed,
  ];
  const sent = `within ${formatShortDuration(run.tookMs)}, at most ${formatMs(late.maxMs)} ms late (p99 ${formatMs(late.p99Ms)} ms)`;
  return [
    `cluster  ${run.pops.join(" ")}${where}, ${pace}, spread ${run.spread}, seed ${run.seed}`,
    ...(compared === undefined ? [`sent     ${sent}`] : []),
    `results  ${answers.join(", ")} (${statuses.join(", ")})`,
  ].join("\n");
}

function rulesTable({ rules, run }: Report): string {
  const rows = rules.map((rule) => [
    rule.mode === "shadow" ? `${rule.name} (shadow)` : rule.name,
    `${rule.limit} per ${rule.window}${run.speed === 1 ? "" : ` (run as ${formatShortDuration(rule.windowRunMs)})`}`,
    formatNumber(rule.requests),
    formatNumber(rule.admitted),
    formatNumber(rule.denied + rule.deniedByOthers),
    rule.requests === 0 ? "-" : `${((100 * rule.waited) / rule.requests).toFixed(1)} %`,
    formatNumber(rule.claims),
    orNone(rule.excess, formatNumber),
    orNone(rule.falseDenials, formatNumber),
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

const orNone = (value: number | undefined, words: (value: number) => string): string =>
  value === undefined ? "-" : words(value);

function decisionsTable({ decisions }: Report): string {
  const rows = decisions.map(({ decision, requests, p50Ms, p99Ms, addedP50Ms, addedP99Ms }) => [
    ...[
      decision,
      formatNumber(requests),
      formatMs(p50Ms),
      formatMs(p99Ms),
      orNone(addedP50Ms, formatMs),
      orNone(addedP99Ms, formatMs),
    ],
  ]);
  return formatTable([["decision", "requests", "p50 ms", "p99 ms", "added p50", "added p99"], ...rows], 1);
}

/** Ways of counting: what each did, and what it needs. Empty for a run over HTTP, which does not count messages. */
function comparedTable({ compared = [], requests, rules }: Report): string {
  if (compared.length === 0) return "";
  const per = (total: number): string => formatRate((1_000 * total) / requests);
  const rows = compared.map(({ name, excess, missing, peak, messages, bill }) => {
    const { calls, asks, rowsWritten, announcements, frames, connections } = messages;
    return [
      ...[
        name,
        orNone(excess, formatNumber),
        orNone(missing, formatNumber),
        peakText(peak, rules.length > 1),
      ],
      ...[calls, asks, rowsWritten, announcements, frames, connections].map(per),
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

/** The most that was admitted for one client in one window, and the most that can be. */
export const peakText = ({ rule, admitted, bound }: Peak, named: boolean): string =>
  `${named ? `${rule} ` : ""}${formatNumber(admitted)} of ${formatNumber(bound)}`;

function clientsTable({ clients }: Report): string {
  const rows = clients.map(({ client, requests, admitted, denied, pops }) => [
    ...[client, formatNumber(requests), formatNumber(admitted), formatNumber(denied), pops.join(" ")],
  ]);
  return formatTable([["client", "requests", "allowed", "rejected", "POPs"], ...rows], 1, [4]);
}

function notes({ decisions, keptPace, compared }: Report): string {
  const lines = [
    "waited: the share of requests that needed a round trip to an owner. claims: the (client, window) pairs that had one.",
    "overshoot, undershoot: requests allowed beyond, or short of, an exact counter that sees them in the order sent.",
    "peak of maximum: the most requests allowed for one client in one window, and the guaranteed maximum, L + (k−1)(T−1+N).",
  ];
  if (decisions.some((row) => row.addedP50Ms !== undefined))
    lines.push(
      "added: the latency above the median of the requests that were decided locally (credit, unlimited).",
    );
  if (compared !== undefined)
    lines.push(
      "Per 1,000 requests: calls to owners, the lease requests in them, rows written, announcements to hubs, frames",
      "from hubs, and connections to hubs. $: the Durable Object cost of a million requests, at the prices of",
      `${PRICES.asOf.durableObjects}, without the monthly allowances.`,
    );
  if (!keptPace)
    lines.push(
      "This machine was too slow for this speed. It delayed requests by more than 1 % of the shortest window, so overshoot",
      "and undershoot are imprecise. Choose a lower --speed.",
    );
  return lines.join("\n");
}
