/**
 * An isolate's report to a rule's auditor about the requests of audited keys. Reports are additive. Each has
 * a source and a sequence number, so a duplicate is counted only once.
 */

import * as v from "valibot";
import { type Decoded, decode, encode } from "../../../shared/protocol/codec.ts";
import { count, hex, length, positive, time } from "../../../shared/protocol/fields.ts";
import { policySchema, type RulePolicy } from "../../../shared/protocol/policy.ts";
import { type DurationMs, durationMs, type EpochMs } from "../../../shared/time.ts";

/**
 * Requests of equal cost within one step of a window: the step's index, the cost, how many were allowed, how
 * many this rule rejected, and how many of the allowed ones were allowed by `on_failure`.
 */
export type ObservedRow = readonly [
  step: number,
  cost: number,
  admitted: number,
  denied: number,
  unowned: number,
];

export interface ObservedWindow {
  /** The key's tag, 16 hex digits. */
  readonly key: string;
  /** The offset of the key's windows. */
  readonly offsetMs: DurationMs;
  readonly window: number;
  /** False if observations are missing, or if a limit other than the rule's applied. */
  readonly complete: boolean;
  readonly rows: readonly ObservedRow[];
}

export interface AccuracyReport {
  /** The isolate's id. */
  readonly source: string;
  /** The sequence number of this isolate's reports to the auditor, starting at 1. */
  readonly seq: number;
  /** The rule. Its window alignment (`grid`) has no per-key offset. */
  readonly rule: RulePolicy;
  /** The length of a step. */
  readonly stepMs: DurationMs;
  readonly windows: readonly ObservedWindow[];
  /** Observations before this time may be missing from all reports. */
  readonly lostUntil?: EpochMs;
}

const windowSchema = v.object({
  key: hex(16),
  offsetMs: length,
  window: count,
  complete: v.boolean(),
  rows: v.array(v.tuple([count, positive, count, count, count])),
});

const reportSchema = v.object({
  source: v.pipe(v.string(), v.minLength(1)),
  seq: positive,
  rule: policySchema,
  stepMs: v.pipe(positive, v.transform(durationMs)),
  windows: v.array(windowSchema),
  lostUntil: v.exactOptional(time),
});

export const encodeReport = (report: AccuracyReport, schema?: number): Uint8Array => encode(report, schema);
export const decodeReport = (bytes: unknown): Decoded<AccuracyReport> => decode(reportSchema, bytes);

/**
 * Returns the name of the auditor's Durable Object. Owners' names begin with the rule's version, so they
 * never collide with it.
 */
