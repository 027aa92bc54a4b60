/**
 * The auditor of one rule: collects what all isolates saw of sampled keys, and compares it with an exact
 * count of the same requests. The caller stores the state and passes the time.
 *
 *    reports ──▶ rows ──AUDIT_WAIT later, in order of time──▶ exact count ──end of window──▶ figures
 *
 * If something is missing (a lost report, a key above the limits, the time before the first report), the key
 * is trusted again from a later time, and windows that began earlier are left out.
 *
 * Invariant: figures contain only windows that were observed completely. They may lack something, but what
 * they have is right.
 */
import { calendarWindowOf, gridAround } from "../calendar.ts";
import { MESSAGE_LIFE_MAX } from "../owner/shares.ts";
import type { RulePolicy } from "../protocol/policy.ts";
import type { AccuracyFigures, DemandTold } from "../telemetry/live.ts";
import {
  after,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  later,
  NEVER,
  type WindowGrid,
  windowEnd,
  windowStart,
} from "../time.ts";
import { type AuditedKey, type AuditedWindow, close, newKey, newWindow, replay } from "./audited-key.ts";
import { Demands } from "./demand.ts";
import { isOver, memoryOf } from "./replay.ts";
import type { AccuracyReport, ObservedWindow } from "./report.ts";
import { type AccuracyTotals, NO_TOTALS, together } from "./totals.ts";

/**
 * Rows are replayed at this age. A pause, the life of a report and CLOCK_SKEW_MAX add up to 26 s, and the
 * next report says what was lost.
 */
export const AUDIT_WAIT: DurationMs = durationMs(45_000);

/**
 * Limits for sampled keys, rows and isolates: the state must fit into one value of 2 MB. Further keys are
 * left out.
 */
export const AUDIT_KEYS_MAX = 2_048;
export const AUDIT_ROWS_MAX = 16_384;
export const AUDIT_SOURCES_MAX = 4_096;

export interface KnownSource {
  readonly number: number;
  seq: number;
  seenAt: EpochMs;
}

/** An auditor's complete state, as stored. */
export interface AuditState {
  readonly policy: RulePolicy;
  readonly stepMs: DurationMs;
  totals: AccuracyTotals;
  /** New keys are trusted from this time on. */
  trustedFrom: EpochMs;
  sourcesNumbered: number;
  readonly sources: Map<string, KnownSource>;
  readonly keys: Map<string, AuditedKey>;
  readonly demands: Demands;
}

export class Auditor {
  #state: AuditState | undefined;
  #rows = 0;
  /** The next time at which a row can be replayed or a window can end. */
  #nextAt = Number.POSITIVE_INFINITY;

  constructor(state?: AuditState) {
    this.#state = state;
    for (const key of state?.keys.values() ?? [])
      for (const { rows } of key.windows.values()) this.#rows += rows.length;
    if (state !== undefined) this.#nextAt = NEVER;
  }

  get state(): AuditState | undefined {
    return this.#state;
  }

  /** True for a repeated report. */
  knows({ source, seq }: Pick<AccuracyReport, "source" | "seq">): boolean {
    return seq <= (this.#state?.sources.get(source)?.seq ?? 0);
  }

  /** Takes a report. A repeated one changes nothing. */
  take(report: AccuracyReport, now: EpochMs): void {
    if (this.knows(report)) return;
    const state = this.#stateFor(report, now);
    const source = this.#sourceOf(state, report, now);
    if (report.lostUntil !== undefined) this.#distrust(state, report.lostUntil);
    for (const window of report.windows) this.#add(state, source.number, window, now);
    // At the limit, look for finished keys at once to make room.
    if (state.keys.size >= AUDIT_KEYS_MAX) this.#nextAt = NEVER;
    this.advance(now);
  }

  /** Replays rows and ends windows that are old enough. */
  advance(now: EpochMs): void {
    const state = this.#state;
    if (state === undefined || now < this.#nextAt) return;
    const horizon = after(now, durationMs(-AUDIT_WAIT));
    this.#nextAt = Number.POSITIVE_INFINITY;
    for (const [tag, key] of state.keys) {
      this.#replay(state, tag, key, horizon);
      if (key.windows.size === 0 && this.#isForgotten(state, key, horizon)) state.keys.delete(tag);
    }
  }

  /** The rule's accuracy; `undefined` before the first report. */
  figures(now: EpochMs): AccuracyFigures | undefined {
    this.advance(now);
    const state = this.#state;
    return state && { rule: state.policy.name, ...state.totals };
  }

  /**
   * How much clients asked for. Left out for token buckets: a single number does not tell how full a bucket
   * of another size would have been.
   */
  demand(now: EpochMs): DemandTold | undefined {
    return this.#state?.policy.algorithm === "token-bucket" ? undefined : this.#state?.demands.told(now);
  }

  #stateFor({ rule, stepMs }: AccuracyReport, now: EpochMs): AuditState {
    // A rule keeps its auditor when it is edited. Decisions under the old limit say nothing about the new one.
    if (this.#state !== undefined && !decidesAlike(this.#state.policy, rule)) this.#state = undefined;
    this.#state ??= {
      policy: rule,
      stepMs,
      totals: NO_TOTALS,
      trustedFrom: now,
      sourcesNumbered: 0,
      sources: new Map(),
      keys: new Map(),
      demands: new Demands(),
    };
    return this.#state;
  }

  #sourceOf(state: AuditState, { source, seq }: AccuracyReport, now: EpochMs): KnownSource {
    const known = state.sources.get(source);
    if (known !== undefined) {
      known.seq = seq;
      known.seenAt = now;
      return known;
    }
    state.sourcesNumbered += 1;
    const fresh = { number: state.sourcesNumbered, seq, seenAt: now };
    state.sources.set(source, fresh);
    for (const [id, { seenAt }] of state.sources) {
      if (state.sources.size <= AUDIT_SOURCES_MAX) break;
      // Forgetting an isolate that can still repeat a report would count that report twice.
      if (after(seenAt, MESSAGE_LIFE_MAX) <= now) state.sources.delete(id);
    }
    return fresh;
  }

  /** Observations before this time may be incomplete. */
  #distrust(state: AuditState, until: EpochMs): void {
    state.trustedFrom = later(state.trustedFrom, until);
    for (const key of state.keys.values()) key.trustedFrom = later(key.trustedFrom, until);
  }

  #add(state: AuditState, source: number, seen: ObservedWindow, now: EpochMs): void {
    const key = this.#keyOf(state, seen, now);
    if (key === undefined) return;
    const grid = gridOf(state, key, seen.window);
    const { rows, complete } = seen;
    const start = windowStart(grid, seen.window);
    const horizon = after(now, durationMs(-AUDIT_WAIT));
    // Later rows of that time may have been replayed already.
    const isLate = rows.some(([step]) => after(start, durationMs(step * state.stepMs)) < horizon);
    const fits = this.#rows + rows.length <= AUDIT_ROWS_MAX;
    if (isLate || !complete || !fits) key.trustedFrom = later(key.trustedFrom, windowEnd(grid, seen.window));
    if (windowEnd(grid, seen.window) <= horizon) return;
    const window = key.windows.get(seen.window) ?? newWindow();
    key.windows.set(seen.window, window);
    window.sources.add(source);
    this.#nextAt = Math.min(this.#nextAt, after(start, AUDIT_WAIT));
    if (isLate || !fits) return;
    window.rows.push(...rows);
    this.#rows += rows.length;
  }

  #keyOf(state: AuditState, { key: tag, offsetMs }: ObservedWindow, now: EpochMs): AuditedKey | undefined {
    const known = state.keys.get(tag);
    if (known !== undefined) return known;
    if (state.keys.size >= AUDIT_KEYS_MAX) {
      // The key may be added later, in the middle of its window.
      state.trustedFrom = later(state.trustedFrom, now);
      return undefined;
    }
    const fresh = newKey(offsetMs, state.trustedFrom);
    state.keys.set(tag, fresh);
    return fresh;
  }

  /**
   * Replays a key's rows from before the horizon, in order of time, and ends the windows that were over by
   * then.
   */
  #replay(state: AuditState, tag: string, key: AuditedKey, horizon: EpochMs): void {
    const { policy, stepMs } = state;
    for (const index of [...key.windows.keys()].sort((a, b) => a - b)) {
      const grid = gridOf(state, key, index);
      const keyPolicy = { ...policy, grid };
      const window = key.windows.get(index) as AuditedWindow;
      const start = windowStart(grid, index);
      const hasEnded = windowEnd(grid, index) <= horizon;
      const ripe = hasEnded ? Number.POSITIVE_INFINITY : Math.floor((horizon - start) / stepMs);
      const rows = window.rows.filter(([step]) => step < ripe);
      if (rows.length > 0) {
        window.rows = window.rows.filter(([step]) => step >= ripe);
        this.#rows -= rows.length;
      }
      const wanted = replay(keyPolicy, stepMs, key, window, start, rows);
      state.demands.note(tag, wanted, earlier(horizon, windowEnd(grid, index)));
      if (hasEnded) {
        const figures = close(keyPolicy, key, index, window);
        if (figures !== undefined) state.totals = together(state.totals, figures);
        key.windows.delete(index);
      } else {
        const next = window.rows.length > 0 ? after(later(horizon, start), stepMs) : windowEnd(grid, index);
        this.#nextAt = Math.min(this.#nextAt, after(next, AUDIT_WAIT));
      }
    }
  }

  /** True if forgetting the key would change no later figure. */
  #isForgotten({ policy, stepMs }: AuditState, key: AuditedKey, horizon: EpochMs): boolean {
    const grid = { ...policy.grid, offsetMs: key.offsetMs };
    const isTrusted = after(key.trustedFrom, memoryOf(policy)) <= horizon;
    return isTrusted && isOver({ ...policy, grid }, key.actual, after(horizon, durationMs(-stepMs)));
  }
}

/**
 * The key's window grid. For calendar windows, whose lengths differ, only the window with this index is
 * correct.
 */
const gridOf = ({ policy }: AuditState, { offsetMs }: AuditedKey, index: number): WindowGrid =>
  policy.calendar === undefined
    ? { lengthMs: policy.grid.lengthMs, offsetMs }
    : gridAround(calendarWindowOf(policy.calendar, index));

const decidesAlike = (a: RulePolicy, b: RulePolicy): boolean =>
  a.limit === b.limit && a.none === b.none && a.burst === b.burst && a.blockForMs === b.blockForMs;
