/**
 * Usage messages. An isolate sends its clients' allowed and rejected cost in numbered batches, called parts,
 * and a collector counts each part once.
 *
 *    isolate ──parts──▶ hub ──parts of the region──▶ two collectors, which exchange missing parts
 */

import * as v from "valibot";
import { tryParseJson } from "../../../shared/json.ts";
import { count, flag, positive } from "../../../shared/protocol/fields.ts";
import { type DurationMs, durationMs, type EpochMs } from "../../../shared/time.ts";

/** How long isolates batch usage before they send it. */
export const USAGE_INTERVAL: DurationMs = durationMs(10_000);

export const HOUR_MS = 3_600_000;

/** The key, the allowed cost, the rejected cost, and the readable key if it may be displayed. */
export type UsagePartRow = readonly [key: string, admitted: number, denied: number, label?: string];

/**
 * Caps a sum for a row. About 900 rejected requests with the largest cost exceed 2^53. A collector would
 * refuse that number, and with it the usage of all other clients in the part and in every later part.
 */
export const capCount = (sum: number): number => Math.min(sum, Number.MAX_SAFE_INTEGER);

export interface UsagePart {
  /** The isolate's id, with a suffix if the isolate has restarted its sequence numbers. */
  readonly source: string;
  /** The sequence number, starting at 1. */
  readonly seq: number;
  /** The hour of all this usage, in hours since the Unix epoch. */
  readonly hour: number;
  /**
   * None of this usage is older, in Unix milliseconds. A stored part may lack it. The start of the hour then applies.
   */
  readonly since?: number;
  readonly rows: readonly UsagePartRow[];
  /** Owners record how this usage is paid for (`split.ts`). A hub or a collector of version 0.11.0 drops the field. */
  readonly hasSplit?: boolean | undefined;
}

/** Parts of the rules with this name. */
export interface RuleParts {
  readonly rule: string;
  readonly parts: readonly UsagePart[];
  /** The isolate cannot wait long for the acknowledgement. */
  readonly isUrgent?: boolean | undefined;
}

/** The maximum number of rows in one query result. */
export const USAGE_RESULT_ROWS_MAX = 100_000;

/** The sequence number of each source's last stored part. */
export type AckedSeqs = Readonly<Record<string, number>>;

export const toEpochHour = (at: EpochMs): number => Math.floor(at / HOUR_MS);

const rowSchema = v.union([
  v.strictTuple([v.string(), count, count]),
  v.strictTuple([v.string(), count, count, v.string()]),
]);
const partSchema = v.object({
  source: v.string(),
  seq: positive,
  hour: count,
  since: v.exactOptional(count),
  rows: v.array(rowSchema),
  hasSplit: flag,
});
const rulePartsSchema = v.object({ rule: v.string(), parts: v.array(partSchema), isUrgent: flag });
const ackSchema = v.object({ usage: v.record(v.string(), count) });
const cutSchema = v.object({ cutUsageAt: count });

/** Usage is sent as text, because hubs treat binary WebSocket messages as reports. */
export const stringifyRuleParts = (ruleParts: RuleParts): string => JSON.stringify(ruleParts);
export const stringifyUsageAck = (usage: AckedSeqs): string => JSON.stringify({ usage });

/**
 * A hub sends this to its isolates after a client was erased. A collector keeps or drops a client's row as a
 * whole, so isolates must not add later usage to a part that holds earlier usage.
 */
export const stringifyUsageCut = (cutUsageAt: EpochMs): string => JSON.stringify({ cutUsageAt });

function parseJson<S extends v.GenericSchema>(schema: S, text: string): v.InferOutput<S> | undefined {
  const parsed = v.safeParse(schema, tryParseJson(text));
  return parsed.success ? parsed.output : undefined;
}

/** Returns `undefined` for any other message. */
export const parseRuleParts = (text: string): RuleParts | undefined => parseJson(rulePartsSchema, text);
export const parseUsageParts = (text: string): readonly UsagePart[] =>
  parseJson(v.array(partSchema), text) ?? [];
export const parseUsageCut = (text: string): number | undefined => parseJson(cutSchema, text)?.cutUsageAt;
export const parseUsageAck = (text: string): AckedSeqs | undefined => parseJson(ackSchema, text)?.usage;
