/**
 * Observations of sampled keys at one isolate, until an auditor has them. Each rule has one report out at a time, which is repeated byte
 * for byte until it is confirmed.
 *
 *    note ──▶ open windows ──take──▶ report ──acknowledged──▶ gone
 *                                       └──after OBSERVED_LIFE──▶ given up: the next report says what is missing
 *
 * Memory is bounded. If there is too much, whole windows of a key are left out and marked as incomplete, so that a figure may be missing
 * but is never wrong.
 */
import type { Judged } from "../isolate/notes.ts";
import { hex32 } from "../keys/hash.ts";
import { gridOf } from "../rules/grid.ts";

import { policyOf } from "../rules/policy.ts";
import type { Rule } from "../rules/rule.ts";
import {
  after,
  type DurationMs,
  durationMs,
  type EpochMs,
  later,
  NEVER,
  windowAt,
  windowEnd,
  windowStart,
} from "../time.ts";
import { encodeReport, type ObservedRow, type ObservedWindow } from "./report.ts";

/**
 * Requests of a sampled key are summed up in steps of W/L, the time in which a unit comes back, within these bounds. With longer steps the
 * exact count would not know when there was room; with shorter ones each request would need a row.
 */
export const OBSERVED_STEP_MIN: DurationMs = durationMs(100);
export const OBSERVED_STEP_MAX: DurationMs = durationMs(1_000);

/** The most rows, about 100 bytes each, and windows, about 300 bytes each, between two reports. */
export const OBSERVED_ROWS_MAX = 2_048;
export const OBSERVED_WINDOWS_MAX = 1_024;

/** How long an isolate collects observations. Each rule with some costs one call then. */
export const OBSERVE_PAUSE: DurationMs = durationMs(5_000);

/** An unconfirmed report is given up after this time. The next one says what is missing. */
export const OBSERVED_LIFE: DurationMs = durationMs(20_000);

/** The length of a step under a rule. */
export const stepOf = ({ window, limit }: Pick<Rule, "window" | "limit">): DurationMs =>
  durationMs(Math.max(OBSERVED_STEP_MIN, Math.min(OBSERVED_STEP_MAX, Math.floor(window / limit))));

/** One key in one window. */
interface OpenWindow extends Omit<ObservedWindow, "rows" | "complete"> {
  complete: boolean;
  /** By step and cost. */
  readonly rows: Map<string, [number, number, number, number, number]>;
}

/** The observations for one rule's auditor. */
interface Desk {
  readonly open: Map<string, OpenWindow>;
  seq: number;
  flight: { readonly bytes: Uint8Array; readonly madeAt: EpochMs; readonly lostUntil: EpochMs } | undefined;
  lostUntil: EpochMs;
}

export class Observations {
  readonly #source: string;
  readonly #rules: readonly Rule[];
  readonly #desks: readonly Desk[];
  #rows = 0;
  #windows = 0;

  /** @param source the isolate's id */
  constructor(source: string, rules: readonly Rule[]) {
    this.#source = source;
    this.#rules = rules;
    this.#desks = rules.map(() => ({ open: new Map(), seq: 0, flight: undefined, lostUntil: NEVER }));
  }

  /** Notes the outcome of a request. */
  note({ ruleIndex, hi, lo, at, cost, outcome, byHand }: Judged): void {
    const rule = this.#rules[ruleIndex];
    const desk = this.#desks[ruleIndex];
    // An auditor replays requests under one limit, the rule's own.
    if (rule === undefined || desk === undefined || rule.sharesId === true) return;
    const grid = gridOf(rule, lo, at);
    const window = windowAt(grid, at);
    const open = this.#open(desk, hex32(hi) + hex32(lo), grid.offsetMs, window);
    if (open === undefined) {
      desk.lostUntil = later(desk.lostUntil, windowEnd(grid, window));
      return;
    }
    if (byHand) this.#spoil(open);
    if (!open.complete) return;
    const stepMs = stepOf(rule);
    const last = Math.ceil(grid.lengthMs / stepMs) - 1;
    const step = Math.min(last, Math.max(0, Math.floor((at - windowStart(grid, window)) / stepMs)));
    const name = `${step} ${cost}`;
    let row = open.rows.get(name);
    if (row === undefined) {
      if (this.#rows >= OBSERVED_ROWS_MAX) {
        this.#spoil(open);
        return;
      }
      row = [step, cost, 0, 0, 0];
      open.rows.set(name, row);
      this.#rows += 1;
    }
    if (outcome === "denied") row[3] += 1;
    else row[2] += 1;
    if (outcome === "unowned") row[4] += 1;
  }

  #open(desk: Desk, key: string, offsetMs: DurationMs, window: number): OpenWindow | undefined {
    const name = `${key} ${window}`;
    const known = desk.open.get(name);
    if (known !== undefined) return known;
    if (this.#windows >= OBSERVED_WINDOWS_MAX) return undefined;
    this.#windows += 1;
    const open: OpenWindow = { key, offsetMs, window, complete: true, rows: new Map() };
    desk.open.set(name, open);
    return open;
  }

  /** Marks a key's window as incomplete, and drops its rows. */
  #spoil(open: OpenWindow): void {
    open.complete = false;
    this.#rows -= open.rows.size;
    open.rows.clear();
  }

  /** Returns the indexes of rules with something to report. */
  due(now: EpochMs): readonly number[] {
    return this.#desks.flatMap((desk, ruleIndex) => {
      this.#expire(desk, now);
      return desk.flight !== undefined || desk.open.size > 0 || desk.lostUntil !== NEVER ? [ruleIndex] : [];
    });
  }

  /** Returns the report that is out, or else a new one with all open windows; `undefined` if there are none. */
  take(ruleIndex: number, now: EpochMs): Uint8Array | undefined {
    const desk = this.#desks[ruleIndex];
    const rule = this.#rules[ruleIndex];
    if (desk === undefined || rule === undefined) return undefined;
    this.#expire(desk, now);
    if (desk.flight !== undefined) return desk.flight.bytes;
    if (desk.open.size === 0 && desk.lostUntil === NEVER) return undefined;
    const windows = Array.from(desk.open.values(), (open) => ({ ...open, rows: rowsOf(open) }));
    desk.seq += 1;
    const bytes = encodeReport({
      source: this.#source,
      seq: desk.seq,
      rule: policyOf(rule, { lengthMs: rule.window, offsetMs: durationMs(0) }),
      stepMs: stepOf(rule),
      windows,
      ...(desk.lostUntil !== NEVER && { lostUntil: desk.lostUntil }),
    });
    desk.flight = { bytes, madeAt: now, lostUntil: desk.lostUntil };
    desk.lostUntil = NEVER;
    for (const open of desk.open.values()) this.#rows -= open.rows.size;
    this.#windows -= desk.open.size;
    desk.open.clear();
    return bytes;
  }

  /** The auditor has confirmed a report. */
  acknowledged(ruleIndex: number, bytes: Uint8Array): void {
    const desk = this.#desks[ruleIndex];
    if (desk?.flight?.bytes === bytes) desk.flight = undefined;
  }

  /** The auditor cannot read a report. */
  refused(ruleIndex: number, bytes: Uint8Array, now: EpochMs): void {
    const desk = this.#desks[ruleIndex];
    if (desk?.flight?.bytes === bytes) this.#lose(desk, now);
  }

  #expire(desk: Desk, now: EpochMs): void {
    if (desk.flight !== undefined && after(desk.flight.madeAt, OBSERVED_LIFE) <= now) this.#lose(desk, now);
  }

  #lose(desk: Desk, now: EpochMs): void {
    const told = desk.flight?.lostUntil ?? NEVER;
    desk.flight = undefined;
    desk.lostUntil = later(later(desk.lostUntil, told), now);
  }
}

const rowsOf = ({ rows }: OpenWindow): readonly ObservedRow[] => [...rows.values()];
