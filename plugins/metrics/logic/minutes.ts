/** Counts a region's decisions by POP and rule for each minute, and rolls them up for each hour. */

import * as v from "valibot";
import { decode, encode } from "../../../shared/protocol/codec.ts";
import { count } from "../../../shared/protocol/fields.ts";
import { type Cell, OUTCOMES } from "./messages.ts";
import type { Report } from "./report.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;

/**
 * The maximum number of POP and rule combinations in one minute, about 35 bytes each. Additional ones are
 * counted by rule only.
 */
export const CELLS_MAX = 512;

const cellSchema: v.GenericSchema<unknown, Cell> = v.tuple([
  v.string(),
  v.string(),
  count,
  count,
  count,
  count,
  count,
]);
const cellsSchema = v.array(cellSchema);

/**
 * A minute or an hour: its start, the numbers of requests and of rejected requests, and the encoded cells.
 */
export type CountedSpan = readonly [at: number, requests: number, denied: number, cells: Uint8Array];

const DECISION_COLUMNS = ["credit", "owner", "blocked", "degraded"];

export class MinuteCells {
  readonly #cells = new Map<string, Cell>();

  get isEmpty(): boolean {
    return this.#cells.size === 0;
  }

  /**
   * Adds the requests that an isolate has counted since its previous report, or all of them if this is its
   * first.
   */
  addReport(previous: Report | undefined, { pop, rules }: Report): void {
    const previousCounts = new Map(previous?.rules.map(({ version, counts }) => [version, counts]));
    for (const { version, name, counts } of rules) {
      const cell: Cell = [pop, name, 0, 0, 0, 0, 0];
      for (const [index, { decision, admitted }] of OUTCOMES.entries()) {
        const delta = Math.max(0, (counts[index] ?? 0) - (previousCounts.get(version)?.[index] ?? 0));
        cell[(2 + DECISION_COLUMNS.indexOf(decision)) as 2] += delta;
        if (!admitted) {
          cell[6] += delta;
        }
      }
      this.#add(cell);
    }
  }

  add(cells: Uint8Array): void {
    for (const cell of decodeCells(cells)) {
      this.#add(cell);
    }
  }

  #add([pop, rule, ...numbers]: Cell): void {
    if (numbers.every((number) => number === 0)) {
      return;
    }
    const cellKey = `${pop}\n${rule}`;
    const isFull = this.#cells.size >= CELLS_MAX && !this.#cells.has(cellKey);
    const cell: Cell = this.#cells.get(isFull ? `\n${rule}` : cellKey) ?? [
      isFull ? "" : pop,
      rule,
      0,
      0,
      0,
      0,
      0,
    ];
    for (const [index, number] of numbers.entries()) {
      cell[(2 + index) as 2] += number;
    }
    this.#cells.set(isFull ? `\n${rule}` : cellKey, cell);
  }

  toSpan(at: number): CountedSpan {
    const cells = [...this.#cells.values()];
    return [at, ...sumCells(cells), encode(cells)];
  }
}

/** Returns the numbers of requests and of rejected requests, for one rule or for all rules. */
export function sumCells(cells: readonly Cell[], rule?: string): [requests: number, denied: number] {
  const sum: [number, number] = [0, 0];
  for (const [, name, credit, owner, blocked, degraded, denied] of cells) {
    if (rule !== undefined && name !== rule) {
      continue;
    }
    sum[0] += credit + owner + blocked + degraded;
    sum[1] += denied;
  }
  return sum;
}

/** Decodes the cells of a span. Returns no cells if they cannot be decoded. */
export function decodeCells(cells: unknown): readonly Cell[] {
  const decoded = decode(cellsSchema, cells);
  return decoded.ok ? decoded.value : [];
}
