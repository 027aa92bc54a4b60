/**
 * The auditor of one rule measures its accuracy. It collects every isolate's observations of the audited
 * keys, and compares them with an exact count of the same requests. The caller persists the state and
 * supplies the time.
 *
 *    reports ──▶ rows ──after AUDIT_WAIT, in chronological order──▶ exact count ──end of window──▶ totals
 *
 * Data can be missing: a report was lost, a key exceeded the size limits, or no report had arrived yet. The
 * key's `trustedFrom` then moves forward, and windows that began earlier are excluded.
 *
 * Invariant: the totals include only windows that were observed completely. They may be incomplete, but they
 * are never wrong.
 */
import { findAlgorithm } from "../../../shared/algorithms/table.ts";
import { alignToWindow, getCalendarWindowByIndex } from "../../../shared/calendar.ts";
import { MESSAGE_AGE_MAX } from "../../../shared/owner/leases/leases.ts";
import type { RulePolicy } from "../../../shared/protocol/policy.ts";
import {
  after,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  later,
  NEVER,
  type WindowAlignment,
  windowEnd,
  windowStart,
} from "../../../shared/time.ts";
import {
  type AuditedKey,
  type AuditedWindow,
  closeWindow,
  createAuditedKey,
  createAuditedWindow,
  replayWindow,
} from "./audited-key.ts";
import { DemandTracker } from "./demand.ts";
import type { AccuracyStats, DemandSummary } from "./messages.ts";
import { getLookbackMs, isCountExpired } from "./replay.ts";
import type { AccuracyReport, ObservedWindow } from "./report.ts";
import { type AccuracyTotals, EMPTY_TOTALS, mergeTotals } from "./totals.ts";

/**
 * Rows are replayed once they are this old. The reporting interval, a report's time to live and
 * CLOCK_SKEW_MAX add up to 26 s, and the next report then states what was lost.
 */
export const AUDIT_WAIT: DurationMs = durationMs(45_000);

/**
 * The maximum numbers of audited keys, rows and isolates. The state must fit into one stored value of 2 MB.
 * Additional keys are skipped.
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
  /** The initial `trustedFrom` of new keys: their observations are complete from this time on. */
  trustedFrom: EpochMs;
  sourcesNumbered: number;
  readonly sources: Map<string, KnownSource>;
  readonly keys: Map<string, AuditedKey>;
  readonly demands: DemandTracker;
}

export class Auditor {
  #state: AuditState | undefined;
  #rowCount = 0;
  /** The next time at which a row can be replayed or a window can end. */
  #nextAt = Number.POSITIVE_INFINITY;

  constructor(state?: AuditState) {
    this.#state = state;
    for (const key of state?.keys.values() ?? []) {
      for (const { rows } of key.windows.values()) {
        this.#rowCount += rows.length;
      }
    }
    if (state !== undefined) {
      this.#nextAt = NEVER;
    }
  }

  get state(): AuditState | undefined {
    return this.#state;
  }

  /** Returns true if the report has already been received. */
  isDuplicate({ source, seq }: Pick<AccuracyReport, "source" | "seq">): boolean {
    return seq <= (this.#state?.sources.get(source)?.seq ?? 0);
  }

  /** Adds a report. Duplicates are ignored. */
  addReport(report: AccuracyReport, now: EpochMs): void {
    if (this.isDuplicate(report)) {
      return;
    }
    const state = this.#ensureState(report, now);
    const source = this.#registerSource(state, report, now);
    if (report.lostUntil !== undefined) {
      this.#markIncomplete(state, report.lostUntil);
    }
    for (const window of report.windows) {
      this.#addWindow(state, source.number, window, now);
    }
    // At the key limit, search for evictable keys immediately.
    if (state.keys.size >= AUDIT_KEYS_MAX) {
      this.#nextAt = NEVER;
    }
    this.advance(now);
  }

  /** Replays the rows and closes the windows that are old enough. */
  advance(now: EpochMs): void {
    const state = this.#state;
    if (state === undefined || now < this.#nextAt) {
      return;
    }
    const horizon = after(now, durationMs(-AUDIT_WAIT));
    this.#nextAt = Number.POSITIVE_INFINITY;
    for (const [tag, key] of state.keys) {
      this.#replay(state, tag, key, horizon);
      if (key.windows.size === 0 && this.#canEvict(state, key, horizon)) {
        state.keys.delete(tag);
      }
    }
  }

  /** Returns the rule's accuracy, or `undefined` before the first report. */
  getAccuracy(now: EpochMs): AccuracyStats | undefined {
    this.advance(now);
    const state = this.#state;
    return state && { rule: state.policy.name, ...state.totals };
  }

  /**
   * Returns the peak demand of the audited clients. Token buckets have none, because a single number cannot
   * show how full a bucket of another size would have been.
   */
  getDemand(now: EpochMs): DemandSummary | undefined {
    return findAlgorithm(this.#state?.policy.algorithm)?.refillsEvenly
      ? undefined
      : this.#state?.demands.summarize(now);
  }

  #ensureState({ rule, stepMs }: AccuracyReport, now: EpochMs): AuditState {
    // An edited rule keeps its auditor. Decisions under the old limit are irrelevant to the new limit, so
    // reset.
    if (this.#state !== undefined && !hasSameLimits(this.#state.policy, rule)) {
      this.#state = undefined;
      this.#rowCount = 0;
    }
    this.#state ??= {
      policy: rule,
      stepMs,
      totals: EMPTY_TOTALS,
      trustedFrom: now,
      sourcesNumbered: 0,
      sources: new Map(),
      keys: new Map(),
      demands: new DemandTracker(),
    };
    return this.#state;
  }

  #registerSource(state: AuditState, { source, seq }: AccuracyReport, now: EpochMs): KnownSource {
    const known = state.sources.get(source);
    if (known !== undefined) {
      known.seq = seq;
      known.seenAt = now;
      return known;
    }
    state.sourcesNumbered += 1;
    const created = { number: state.sourcesNumbered, seq, seenAt: now };
    state.sources.set(source, created);
    for (const [id, { seenAt }] of state.sources) {
      if (state.sources.size <= AUDIT_SOURCES_MAX) {
        break;
      }
      // Keep an isolate that may still retry a report. Otherwise that report would be counted twice.
      if (after(seenAt, MESSAGE_AGE_MAX) <= now) {
        state.sources.delete(id);
      }
    }
    return created;
  }

  /** Records that observations before `until` may be incomplete. */
  #markIncomplete(state: AuditState, until: EpochMs): void {
    state.trustedFrom = later(state.trustedFrom, until);
    for (const key of state.keys.values()) {
      key.trustedFrom = later(key.trustedFrom, until);
    }
  }

  #addWindow(state: AuditState, source: number, observed: ObservedWindow, now: EpochMs): void {
    const key = this.#ensureKey(state, observed, now);
    if (key === undefined) {
      return;
    }
    const grid = getKeyAlignment(state, key, observed.window);
    const { rows, complete } = observed;
    const start = windowStart(grid, observed.window);
    const horizon = after(now, durationMs(-AUDIT_WAIT));
    // A row is late if rows with a later time may already have been replayed.
    const isLate = rows.some(([step]) => after(start, durationMs(step * state.stepMs)) < horizon);
    const fits = this.#rowCount + rows.length <= AUDIT_ROWS_MAX;
    if (isLate || !complete || !fits) {
      key.trustedFrom = later(key.trustedFrom, windowEnd(grid, observed.window));
    }
    if (windowEnd(grid, observed.window) <= horizon) {
      return;
    }
    const window = key.windows.get(observed.window) ?? createAuditedWindow();
    key.windows.set(observed.window, window);
    window.sources.add(source);
    this.#nextAt = Math.min(this.#nextAt, after(start, AUDIT_WAIT));
    if (isLate || !fits) {
      return;
    }
    window.rows.push(...rows);
    this.#rowCount += rows.length;
  }

  #ensureKey(
    state: AuditState,
    { key: tag, offsetMs }: ObservedWindow,
    now: EpochMs,
  ): AuditedKey | undefined {
    const known = state.keys.get(tag);
    if (known !== undefined) {
      return known;
    }
    if (state.keys.size >= AUDIT_KEYS_MAX) {
      // The key may be added later, in the middle of its window.
      state.trustedFrom = later(state.trustedFrom, now);
      return undefined;
    }
    const created = createAuditedKey(offsetMs, state.trustedFrom);
    state.keys.set(tag, created);
    return created;
  }

  /**
   * Replays a key's rows from before the horizon in chronological order, and closes the windows that had
   * ended by then.
   */
  #replay(state: AuditState, tag: string, key: AuditedKey, horizon: EpochMs): void {
    const { policy, stepMs } = state;
    for (const index of [...key.windows.keys()].sort((a, b) => a - b)) {
      const grid = getKeyAlignment(state, key, index);
      const keyPolicy = { ...policy, grid };
      const window = key.windows.get(index) as AuditedWindow;
      const start = windowStart(grid, index);
      const hasEnded = windowEnd(grid, index) <= horizon;
      const cutoffStep = hasEnded ? Number.POSITIVE_INFINITY : Math.floor((horizon - start) / stepMs);
      const rows = window.rows.filter(([step]) => step < cutoffStep);
      if (rows.length > 0) {
        window.rows = window.rows.filter(([step]) => step >= cutoffStep);
        this.#rowCount -= rows.length;
      }
      const peakDemand = replayWindow(keyPolicy, stepMs, key, window, start, rows);
      state.demands.record(tag, peakDemand, earlier(horizon, windowEnd(grid, index)));
      if (hasEnded) {
        const totals = closeWindow(keyPolicy, key, index, window);
        if (totals !== undefined) {
          state.totals = mergeTotals(state.totals, totals);
        }
        key.windows.delete(index);
      } else {
        const next = window.rows.length > 0 ? after(later(horizon, start), stepMs) : windowEnd(grid, index);
        this.#nextAt = Math.min(this.#nextAt, after(next, AUDIT_WAIT));
      }
    }
  }

  /** Returns true if evicting the key would not change any future totals. */
  #canEvict({ policy, stepMs }: AuditState, key: AuditedKey, horizon: EpochMs): boolean {
    const grid = { ...policy.grid, offsetMs: key.offsetMs };
    const isTrusted = after(key.trustedFrom, getLookbackMs(policy)) <= horizon;
    return isTrusted && isCountExpired({ ...policy, grid }, key.actual, after(horizon, durationMs(-stepMs)));
  }
}

/**
 * Returns the key's window alignment. Calendar windows differ in length, so for them the result is valid only
 * for the window with this index.
 */
const getKeyAlignment = ({ policy }: AuditState, { offsetMs }: AuditedKey, index: number): WindowAlignment =>
  policy.calendar === undefined
    ? { lengthMs: policy.grid.lengthMs, offsetMs }
    : alignToWindow(getCalendarWindowByIndex(policy.calendar, index));

const hasSameLimits = (a: RulePolicy, b: RulePolicy): boolean =>
  a.limit === b.limit && a.none === b.none && a.burst === b.burst && a.blockForMs === b.blockForMs;
