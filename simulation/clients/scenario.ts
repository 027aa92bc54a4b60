/** How `npm run clients` runs a scenario, and helpers for the scenarios' tables. */
import { DEFAULT_POPS } from "../tools/pops.ts";
import type { OpenClientWorld } from "./world.ts";

export interface Scenario {
  /** One line that describes the table. */
  readonly description: string;
  /** The default number of runs for each cell. */
  readonly seeds: number;
  /** The scenario is skipped without an access log. */
  readonly needsLog?: true;
  /** Returns rows that all have the same columns. */
  table(open: OpenClientWorld, seeds: number, log: Log): readonly Row[];
}

/** The requests of an access log, in the order of time. */
export type Log = readonly { readonly client: string; readonly at: number }[];

export type Row = Readonly<Record<string, string | number>>;

/** Assigns `count` isolates to the default POPs in turn. */
export const assignPops = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, at) => DEFAULT_POPS[at % DEFAULT_POPS.length] as string);

export const percent = (part: number, whole: number): string =>
  `${whole === 0 ? "0.0" : ((100 * part) / whole).toFixed(1)} %`;

/** Calls `run` with each seed from 1 to `seeds`. */
export const forSeeds = <T>(seeds: number, run: (seed: number) => T): readonly T[] =>
  Array.from({ length: seeds }, (_, index) => run(index + 1));

export const sumBy = <T>(items: readonly T[], value: (item: T) => number): number =>
  items.reduce((sum, item) => sum + value(item), 0);

export const maxBy = <T>(items: readonly T[], value: (item: T) => number): number =>
  items.reduce((highest, item) => Math.max(highest, value(item)), Number.NEGATIVE_INFINITY);
