/** Formats the report as plain text, starting with a summary of what each rule would do. */

import { formatCount, formatNumber, formatShortDuration, formatTable } from "../../../terminal/columns.ts";
import { formatLogText } from "../../logs/display.ts";
import { formatLineCounts } from "../../logs/summary.ts";
import { formatProposal } from "../../propose/format.ts";
import {
  buildDenialLists,
  formatClientName,
  formatLimit,
  formatMainActivity,
  formatPeakUsage,
  formatPercent,
  formatTimestamp,
  formatVerdict,
  getCaveats,
} from "./format.ts";
import type { ClientReport, ReplayReport, RequestCount, RuleReport } from "./report.ts";

/** @param measured additional sections with measurements */
export function formatReport(report: ReplayReport, measured: readonly string[] = []): string {
  const parts = [
    report.rules.map((rule) => `${formatRuleName(rule)} ${formatVerdict(rule)}`).join("\n"),
    ...report.rules.flatMap(formatRuleSections),
    ...measured,
    formatInputs(report),
    getCaveats(report)
      .map((note) => `! ${note}`)
      .join("\n"),
    report.proposal === undefined ? "" : formatProposal(report.proposal),
  ];
  return `${parts.filter((part) => part !== "").join("\n\n")}\n`;
}

const formatRuleName = (rule: RuleReport): string =>
  `${rule.name} (${formatLimit(rule)}${rule.dormant === undefined ? "" : `; ${rule.dormant}`})`;

function formatRuleSections(rule: RuleReport): readonly string[] {
  const { most, nearest, limits, name } = rule;
  const others = rule.deniedClients - most.length;
  return [
    most.length === 0
      ? ""
      : [
          `${name}: rejected clients`,
          ...most.map((client) => formatDeniedClient(client)),
          ...(others > 0 ? [`  … and ${formatCount(others, "other client")}`] : []),
        ].join("\n\n"),
    nearest.length === 0
      ? ""
      : `${name}: clients closest to the limit\n\n${indent(formatTable([["client", "used", "requests", "activity"], ...nearest.map((client) => buildNearClientRow(client, rule))], 1, [3]))}`,
    limits.length < 2
      ? ""
      : `${name}: other limits\n\n${indent(formatTable([["limit", "clients rejected", "requests rejected", ""], ...buildLimitRows(rule)], 1, [3]))}`,
  ];
}

const indent = (text: string): string => text.replace(/^/gm, "  ");

function formatDeniedClient({ key, requests, denied, denials, agents }: ClientReport): string {
  const lines = [
    `${formatClientName(key)}: ${formatNumber(denied)} of ${formatCount(requests, "request")} rejected`,
  ];
  for (const { title, paths, others } of buildDenialLists(denials)) {
    lines.push(
      `  ${title}`,
      ...[...paths.map(formatRequestCount), ...(others === "" ? [] : [`  … ${others}`])].map(indent),
    );
  }
  return indent([...lines, ...agents.map(({ text }) => `  ${formatLogText(text)}`)].join("\n"));
}

const formatRequestCount = ({ text, requests }: RequestCount): string =>
  `  ${formatNumber(requests)} × ${formatLogText(text)}`;

const buildNearClientRow = (client: ClientReport, rule: RuleReport): readonly string[] => [
  formatClientName(client.key),
  formatPeakUsage(client, rule),
  formatNumber(client.requests),
  formatMainActivity(client),
];

const buildLimitRows = ({ limits }: RuleReport): readonly (readonly string[])[] =>
  limits.map((row) => [
    formatLimit(row),
    formatNumber(row.deniedClients),
    `${formatNumber(row.denied)} (${formatPercent(row.denied, row.requests)})`,
    row.own ? "current" : "",
  ]);

function formatInputs({ log, slice, run, requests, clientCount }: ReplayReport): string {
  const span = `in ${formatShortDuration(slice.spanMs)}, starting ${formatTimestamp(slice.from)} UTC`;
  return [
    `log    ${formatLogText(log.path)}: ${formatLineCounts(log.files)}`,
    `       ${formatCount(requests, "request")} from ${formatCount(clientCount, "client")} ${span}`,
    `rules  ${formatLogText(run.rules)}`,
  ].join("\n");
}
