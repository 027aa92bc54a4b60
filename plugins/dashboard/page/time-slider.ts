/** The time slider: requests and denials by minute or hour, with times below and marks for manual changes. */
import type { ManualChangeView } from "../../../shared/protocol/dashboard-stream.ts";
import { byId, html, setAttribute, setText, svg } from "./dom.ts";
import { formatTimeOfDay, formatWeekday } from "./phrases.ts";
import type { CachedHistory } from "./state.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;

const SPANS = {
  hour: { lengthMs: MINUTE_MS, steps: 60, of: "minutes", markMs: 10 * MINUTE_MS },
  day: { lengthMs: MINUTE_MS, steps: 1_440, of: "minutes", markMs: 4 * HOUR_MS },
  week: { lengthMs: HOUR_MS, steps: 168, of: "hours", markMs: DAY_MS },
} as const;
type SpanName = keyof typeof SPANS;
type SliderSpan = (typeof SPANS)[SpanName];

/** The selected minute or hour. */
export interface Moment {
  readonly at: number;
  readonly lengthMs: number;
}

type Minutes = ReadonlyMap<number, readonly [requests: number, denied: number]>;

const HEIGHT = 100;
/** A label beyond this fraction of the slider's width would be cut off. */
const LABELS_END = 0.9;
/** The width of a change's mark, relative to the slider, so that it is visible in every range. */
const CHANGE_WIDTH = 1 / 250;

export class TimeSlider {
  readonly #range = byId("time", HTMLInputElement);
  readonly #span = byId("span", HTMLSelectElement);
  readonly #requests = svg("path", { class: "requests" });
  readonly #denied = svg("path", { class: "denied" });
  readonly #changes = svg("path", { class: "changed" });
  readonly #onMove: (moment: Moment | undefined) => void;
  #moment: Moment | undefined;
  #barsKey = "";
  #labelsKey = "";

  /** @param at the time in the page's URL, as Unix time in milliseconds */
  constructor(at: number | undefined, now: number, onMove: (moment: Moment | undefined) => void) {
    this.#onMove = onMove;
    byId("bars", SVGSVGElement).append(this.#requests, this.#denied, this.#changes);
    if (at !== undefined) {
      this.#span.value = now - at < HOUR_MS ? "hour" : now - at < DAY_MS ? "day" : "week";
      const { lengthMs } = SPANS[this.#spanName];
      this.#moment = { at: Math.floor(at / lengthMs) * lengthMs, lengthMs };
    }
    this.#range.addEventListener("input", () => this.#move(Number(this.#range.value)));
    this.#span.addEventListener("change", () => this.#set(undefined));
    byId("back", HTMLButtonElement).addEventListener("click", () => {
      this.#set(undefined);
      // The button disappears, so move the focus.
      this.#range.focus({ preventScroll: true });
    });
  }

  /** `undefined` for the present. */
  get moment(): Moment | undefined {
    return this.#moment;
  }

  get #spanName(): SpanName {
    const { value } = this.#span;
    return value === "week" || value === "day" ? value : "hour";
  }

  #set(moment: Moment | undefined): void {
    this.#moment = moment;
    this.#onMove(moment);
  }

  /** @param step from 0 for the oldest to the last one for the present */
  #move(step: number): void {
    const { lengthMs, steps } = SPANS[this.#spanName];
    const newest = Number(this.#range.dataset.newest);
    const stepsBack = steps - 1 - step;
    this.#set(stepsBack === 0 ? undefined : { at: newest - stepsBack * lengthMs, lengthMs });
  }

  /** @param recent the dashboard's own counts by minute, because history is loaded only once a minute */
  draw(
    history: ReadonlyMap<string, CachedHistory>,
    recent: Minutes,
    changes: readonly ManualChangeView[],
    now: number,
  ): void {
    const span = SPANS[this.#spanName];
    const { lengthMs, steps } = span;
    const newest = Math.floor(now / lengthMs) * lengthMs;
    const moment = this.#moment;
    const stepsBack = moment === undefined ? 0 : Math.round((newest - moment.at) / lengthMs);
    this.#range.dataset.newest = String(newest);
    setAttribute(this.#range, "max", String(steps - 1));
    // Writing an unchanged value would disturb a user who is dragging the slider.
    const value = String(Math.max(0, steps - 1 - stepsBack));
    if (this.#range.value !== value) this.#range.value = value;
    const label = moment === undefined ? "now" : formatTimeOfDay(moment.at, now);
    setAttribute(this.#range, "aria-valuetext", label);
    byId("past", HTMLElement).hidden = moment === undefined;
    setText(byId("time-shown", HTMLElement), moment === undefined ? "" : `You see ${label}`);
    this.#drawBars(history, recent, changes, newest, span);
    this.#drawLabels(newest, span);
  }

  #drawBars(
    history: ReadonlyMap<string, CachedHistory>,
    recent: Minutes,
    changes: readonly ManualChangeView[],
    newest: number,
    { lengthMs, steps, of: unit }: SliderSpan,
  ): void {
    const sums = Array.from({ length: steps }, () => [0, 0] as [number, number]);
    const getStep = (at: number): number => steps - 1 - Math.round((newest - at) / lengthMs);
    const add = (at: number, [requests, denied]: readonly [number, number]): void => {
      const sum = sums[getStep(at)];
      if (sum === undefined) return;
      sum[0] += requests;
      sum[1] += denied;
    };
    for (const region of history.values()) {
      for (const [at, numbers] of region[unit]) add(at, numbers);
      if (unit !== "hours") continue;
      // The current hour is not summed up yet, so add its minutes.
      for (const [at, numbers] of region.minutes) {
        const hour = Math.floor(at / lengthMs) * lengthMs;
        if (!region.hours.has(hour)) add(hour, numbers);
      }
    }
    for (const [at, numbers] of unit === "minutes" ? recent : []) {
      const sum = sums[getStep(at)];
      if (sum !== undefined && sum[0] < numbers[0]) [sum[0], sum[1]] = numbers;
    }
    const max = Math.max(1, ...sums.map(([requests]) => requests));
    const heights = sums.map(([requests, denied]) =>
      [requests, denied].map((value) => getBarHeight(value, max)),
    );
    const changeSteps = changes.map(({ at }) => getStep(Math.floor(at / lengthMs) * lengthMs));
    const changed = [...new Set(changeSteps.filter((step) => step >= 0 && step < steps))];
    const barsKey = JSON.stringify([heights, changed]);
    if (barsKey === this.#barsKey) return;
    this.#barsKey = barsKey;
    setAttribute(byId("bars", SVGSVGElement), "viewBox", `0 0 ${steps} ${HEIGHT}`);
    for (const [column, path] of [this.#requests, this.#denied].entries())
      path.setAttribute("d", heights.map((bar, at) => buildBarPath(at, bar[column] ?? 0)).join(""));
    const width = steps * CHANGE_WIDTH;
    this.#changes.setAttribute(
      "d",
      changed.map((step) => `M${step + 0.5 - width / 2} 0h${width}v${HEIGHT}h${-width}z`).join(""),
    );
  }

  /** Labels at round times in the browser's time zone. */
  #drawLabels(newest: number, { lengthMs, steps, markMs }: SliderSpan): void {
    const end = newest + lengthMs;
    const begin = end - steps * lengthMs;
    // Local time is UTC minus this offset.
    const getOffset = (at: number): number => new Date(at).getTimezoneOffset() * MINUTE_MS;
    const marks: number[] = [];
    for (let local = Math.ceil((begin - getOffset(begin)) / markMs) * markMs; ; local += markMs) {
      const at = local + getOffset(local);
      if (at >= end) break;
      if (at > begin && at - begin < LABELS_END * (end - begin)) marks.push(at);
    }
    const labelsKey = `${begin} ${markMs}`;
    if (labelsKey === this.#labelsKey) return;
    this.#labelsKey = labelsKey;
    byId("clock", HTMLElement).replaceChildren(
      ...marks.map((at) => {
        const mark = html("span", {}, markMs === DAY_MS ? formatWeekday(at) : formatTimeOfDay(at, at));
        mark.style.left = `${(100 * (at - begin)) / (end - begin)}%`;
        return mark;
      }),
    );
  }
}

/** A small number still gets a visible bar. */
const getBarHeight = (number: number, max: number): number =>
  number === 0 ? 0 : Math.max(4, Math.round((HEIGHT * number) / max));
const buildBarPath = (at: number, height: number): string =>
  height === 0 ? "" : `M${at} ${HEIGHT}v${-height}h1v${height}z`;
