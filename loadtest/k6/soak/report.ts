/** Evaluates and formats the results of a soak test. */
import { formatCount, formatNumber, formatRate, formatTable } from "../../../cli/terminal/columns.ts";
import { type Step, TARGET_SHARE } from "./calibrate.ts";
import {
  GROWTH_MAX,
  type IsolateMemory,
  isFlat,
  type MemorySample,
  summarizeMemory,
  summarizeResident,
} from "./memory.ts";

/** The most log lines that the report shows. */
const LINES_SHOWN = 5;

export interface SoakReport {
  /** The iterations per second. */
  readonly rate: number;
  /** The median utilization of the machine or of the cluster's main thread, and its target. From 0 to 1. */
  readonly busyShare: number;
  readonly targetShare: number;
  /** The calibration's steps. Empty if the rate was given. */
  readonly steps: readonly Step[];
  /** The full minutes after the warm-up. */
  readonly minutes: number;
  /** Each minute's lowest reading in bytes, after a full garbage collection. */
  readonly memory: readonly IsolateMemory[];
  /** The memory of the workerd process in each minute. It does not affect the verdict. */
  readonly resident: readonly number[];
  /** The clients that disconnected while they waited for an owner. */
  readonly disconnected: number;
  /** The requests that were still waiting after the end, and the lease requests that were still in flight. */
  readonly waiting: number;
  readonly out: number;
  /** The number of log lines that reported a problem. */
  readonly printedLines: number;
  readonly printed: readonly string[];
  /** Empty if the test has passed. */
  readonly failures: readonly string[];
}

export interface Observations {
  readonly rate: number;
  readonly share: number;
  readonly steps: readonly Step[];
  readonly minutes: number;
  readonly samples: readonly MemorySample[];
  readonly disconnected: number;
  readonly pending: { readonly waiting: number; readonly out: number };
  readonly printed: readonly string[];
  /** The script's exit code. */
  readonly exitCode: number;
}

export function createSoakReport({
  rate,
  share,
  steps,
  minutes,
  samples,
  disconnected,
  pending,
  ...rest
}: Observations): SoakReport {
  const { printed, exitCode } = rest;
  const memory = summarizeMemory(samples, minutes);
  const growing = memory.filter((isolate) => !isFlat(isolate)).map(({ isolate }) => isolate);
  const unread = memory.length === 0 || memory.some((isolate) => isolate.minutes.length < minutes);
  const failures = [
    ...(exitCode === 0 ? [] : ["the script has failed"]),
    ...(unread ? ["memory was not read in every minute"] : []),
    ...(growing.length > 0 ? [`memory grows in ${growing.join(", ")}`] : []),
    ...(pending.waiting > 0
      ? [`${formatCount(pending.waiting, "request")} still ${pending.waiting === 1 ? "waits" : "wait"}`]
      : []),
    ...(pending.out > 0
      ? [`${formatCount(pending.out, "lease request")} ${pending.out === 1 ? "is" : "are"} still in flight`]
      : []),
    ...(printed.length > 0 ? [`the Workers printed ${formatCount(printed.length, "line")}`] : []),
  ];
  return {
    rate,
    busyShare: share,
    targetShare: TARGET_SHARE,
    steps,
    minutes,
    memory,
    resident: summarizeResident(samples, minutes),
    disconnected,
    ...pending,
    printedLines: printed.length,
    printed: printed.slice(0, LINES_SHOWN),
    failures,
  };
}

/** Rows of the limiter's report. */
export function formatSoakRows(soak: SoakReport): readonly (readonly [string, string])[] {
  const rateSource = soak.steps.length === 0 ? "as given" : `calibrated for ${percent(soak.targetShare)}`;
  const criterion =
    soak.minutes > 1 ? `at most ${percent(GROWTH_MAX)} from the first minute to the last` : TOO_SHORT;
  return [
    [
      "load",
      `${formatNumber(soak.rate)} iterations per second, ${rateSource}; the machine or the cluster's thread was ${percent(soak.busyShare)} busy`,
    ],
    ["memory", `MB by minute; ${criterion}`],
    ...formatMemory(soak).map((line): [string, string] => ["", line]),
    ["disconnected", `${formatCount(soak.disconnected, "client")} while they waited for an owner`],
    [
      "pending",
      `${formatNumber(soak.waiting)} waiting requests, ${formatNumber(soak.out)} lease requests in flight`,
    ],
    ["printed", soak.printedLines === 0 ? "nothing" : formatCount(soak.printedLines, "line")],
    ...soak.printed.map((line): [string, string] => ["", line]),
    ["soak", soak.failures.length === 0 ? "✓ passed" : `✗ ${soak.failures.join("; ")}`],
  ];
}

const TOO_SHORT = "not evaluated, because that needs two full minutes";
export const percent = (share: number): string => `${(100 * share).toFixed(0)} %`;

function formatMemory({ memory, resident }: SoakReport): readonly string[] {
  const mark = (isolate: IsolateMemory): string => (isFlat(isolate) ? "✓" : "✗");
  const rows = memory.map((isolate) => [
    isolate.growth === null ? "" : mark(isolate),
    isolate.isolate,
    ...isolate.minutes.map(formatMegabytes),
    isolate.growth === null ? "" : formatGrowth(isolate.growth),
  ]);
  if (resident.length > 0) {
    rows.push(["", "process", ...resident.map(formatMegabytes), ""]);
  }
  return rows.length === 0 ? [] : formatTable(rows, 2).split("\n");
}

const formatMegabytes = (bytes: number): string => formatRate(bytes / 1e6);
const formatGrowth = (growth: number): string =>
  `${growth < 0 ? "−" : "+"}${Math.abs(100 * growth).toFixed(1)} %`;
