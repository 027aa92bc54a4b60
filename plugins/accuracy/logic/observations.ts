/**
 * Buffers one isolate's observations of audited keys until an auditor has received them. Each rule has at
 * most one report in flight, which is retried byte for byte until it is acknowledged.
 *
 *    record ──▶ open windows ──takeReport──▶ report ──onAcknowledged──▶ deleted
 *                                               └──after OBSERVED_TTL──▶ dropped: the next report flags the gap
 *
 * Memory is bounded. On overflow, whole windows of a key are dropped and marked as incomplete, so a result
 * may be missing but is never wrong.
 */
import type { AuditEvent } from "../../../shared/isolate/claims/sample-buffer.ts";
import { hex32 } from "../../../shared/keys/hash.ts";
import { buildPolicy } from "../../../shared/rules/policy.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../shared/rules/window-alignment.ts";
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
} from "../../../shared/time.ts";
import { encodeReport, type ObservedRow, type ObservedWindow } from "./report.ts";

/**
 * Requests of an audited key are aggregated in steps of window / limit, the time in which one unit of quota is
 * restored. These constants clamp the step. With longer steps, the exact count could not determine when quota
 * was available. With shorter steps, each request would need its own row.
 */
export const OBSERVED_STEP_MIN: DurationMs = durationMs(100);
export const OBSERVED_STEP_MAX: DurationMs = durationMs(1_000);

/**
 * The maximum numbers of rows (about 100 bytes each) and windows (about 300 bytes each) between two reports.
 */
export const OBSERVED_ROWS_MAX = 2_048;
export const OBSERVED_WINDOWS_MAX = 1_024;

/**
 * How long an isolate collects observations before it reports them. Each rule with observations then costs
 * one call.
 */
export const OBSERVE_INTERVAL: DurationMs = durationMs(5_000);

/** An unacknowledged report is dropped after this time. The next report states which period is missing. */
export const OBSERVED_TTL: DurationMs = durationMs(20_000);

/** Returns the step length for a rule. */
export const getStepMs = ({ window, limit }: Pick<Rule, "window" | "limit">): DurationMs =>
  durationMs(Math.max(OBSERVED_STEP_MIN, Math.min(OBSERVED_STEP_MAX, Math.floor(window / limit))));

/** One key in one window. */
interface OpenWindow extends Omit<ObservedWindow, "rows" | "complete"> {
  complete: boolean;
  /** By step and cost. */
  readonly rows: Map<string, [number, number, number, number, number]>;
}

/** The buffered observations for one rule's auditor. `inFlight` is the report that awaits acknowledgement. */
interface RuleBuffer {
  readonly open: Map<string, OpenWindow>;
  seq: number;
  inFlight:
    | { readonly bytes: Uint8Array; readonly createdAt: EpochMs; readonly lostUntil: EpochMs }
    | undefined;
  lostUntil: EpochMs;
}

export class Observations {
  readonly #source: string;
  readonly #rules: readonly Rule[];
  readonly #buffers: readonly RuleBuffer[];
  #rowCount = 0;
  #windowCount = 0;

  /** @param source the isolate's id */
  constructor(source: string, rules: readonly Rule[]) {
    this.#source = source;
    this.#rules = rules;
    this.#buffers = rules.map(() => ({ open: new Map(), seq: 0, inFlight: undefined, lostUntil: NEVER }));
  }

  /** Records the outcome of a request. */
  record({ ruleIndex, hi, lo, at, cost, outcome, isOverridden }: AuditEvent): void {
    const rule = this.#rules[ruleIndex];
    const buffer = this.#buffers[ruleIndex];
    // An auditor replays requests under a single limit, which is the rule's own.
    if (rule === undefined || buffer === undefined || rule.sharesId === true) {
      return;
    }
    // Observations are grouped by window, and only the owner knows when these windows start.
    if (rule.align === "first-request") {
      return;
    }
    const grid = getWindowAlignment(rule, lo, at);
    const window = windowAt(grid, at);
    const open = this.#ensureWindow(buffer, hex32(hi) + hex32(lo), grid.offsetMs, window);
    if (open === undefined) {
      buffer.lostUntil = later(buffer.lostUntil, windowEnd(grid, window));
      return;
    }
    if (isOverridden) {
      this.#markIncomplete(open);
    }
    if (!open.complete) {
      return;
    }
    const stepMs = getStepMs(rule);
    const lastStep = Math.ceil(grid.lengthMs / stepMs) - 1;
    const step = Math.min(lastStep, Math.max(0, Math.floor((at - windowStart(grid, window)) / stepMs)));
    const id = `${step} ${cost}`;
    let row = open.rows.get(id);
    if (row === undefined) {
      if (this.#rowCount >= OBSERVED_ROWS_MAX) {
        this.#markIncomplete(open);
        return;
      }
      row = [step, cost, 0, 0, 0];
      open.rows.set(id, row);
      this.#rowCount += 1;
    }
    if (outcome === "denied") {
      row[3] += 1;
    } else {
      row[2] += 1;
    }
    if (outcome === "unowned") {
      row[4] += 1;
    }
  }

  #ensureWindow(
    buffer: RuleBuffer,
    key: string,
    offsetMs: DurationMs,
    window: number,
  ): OpenWindow | undefined {
    const id = `${key} ${window}`;
    const known = buffer.open.get(id);
    if (known !== undefined) {
      return known;
    }
    if (this.#windowCount >= OBSERVED_WINDOWS_MAX) {
      return undefined;
    }
    this.#windowCount += 1;
    const open: OpenWindow = { key, offsetMs, window, complete: true, rows: new Map() };
    buffer.open.set(id, open);
    return open;
  }

  /** Marks a key's window as incomplete, and drops its rows. */
  #markIncomplete(open: OpenWindow): void {
    open.complete = false;
    this.#rowCount -= open.rows.size;
    open.rows.clear();
  }

  /** Returns the indexes of rules with something to report. */
  getDueRules(now: EpochMs): readonly number[] {
    return this.#buffers.flatMap((buffer, ruleIndex) => {
      this.#expire(buffer, now);
      return buffer.inFlight !== undefined || buffer.open.size > 0 || buffer.lostUntil !== NEVER
        ? [ruleIndex]
        : [];
    });
  }

  /**
   * Returns the report in flight, or else a new report with all open windows. Returns `undefined` if there is
   * nothing to report.
   */
  takeReport(ruleIndex: number, now: EpochMs): Uint8Array | undefined {
    const buffer = this.#buffers[ruleIndex];
    const rule = this.#rules[ruleIndex];
    if (buffer === undefined || rule === undefined) {
      return undefined;
    }
    this.#expire(buffer, now);
    if (buffer.inFlight !== undefined) {
      return buffer.inFlight.bytes;
    }
    if (buffer.open.size === 0 && buffer.lostUntil === NEVER) {
      return undefined;
    }
    const windows = Array.from(buffer.open.values(), (open) => ({ ...open, rows: listRows(open) }));
    buffer.seq += 1;
    const bytes = encodeReport({
      source: this.#source,
      seq: buffer.seq,
      rule: buildPolicy(rule, { lengthMs: rule.window, offsetMs: durationMs(0) }),
      stepMs: getStepMs(rule),
      windows,
      ...(buffer.lostUntil !== NEVER && { lostUntil: buffer.lostUntil }),
    });
    buffer.inFlight = { bytes, createdAt: now, lostUntil: buffer.lostUntil };
    buffer.lostUntil = NEVER;
    for (const open of buffer.open.values()) {
      this.#rowCount -= open.rows.size;
    }
    this.#windowCount -= buffer.open.size;
    buffer.open.clear();
    return bytes;
  }

  /** Called when the auditor has acknowledged a report. */
  onAcknowledged(ruleIndex: number, bytes: Uint8Array): void {
    const buffer = this.#buffers[ruleIndex];
    if (buffer?.inFlight?.bytes === bytes) {
      buffer.inFlight = undefined;
    }
  }

  /** Called when the auditor cannot decode a report. */
  onRefused(ruleIndex: number, bytes: Uint8Array, now: EpochMs): void {
    const buffer = this.#buffers[ruleIndex];
    if (buffer?.inFlight?.bytes === bytes) {
      this.#dropReport(buffer, now);
    }
  }

  #expire(buffer: RuleBuffer, now: EpochMs): void {
    if (buffer.inFlight !== undefined && after(buffer.inFlight.createdAt, OBSERVED_TTL) <= now) {
      this.#dropReport(buffer, now);
    }
  }

  #dropReport(buffer: RuleBuffer, now: EpochMs): void {
    const reportedLostUntil = buffer.inFlight?.lostUntil ?? NEVER;
    buffer.inFlight = undefined;
    buffer.lostUntil = later(later(buffer.lostUntil, reportedLostUntil), now);
  }
}

const listRows = ({ rows }: OpenWindow): readonly ObservedRow[] => [...rows.values()];
