/** A bar chart of allowed and rejected requests, with axes and a tooltip. It works with a pointer or a keyboard. */
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { formatCompact, formatCount, formatPercent } from "../format.ts";
import type { Bar } from "../traffic/traffic.ts";
import { useWidth } from "./context.ts";

const HEIGHT = 190;
const MARGIN = { top: 14, right: 4, bottom: 24, left: 42 };
const PLOT_HEIGHT = HEIGHT - MARGIN.top - MARGIN.bottom;
/** The minimum distance between two labels of the time axis, and the maximum width of a bar, in pixels. */
const LABEL_SPACING = 72;
const BAR_WIDTH_MAX = 28;
/** A few rejections remain visible next to many allowed requests. */
const BAR_HEIGHT_MIN = 1.5;

export interface BarChartProps {
  readonly label: string;
  readonly bars: readonly Bar[];
  /** The possible distances between two labels of the time axis, in bars, ascending. */
  readonly labelSteps: readonly number[];
  /** Returns a bar's number on the time axis. A bar gets a label if the number is a multiple of the distance. */
  getOrdinal(bar: Bar): number;
  formatLabel(bar: Bar): string;
  formatTitle(bar: Bar): string;
  /** Returns the number of manual changes within a bar. */
  countChanges?(bar: Bar): number;
  /** The start of the selected bar. */
  readonly selected?: number | undefined;
  /** Makes bars selectable. The last bar stands for the present, which is `undefined`. */
  readonly onSelect?: ((at: number | undefined) => void) | undefined;
  /** Shown on top of the chart, such as an empty state. */
  readonly children?: ComponentChildren;
}

/** Returns the values of the grid lines, from 0 to at least `max`. */
function getGridValues(max: number): readonly number[] {
  const rough = Math.max(1, max / 4);
  const unit = 10 ** Math.floor(Math.log10(rough));
  const step = unit * ([1, 2, 5].find((factor) => factor * unit >= rough) ?? 10);
  return Array.from({ length: Math.ceil(Math.max(max, 4) / step) + 1 }, (_, index) => index * step);
}

/** Returns the left edge of a bar's slot. */
const getX = (index: number, slot: number): number => MARGIN.left + index * slot;

/** Returns the number of bars by which a key moves the selection, or `undefined` for other keys. */
function getKeyMove(key: string, last: number): number | undefined {
  const moves: Readonly<Record<string, number>> = {
    ArrowLeft: -1,
    ArrowDown: -1,
    ArrowRight: 1,
    ArrowUp: 1,
    PageDown: -10,
    PageUp: 10,
    Home: -last,
    End: last,
  };
  return moves[key];
}

const describeCounts = ({ requests, rejected }: Bar): string =>
  `${formatCount(requests - rejected)} allowed, ${formatCount(rejected)} rejected`;

interface LayoutProps extends BarChartProps {
  readonly width: number;
  /** The width that is available to each bar. */
  readonly slot: number;
}

export function BarChart(props: BarChartProps): VNode {
  const { label, bars, selected, onSelect, formatTitle } = props;
  const [ref, width] = useWidth();
  const [pointed, setPointed] = useState<number | undefined>(undefined);

  const slot = Math.max(0, width - MARGIN.left - MARGIN.right) / Math.max(1, bars.length);
  const last = bars.length - 1;
  const selectedIndex = bars.findIndex(({ at }) => at === selected);
  const unselectedIndex = onSelect === undefined ? (pointed ?? last) : last;
  const current = selectedIndex >= 0 ? selectedIndex : unselectedIndex;

  const clamp = (index: number): number => Math.max(0, Math.min(last, index));
  const findIndex = ({ clientX }: MouseEvent): number =>
    clamp(Math.floor((clientX - (ref.current?.getBoundingClientRect().left ?? 0) - MARGIN.left) / slot));
  const moveTo = (index: number): void => {
    setPointed(index);
    onSelect?.(index === last ? undefined : bars[index]?.at);
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const move = getKeyMove(event.key, last);
    if (move === undefined) {
      return;
    }
    event.preventDefault();
    moveTo(clamp(current + move));
  };

  const currentBar = bars[current];
  const drawBand = (index: number, kind: string): VNode => (
    <rect class={kind} x={getX(index, slot)} y={MARGIN.top} width={slot} height={PLOT_HEIGHT} />
  );

  return (
    <div class="chart" ref={ref}>
      <div
        role="slider"
        tabIndex={0}
        class={onSelect && "is-selectable"}
        aria-label={label}
        aria-valuemin={0}
        aria-valuemax={last}
        aria-valuenow={current}
        aria-valuetext={currentBar && `${formatTitle(currentBar)}: ${describeCounts(currentBar)}`}
        onKeyDown={onKeyDown}
        onPointerMove={(event) => setPointed(findIndex(event))}
        onPointerLeave={({ pointerType }) => pointerType === "mouse" && setPointed(undefined)}
        onBlur={() => setPointed(undefined)}
        onClick={(event) => moveTo(findIndex(event))}
      >
        <svg width="100%" height={HEIGHT} aria-hidden="true">
          {pointed !== undefined && drawBand(pointed, "pointed")}
          {selectedIndex >= 0 && drawBand(selectedIndex, "selected")}
          {width > 0 && <Plot {...props} width={width} slot={slot} />}
        </svg>
      </div>
      {pointed !== undefined && <Tooltip {...props} index={pointed} width={width} slot={slot} />}
      {props.children}
    </div>
  );
}

function Tooltip(props: LayoutProps & { readonly index: number }): VNode | null {
  const { bars, index, width, slot, formatTitle, countChanges } = props;
  const bar = bars[index];
  if (bar === undefined) {
    return null;
  }

  // The tooltip is on the side of the bar that has more space.
  const isInLeftHalf = index < (bars.length - 1) / 2;
  const style = isInLeftHalf
    ? { left: `${getX(index + 1, slot) + 8}px` }
    : { right: `${width - getX(index, slot) + 8}px` };
  const share = bar.rejected >= 0.5 ? ` (${formatPercent(bar.rejected / bar.requests)})` : "";
  const changes = countChanges?.(bar) ?? 0;

  return (
    <div class="tooltip" aria-hidden="true" style={style}>
      <b>{formatTitle(bar)}</b>
      <TooltipRow swatch="allowed" name="Allowed" value={formatCount(bar.requests - bar.rejected)} />
      <TooltipRow swatch="rejected" name="Rejected" value={`${formatCount(bar.rejected)}${share}`} />
      {changes > 0 && <TooltipRow swatch="change" name="Manual changes" value={formatCount(changes)} />}
    </div>
  );
}

const TooltipRow = ({
  swatch,
  name,
  value,
}: Readonly<Record<"swatch" | "name" | "value", string>>): VNode => (
  <p>
    <span class={`swatch ${swatch}`} />
    {name} <span>{value}</span>
  </p>
);

function Plot(props: LayoutProps): VNode {
  const { bars, width, slot, labelSteps, getOrdinal, formatLabel, countChanges } = props;
  const grid = getGridValues(Math.max(...bars.map(({ requests }) => requests)));
  const scale = PLOT_HEIGHT / (grid.at(-1) ?? 1);
  const bottom = MARGIN.top + PLOT_HEIGHT;
  const barWidth = Math.min(BAR_WIDTH_MAX, slot > 3 ? slot * 0.76 : slot);

  const getCenter = (index: number): number => MARGIN.left + (index + 0.5) * slot;
  const getHeight = (value: number): number => (value < 0.01 ? 0 : Math.max(BAR_HEIGHT_MIN, value * scale));

  // One path for each colour keeps the number of elements small.
  const buildPath = (getExtent: (bar: Bar) => readonly [below: number, height: number]): string =>
    bars
      .map((bar, index) => {
        const [below, height] = getExtent(bar);
        const x = (getCenter(index) - barWidth / 2).toFixed(1);
        return height === 0
          ? ""
          : `M${x} ${(bottom - below).toFixed(1)}v${(-height).toFixed(1)}h${barWidth.toFixed(1)}v${height.toFixed(1)}z`;
      })
      .join("");
  const getAllowedHeight = ({ requests, rejected }: Bar): number => getHeight(requests - rejected);

  const labelStep = labelSteps.find((step) => step * slot >= LABEL_SPACING) ?? labelSteps.at(-1) ?? 1;
  return (
    <>
      {grid.map((value) => (
        <g key={value} class="y-axis">
          <path
            class={value === 0 ? "baseline" : "grid"}
            d={`M${MARGIN.left} ${Math.round(bottom - value * scale) + 0.5}H${width - MARGIN.right}`}
          />
          <text x={MARGIN.left - 8} y={bottom - value * scale + 4}>
            {formatCompact(value)}
          </text>
        </g>
      ))}
      <path class="allowed" d={buildPath((bar) => [0, getAllowedHeight(bar)])} />
      <path class="rejected" d={buildPath((bar) => [getAllowedHeight(bar), getHeight(bar.rejected)])} />
      <path
        class="change"
        d={bars
          .map((bar, index) => (countChanges?.(bar) ? `M${getCenter(index)} 2l4 4-4 4-4-4z` : ""))
          .join("")}
      />
      {bars.map(
        (bar, index) =>
          getOrdinal(bar) % labelStep === 0 &&
          getCenter(index) < width - LABEL_SPACING / 3 && (
            <text key={bar.at} class="x-axis" x={getCenter(index)} y={HEIGHT - 6}>
              {formatLabel(bar)}
            </text>
          ),
      )}
    </>
  );
}

export const Legend = ({ hasChanges = false }: { readonly hasChanges?: boolean }): VNode => (
  <ul class="legend" aria-label="Legend">
    {[
      ["allowed", "Allowed"],
      ["rejected", "Rejected"],
      ...(hasChanges ? [["change", "Manual change"]] : []),
    ].map(([swatch, name]) => (
      <li key={name}>
        <span class={`swatch ${swatch}`} />
        {name}
      </li>
    ))}
  </ul>
);
