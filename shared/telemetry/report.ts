/**
 * An isolate's report to its hub: all its counters since the tally began, and its current state. The counters
 * are cumulative, so a repeated report counts once.
 */
import * as v from "valibot";

import { type Decoded, decode, encode } from "../protocol/codec.ts";
import { count, hex, positive, time } from "../protocol/fields.ts";
import type { EpochMs } from "../time.ts";
import { DENIED_REPORTED_MAX, type DeniedClient, OTHER_RULES_MAX } from "./denials.ts";
import type { RosterTold } from "./live.ts";
import { ASK_BUCKET_COUNT, DEGRADED_CAUSES, FURTHER_COUNT, NO_FURTHER, OUTCOME_COUNT } from "./outcomes.ts";
import type { TallyReading } from "./tally.ts";

/** Rules in one report. An environment variable holds 30 to 40, a bundled file more. */
export const RULES_REPORTED_MAX = 1_024;

/** Clients in one report while a live page is open, about 150 bytes each. */
export const KEYS_REPORTED_MAX = 200;

const counts = (length: number) => v.pipe(v.array(count), v.length(length));

const ruleSchema = v.object({
  version: hex(16),
  name: v.string(),
  mode: v.picklist(["enforce", "shadow"]),
  counts: counts(OUTCOME_COUNT),
  degraded: counts(DEGRADED_CAUSES.length),
  // Isolates of older releases leave it out.
  further: v.exactOptional(counts(FURTHER_COUNT), NO_FURTHER),
});

const keySchema = v.object({
  /** The rule's version. */
  rule: hex(16),
  /** 16 hex digits, by which isolates store the key. */
  tag: hex(16),
  /** 32 hex digits, beginning with the tag; `null` until the hash is needed. */
  hash: v.nullable(hex(32)),
  /** The readable key, only where KEY_DISPLAY allows it. */
  label: v.nullable(v.string()),
  window: count,
  used: count,
  /** Credit lent by the owner and not used yet, and the current threshold if it is automatic. */
  ahead: v.exactOptional(count),
  threshold: v.exactOptional(count),
  claimed: v.boolean(),
  blockedUntil: v.nullable(time),
  /** When this isolate learnt of the block. */
  blockedSince: v.nullable(time),
});

/** One episode in which an isolate denied a client. */
export const deniedSchema = v.object({
  /** The rule's version. */
  rule: hex(16),
  hash: hex(32),
  label: v.nullable(v.string()),
  others: v.pipe(v.array(v.tuple([hex(16), hex(32)])), v.maxLength(OTHER_RULES_MAX)),
  since: time,
  last: time,
  denied: positive,
  limit: v.optional(count),
  about: v.exactOptional(v.object({ path: v.string(), country: v.string(), agent: v.string() })),
});

// The explicit type keeps the package's declarations free of valibot's inferred types.
const deniedClients: v.GenericSchema<unknown, DeniedClient[]> = v.pipe(
  v.array(deniedSchema),
  v.maxLength(DENIED_REPORTED_MAX),
);
export const rosterSchema: v.GenericSchema<unknown, RosterTold> = v.object({
  at: time,
  texts: v.array(v.string()),
  hashes: v.array(hex(32)),
  numbers: v.array(count),
});
const rulesAdrift: v.GenericSchema<unknown, [version: string, since: EpochMs][]> = v.pipe(
  v.array(v.tuple([hex(16), time])),
  v.maxLength(RULES_REPORTED_MAX),
);

const reportSchema = v.object({
  /** The isolate's id and the number of its tally: `3f9c21d07ab84e55.1`. */
  source: v.pipe(v.string(), v.minLength(1), v.maxLength(64)),
  /** Increases with each report. A repeated report has the same bytes. */
  seq: count,
  pop: v.pipe(v.string(), v.maxLength(64)),
  rules: v.pipe(v.array(ruleSchema), v.maxLength(RULES_REPORTED_MAX)),
  unlimited: count,
  faults: count,
  heard: count,
  busy: count,
  asks: counts(ASK_BUCKET_COUNT),
  askMs: v.pipe(v.number(), v.finite(), v.minValue(0)),
  /** Time in ms since the last connection to the hub; 0 while connected, `null` before the first. */
  watchAgeMs: v.nullable(count),
  /** Clients in the credit table, its capacity, and the number evicted while their spending still counted. */
  entries: count,
  capacity: count,
  replacements: count,
  /** The automatic thresholds in force, by rule name. */
  thresholds: v.exactOptional(v.pipe(v.array(v.tuple([v.string(), count])), v.maxLength(RULES_REPORTED_MAX))),
  /** The busiest clients, only while a live page is open. */
  keys: v.pipe(v.array(keySchema), v.maxLength(KEYS_REPORTED_MAX)),
  /** Denied clients. Isolates of older releases leave out this field and the next two. */
  denied: v.exactOptional(deniedClients),
  /** Changes among the limited clients since the last confirmed report. */
  roster: v.exactOptional(rosterSchema),
  /** Rules whose owners are out of reach, by version, and since when. */
  adrift: v.exactOptional(rulesAdrift),
});

export type Report = v.InferOutput<typeof reportSchema>;
export type ReportedKey = v.InferOutput<typeof keySchema>;

/** The isolate's current state, which is read when a report is sent. */
export type Situation = Pick<
  Report,
  | "pop"
  | "watchAgeMs"
  | "entries"
  | "capacity"
  | "replacements"
  | "thresholds"
  | "keys"
  | "denied"
  | "roster"
  | "adrift"
> & {
  /** Requests paid by lent credit since the last report, by rule. They are added to the counters. */
  readonly paidByLoan?: Float64Array;
};

/** Confirms that a hub has stored a report. */
export interface Receipt {
  readonly source: string;
  readonly seq: number;
  /**
   * The tally's counts, up to this report, are part of a sum. Later counts have to begin from there, in a new
   * tally.
   */
  readonly putAway?: boolean;
}

const receiptSchema = v.union([
  v.object({ source: v.string(), seq: count, putAway: v.exactOptional(v.boolean()) }),
  v.object({ error: v.picklist(["unknown-schema", "malformed"]), speaks: count }),
]);

export type ReceiptReply = v.InferOutput<typeof receiptSchema>;

export const encodeReport = (report: Receipt & TallyReading & Omit<Situation, "paidByLoan">): Uint8Array =>
  encode(report);
export const decodeReport = (bytes: unknown): Decoded<Report> => decode(reportSchema, bytes);
export const encodeReceipt = (reply: ReceiptReply, schema?: number): Uint8Array => encode(reply, schema);
/** A hub sends this header if it accepts reports over the connection. */
export const TAKES_REPORTS = "onecount-takes-reports";

/** The same as text, for connections on which binary messages are announcements. */
export const writeReceipt = (reply: ReceiptReply): string => JSON.stringify(reply);
export function readReceipt(text: string): ReceiptReply | undefined {
  try {
    const read = v.safeParse(receiptSchema, JSON.parse(text));
    return read.success ? read.output : undefined;
  } catch {
    return undefined;
  }
}
export const decodeReceipt = (bytes: unknown): Decoded<ReceiptReply> => decode(receiptSchema, bytes);
