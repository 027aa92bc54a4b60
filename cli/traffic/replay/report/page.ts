/** Renders the report as one self-contained HTML page, which loads no scripts, fonts or images. */
import { createHash } from "node:crypto";
import { html, raw } from "hono/html";
import { formatCount, formatNumber, formatShortDuration } from "../../../terminal/columns.ts";
import { formatLogText } from "../../logs/display.ts";
import { formatLineCounts } from "../../logs/summary.ts";
import { buildProposalSections, formatPasteTitle } from "../../propose/format.ts";
import type { Proposal } from "../../propose/proposal.ts";
import { type Html, renderChart } from "./chart.ts";
import {
  buildDenialLists,
  buildPathList,
  formatClientName,
  formatKeyScope,
  formatLimit,
  formatPeakUsage,
  formatPercent,
  formatTimestamp,
  formatVerdict,
  getCaveats,
} from "./format.ts";
import { PAGE_STYLE } from "./page-style.ts";
import type { ClientReport, ReplayReport, RequestCount, RuleReport } from "./report.ts";
import type { TimeAxis } from "./timeline.ts";

const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  `style-src 'sha256-${createHash("sha256").update(PAGE_STYLE).digest("base64")}'`,
  "base-uri 'none'",
  "form-action 'none'",
].join("; ");

export function renderReportPage(report: ReplayReport): string {
  const { rules, log, slice, requests, clientCount, run, timeline } = report;
  const notes = getCaveats(report);
  const page = html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${CONTENT_SECURITY_POLICY}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="referrer" content="no-referrer">
<title>Rate limit replay</title>
<style>${raw(PAGE_STYLE)}</style>
</head>
<body>
<header>
<h1>Rate limit replay</h1>
<p>${formatCount(requests, "request")} from ${formatCount(clientCount, "client")} in ${formatShortDuration(slice.spanMs)}, starting ${formatTimestamp(slice.from)} UTC</p>
<p class="muted">Log: ${formatLogText(log.path)} (${formatLineCounts(log.files)}). Rules: ${formatLogText(run.rules)}.</p>
</header>
<main>
${[...rules].sort((a, b) => b.denied - a.denied).map((rule) => renderRuleSection(rule, timeline))}
${notes.length === 0 ? "" : html`<section><h2>Notes</h2><ul class="notes">${notes.map(renderNote)}</ul></section>`}
${report.proposal === undefined ? "" : renderProposalSections(report.proposal)}
</main>
</body>
</html>
`;
  return String(page);
}

function renderNote(note: string): Html {
  const [head = "", ...details] = note.split("\n");
  return html`<li>${head}${details.map((line) => html`<p class="muted">${line.trim()}</p>`)}</li>`;
}

const renderRuleSection = (rule: RuleReport, axis: TimeAxis): Html => html`<section>
<h2>${rule.name}</h2>
<p class="muted">${formatLimit(rule)} ${formatKeyScope(rule)}${rule.dormant === undefined ? "" : `; ${rule.dormant}`}</p>
<p class="verdict${rule.denied > 0 ? " hit" : ""}">${capitalize(formatVerdict(rule))}</p>
${rule.requests === 0 ? "" : renderChart(rule.timeline, axis, `Rule ${rule.name}`)}
${rule.requests === 0 ? "" : html`<p class="key muted"><span>allowed</span><span class="denied">rejected</span></p>`}
${rule.limits.length < 2 ? "" : renderLimitsTable(rule)}
${renderClients("Rejected clients", rule.most, axis, ({ denied, requests }) => `${formatNumber(denied)} of ${formatCount(requests, "request")} rejected`)}
${rule.deniedClients > rule.most.length ? html`<p class="muted">and ${formatCount(rule.deniedClients - rule.most.length, "other client")}</p>` : ""}
${renderClients("Clients closest to the limit", rule.nearest, axis, (client) => `used ${formatPeakUsage(client, rule)}`)}
</section>`;

const renderProposalSections = (proposal: Proposal): readonly Html[] => [
  ...buildProposalSections(proposal).map(
    ({ title, items }) => html`<section><h2>${title}</h2><ul class="notes">
${items.map(({ head, lines }) => html`<li>${head}${lines.map((line) => html`<p class="muted">${line}</p>`)}</li>`)}
</ul></section>`,
  ),
  proposal.text === ""
    ? html``
    : html`<section><h2>${formatPasteTitle(proposal)}</h2><pre>${proposal.text}</pre></section>`,
];

const capitalize = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

const renderLimitsTable = ({ limits }: RuleReport): Html => html`<h3>Other limits</h3>
<table><thead><tr><th scope="col">limit</th><th scope="col">clients rejected</th><th scope="col">requests rejected</th></tr></thead><tbody>
${limits.map(
  (row) =>
    html`<tr${row.own ? raw(' class="own"') : ""}><th scope="row">${formatLimit(row)}${row.own ? " (current)" : ""}</th><td>${formatNumber(row.deniedClients)}</td><td>${formatNumber(row.denied)} (${formatPercent(row.denied, row.requests)})</td></tr>`,
)}
</tbody></table>`;

const renderClients = (
  title: string,
  clientReports: readonly ClientReport[],
  axis: TimeAxis,
  formatSummary: (clientReport: ClientReport) => string,
): Html =>
  clientReports.length === 0
    ? html``
    : html`<h3>${title}</h3>${clientReports.map((clientReport) => renderClient(clientReport, axis, formatSummary(clientReport)))}`;

const renderClient = (clientReport: ClientReport, axis: TimeAxis, summary: string): Html => html`<details>
<summary><b>${formatClientName(clientReport.key)}</b><span>${summary}</span></summary>
<div><p class="muted">${formatCount(clientReport.requests, "request")}, ${formatTimestamp(clientReport.first)} to ${formatTimestamp(clientReport.last)}</p>
${renderChart(clientReport.timeline, axis, formatClientName(clientReport.key))}
<ul class="did">${renderActivity(clientReport)}</ul></div>
</details>`;

function renderActivity({ paths, pathCount, agents, denials }: ClientReport): readonly Html[] {
  const renderItem = ({ text, requests }: RequestCount): Html =>
    html`<li><span>${formatNumber(requests)} ×</span>${formatLogText(text)}</li>`;
  const lists =
    denials === undefined ? [buildPathList("requested:", paths, pathCount)] : buildDenialLists(denials);
  return [...lists, ...(agents.length === 0 ? [] : [buildPathList("user agents:", agents, 0)])].flatMap(
    (list) => [
      html`<li class="muted">${capitalize(list.title)}</li>`,
      ...list.paths.map(renderItem),
      list.others === "" ? html`` : html`<li><span></span>${list.others}</li>`,
    ],
  );
}
