/** The input, the goals and the table format that all benchmarks share. */
import { formatTable } from "../../cli/terminal/columns.ts";
import type { Figure, Spread } from "./interleave.ts";

/** Receives the share of the work that is done, from 0 to 1. */
export type Progress = (share: number) => void;

export interface Context {
  readonly rounds: number;
  readonly progress: Progress;
  /** The Workers that `throughput` measures, or `undefined` for all. */
  readonly cases?: readonly string[] | undefined;
  /** The Workers that `startup` measures, or `undefined` for all. */
  readonly starts?: readonly string[] | undefined;
  /** Another commit to compare with, and its source folder. Undefined if none is wanted, or without Git history. */
  readonly beside?:
    | { readonly name: string; readonly source: string; readonly isRequested?: boolean }
    | undefined;
  /** Selects the workloads of `bill`, `crowded-hub`, `botnet`, `collector` and `waits` by name. */
  readonly workloads?: RegExp | undefined;
  /** The path of the access log that `bill` replays. */
  readonly log?: string | undefined;
}

/** A target for a measured value. */
export interface Goal {
  readonly text: string;
  readonly actual: number;
  readonly met: boolean;
}

/** A benchmark's results, for `--json` and as text. */
export interface Outcome {
  readonly figures: { readonly goals?: readonly Goal[]; readonly [name: string]: unknown };
  readonly text: string;
}

/** Scales the progress of one of several equal steps to the whole. */
export const scaleProgress =
  (progress: Progress, done: number, steps: number): Progress =>
  (share) =>
    progress((done + share) / steps);

/** A value that could not be measured is NaN, and misses the goal. */
export const atMost = (text: string, actual: number, most: number): Goal => ({
  text,
  actual,
  met: actual <= most,
});

export const atLeast = (text: string, actual: number, least: number): Goal => ({
  text,
  actual,
  met: actual >= least,
});

/** The text consists of the non-empty paragraphs, and one line for each goal. */
export function createOutcome(
  paragraphs: readonly string[],
  figures: object,
  goals: readonly Goal[],
): Outcome {
  const lines = goals.map(
    ({ text, actual, met }) =>
      `${met ? "met   " : "missed"} ${text}: ${actual.toFixed(actual < 2 && !Number.isInteger(actual) ? 3 : 2)}`,
  );
  const text = [...paragraphs, lines.join("\n")].filter((paragraph) => paragraph !== "").join("\n\n");
  return { figures: { ...figures, goals }, text };
}

/** The function that formats each cell, by the column's heading. */
export type Columns<T> = Readonly<Record<string, (item: T) => string>>;

/** Formats one row for each item. The first `left` columns are left-aligned. */
export function tabulate<T>(items: readonly T[], columns: Columns<T>, left = 1): string {
  const rows = items.map((item) => Object.values(columns).map((cell) => cell(item)));
  return formatTable([Object.keys(columns), ...rows], left);
}

export const fixed = (value: number): string => value.toFixed(2);
const formatFactor = (value: number): string => `${fixed(value)}×`;
export const percent = (share: number): string =>
  Number.isNaN(share) ? "-" : `${(100 * share).toFixed(1)} %`;
export const range = ({ least, most }: Spread, format: (value: number) => string): string =>
  `${format(least)} to ${format(most)}`;

/** The columns that show a measurement's noise. */
export const NOISE_COLUMNS: Columns<Pick<Figure, "same">> = {
  "noise (A/A)": ({ same }) => formatFactor(same.median),
  "noise by round": ({ same }) => range(same.spread, formatFactor),
};
