/** The chart of requests per second by kind of decision, for the last two minutes. */
import uPlot from "uplot";
import { byId, html, setAttribute, setText } from "./dom.ts";
import { formatClock, formatRate } from "./format.ts";
import { DECISIONS, type DecisionKind, type Series } from "./series.ts";

/** The legend shows averages over this time. */
const LEGEND_SECONDS = 5;

const DECISION_LABELS: Readonly<Record<DecisionKind, string>> = {
  credit: "credit (decided at the POP)",
  owner: "owner (asked)",
  blocked: "blocked (denied at the POP)",
  degraded: "degraded (owner out of reach)",
};

export class DecisionChart {
  readonly #root = byId("chart", HTMLElement);
  readonly #legendValues = new Map<DecisionKind, Element>();
  /** Selecting another rule replaces the series. */
  #series: Series | undefined;
  #plot: uPlot | undefined;
  #drawnVersion = -1;
  #data: uPlot.AlignedData = [[]];

  constructor() {
    for (const decision of DECISIONS) {
      const number = html("b", {}, "0");
      this.#legendValues.set(decision, number);
      byId("chart-legend", HTMLElement).append(
        html("li", {}, html("span", { class: `swatch of-${decision}` }), DECISION_LABELS[decision], number),
      );
    }
    // The canvas needs concrete colours, so a new colour scheme needs a new plot.
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.#build());
    new ResizeObserver(() => this.#plot?.setSize(this.#size)).observe(this.#root);
  }

  get #size(): { readonly width: number; readonly height: number } {
    return { width: this.#root.clientWidth, height: this.#root.clientHeight };
  }

  draw(series: Series): void {
    // Each bar covers a second, so nothing changes within one.
    if (series === this.#series && series.version === this.#drawnVersion) return;
    this.#series = series;
    this.#drawnVersion = series.version;
    const { seconds, byDecision } = series.getColumns();
    // To stack the bars, each is drawn with the sum of its own value and those below, behind the previous
    // one.
    const stacked: number[][] = [];
    for (const column of byDecision) {
      const below = stacked.at(-1);
      stacked.push(column.map((value, index) => value + (below?.[index] ?? 0)));
    }
    this.#data = [seconds, ...stacked.toReversed()];
    if (this.#plot === undefined) this.#build();
    else this.#plot.setData(this.#data);
    this.#updateLegend(series);
  }

  #updateLegend(series: Series): void {
    const { byDecision } = series.getTotals(LEGEND_SECONDS);
    const labels: string[] = [];
    for (const [decision, number] of this.#legendValues) {
      const text = formatRate(byDecision[decision] / LEGEND_SECONDS);
      setText(number, text);
      labels.push(`${decision} ${text}`);
    }
    setAttribute(this.#root, "aria-label", `Requests a second now: ${labels.join(", ")}`);
  }

  #build(): void {
    this.#plot?.destroy();
    const styles = getComputedStyle(this.#root);
    const colours = new Map(DECISIONS.map((name) => [name, resolveColour(this.#root, `var(--${name})`)]));
    const [textColour, gridColour] = [
      resolveColour(this.#root, "var(--muted)"),
      resolveColour(this.#root, "var(--line)"),
    ];
    const bars = uPlot.paths.bars?.({ size: [0.86, 40], align: 1 });
    const axis: uPlot.Axis = {
      stroke: textColour,
      font: `12px ${styles.fontFamily}`,
      grid: { stroke: gridColour, width: 1 },
      ticks: { show: false },
    };
    this.#plot = new uPlot(
      {
        ...this.#size,
        legend: { show: false },
        cursor: { show: false },
        padding: [10, 32, 0, 0],
        scales: { y: { range: (_, __, max) => [0, Math.max(4, max * 1.08)] } },
        axes: [
          { ...axis, grid: { show: false }, space: 90, values: (_, ticks) => ticks.map(formatTick) },
          {
            ...axis,
            size: 44,
            space: 34,
            values: (_, ticks) => ticks.map((tick) => formatRate(tick).replace(".0", "")),
          },
        ],
        series: [
          {},
          ...DECISIONS.toReversed().map(
            (name): uPlot.Series => ({
              label: name,
              width: 0,
              points: { show: false },
              fill: colours.get(name) ?? textColour,
              ...(bars && { paths: bars }),
            }),
          ),
        ],
      },
      this.#data,
      this.#root,
    );
  }
}

const formatTick = (seconds: number): string => formatClock(seconds * 1_000).replace(/\.\d+$/, "");

/** Converts a CSS colour to one that a canvas accepts, without variables. */
function resolveColour(root: HTMLElement, colour: string): string {
  const probe = html("i");
  probe.style.color = colour;
  root.append(probe);
  const value = getComputedStyle(probe).color;
  probe.remove();
  return value;
}
