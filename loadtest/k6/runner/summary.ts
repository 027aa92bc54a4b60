/** Formats a run's results like k6's own summary. */
import { formatNumber, formatRate, formatShortDuration, formatTable } from "../../../cli/terminal/columns.ts";
import type { Series } from "./metrics.ts";
import { checks, registry } from "./session.ts";
import type { ThresholdResult } from "./thresholds.ts";

const mark = (passed: boolean): string => (passed ? "✓" : "✗");

export function formatSummary(verdicts: readonly ThresholdResult[], seconds: number): string {
  const parts = [
    formatSection("thresholds", formatVerdicts(verdicts)),
    formatSection(
      "checks",
      Array.from(checks, ([name, { passes, fails }]) =>
        fails === 0 ? `✓ ${name}` : `✗ ${name}: ${passes} of ${passes + fails}`,
      ),
    ),
    formatSection("metrics", formatMetrics(seconds)),
  ];
  return `${parts.filter((part) => part !== "").join("\n\n")}\n`;
}

const formatSection = (title: string, lines: readonly string[]): string =>
  lines.length === 0 ? "" : [title, ...lines.map((line) => `  ${line}`)].join("\n");

function formatVerdicts(verdicts: readonly ThresholdResult[]): readonly string[] {
  if (verdicts.length === 0) {
    return [];
  }
  const rows = verdicts.map(({ metric, text, condition, found, passed }) => [
    mark(passed),
    metric,
    text,
    `${condition.aggregate}=${Number(found.toFixed(2))}`,
  ]);
  return formatTable(rows, 4).split("\n");
}

function formatMetrics(seconds: number): readonly string[] {
  const used = Array.from(registry.series).filter(([, { samples }]) => samples > 0);
  const rows = used
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, series]) => [name, formatSeries(name, series, seconds)]);
  return rows.length === 0 ? [] : formatTable(rows, 2).split("\n");
}

function formatSeries(name: string, series: Series, seconds: number): string {
  if (series.kind === "counter") {
    return `${formatNumber(series.sum)}  ${formatRate(series.aggregate("rate", seconds))}/s`;
  }
  if (series.kind === "rate") {
    return `${(100 * series.aggregate("rate", seconds)).toFixed(2)} %  ${series.sum} of ${series.samples}`;
  }
  // k6's built-in trends are durations.
  const isTime = name.includes("_duration");
  const format = (value: number): string =>
    isTime ? formatShortDuration(value) : String(Number(value.toFixed(2)));
  return ["avg", "min", "med", "max", "p(90)", "p(95)"]
    .map((aggregate) => `${aggregate}=${format(series.aggregate(aggregate, seconds))}`)
    .join(" ");
}
