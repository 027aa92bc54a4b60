/**
 * Renders a timeline as an SVG chart, with allowed requests above the axis and rejected requests below it.
 */

import { html } from "hono/html";
import { formatDuration } from "../../../../shared/time.ts";
import { formatNumber } from "../../../terminal/columns.ts";
import { formatTimestamp } from "./format.ts";
import type { TimelineCounts } from "./report.ts";
import type { TimeAxis } from "./timeline.ts";

/** Markup. A template escapes every other value. */
export type Html = ReturnType<typeof html>;

const BAR = 4;
const GAP = 1;
const HEIGHT = 60;
/** Keeps every non-empty bar visible. */
const MIN_BAR_HEIGHT = 1.5;

/** @param subject what the chart shows, for its accessible label */
export function renderChart({ admitted, denied }: TimelineCounts, axis: TimeAxis, subject: string): Html {
  const peaks = [admitted, denied].map((counts) => Math.max(...counts));
  const [up = 0, down = 0] = peaks;
  const scale = (HEIGHT - 2 * MIN_BAR_HEIGHT) / Math.max(1, up + down);
  const middle = MIN_BAR_HEIGHT + up * scale;
  const buildBarPath = (counts: readonly number[], sign: 1 | -1): string =>
    counts
      .map((count, index) => {
        const height = Math.max(MIN_BAR_HEIGHT, count * scale).toFixed(1);
        return count === 0
          ? ""
          : `M${index * BAR} ${middle.toFixed(1)}v${sign < 0 ? "-" : ""}${height}h${BAR - GAP}v${sign < 0 ? "" : "-"}${height}z`;
      })
      .join("");
  const formatTotal = (counts: readonly number[]): string =>
    formatNumber(counts.reduce((total, count) => total + count, 0));
  const width = axis.parts * BAR;
  const end = axis.start + axis.parts * axis.partMs;
  const bucketLabel = formatDuration(axis.partMs);
  return html`<svg viewBox="0 0 ${width} ${HEIGHT}" preserveAspectRatio="none" role="img" aria-label="${subject} over time: ${formatTotal(admitted)} requests allowed, ${formatTotal(denied)} rejected">
<path class="admitted" d="${buildBarPath(admitted, -1)}"/><path class="denied" d="${buildBarPath(denied, 1)}"/>
<line class="axis" x1="0" x2="${width}" y1="${middle.toFixed(1)}" y2="${middle.toFixed(1)}"/></svg>
<p class="ends muted"><span>${formatAxisTime(axis.start)}</span><span>at most ${formatNumber(up)} allowed and ${formatNumber(down)} rejected in ${bucketLabel}</span><span>${formatAxisTime(end)}</span></p>`;
}

const formatAxisTime = (at: number): string => formatTimestamp(new Date(at).toISOString()).slice(0, 16);
