/**
 * Messages about usage. An isolate sends the admitted and denied cost of clients in numbered parts, and a collector counts each part once.
 *
 *    isolate ──parts──▶ hub ──parts of the region──▶ two collectors, which exchange missing parts
 */
import * as v from "valibot";
import { count, positive } from "../protocol/fields.ts";
import { type DurationMs, durationMs, type EpochMs } from "../time.ts";

/** How long isolates and hubs gather usage before they send it. */
export const USAGE_PAUSE: DurationMs = durationMs(10_000);

/** A hub answers with this header if it takes usage over the connection. Isolates of commit 3700643 look for it. */
export const TAKES_USAGE = "onecount-takes-usage";

export const HOUR_MS = 3_600_000;

/** Key, cost admitted, cost denied; and the readable key where that is shown. */
export type UsedRow = readonly [key: string, admitted: number, denied: number, label?: string];

export interface UsagePart {
  /** The isolate, and which of its numberings this is. */
  readonly source: string;
  /** Counts from 1. */
  readonly seq: number;
  /** The hour of all this usage, since 1970. */
  readonly hour: number;
  /** None of this usage is older, in Unix milliseconds. Older releases omit it, and then the start of the hour applies. */
  readonly since?: number;
  readonly rows: readonly UsedRow[];
}

/** Parts of the rules with this name. */
export interface RuleParts {
  readonly rule: string;
  readonly parts: readonly UsagePart[];
}

/** A question for usage, from the hour `from` up to but not including `to`, since 1970. */
export interface UsageQuery {
  readonly from: number;
  readonly to: number;
  readonly by: "hour" | "day" | "month";
  /** Limits it to one client. */
  readonly key?: string;
}

/** The most rows in one answer. */
export const ANSWERS_MAX = 100_000;

/** @param at the first hour of the period */
export type UsageAnswer = readonly [
  key: string,
  at: number,
  admitted: number,
  denied: number,
  label: string | null,
];

/** The number of the last stored part of each source. */
export type Through = Readonly<Record<string, number>>;

export const hourAt = (at: EpochMs): number => Math.floor(at / HOUR_MS);

const row = v.union([
  v.strictTuple([v.string(), count, count]),
  v.strictTuple([v.string(), count, count, v.string()]),
]);
const part = v.object({
  source: v.string(),
  seq: positive,
  hour: count,
  since: v.exactOptional(count),
  rows: v.array(row),
});
const told = v.object({ rule: v.string(), parts: v.array(part) });
const heard = v.object({ usage: v.record(v.string(), count) });
const cut = v.object({ cutUsageAt: count });

/** Text, as hubs take bytes over a connection for reports. */
export const writeTold = (said: RuleParts): string => JSON.stringify(said);
export const writeThrough = (usage: Through): string => JSON.stringify({ usage });

/**
 * A hub sends this to its isolates after a client was erased. A collector keeps or drops a client's row as a whole, so isolates
 * must not add later usage to a part that holds earlier usage. Older releases ignore the message.
 */
export const writeCut = (cutUsageAt: EpochMs): string => JSON.stringify({ cutUsageAt });

function read<S extends v.GenericSchema>(schema: S, text: string): v.InferOutput<S> | undefined {
  try {
    const parsed = v.safeParse(schema, JSON.parse(text));
    return parsed.success ? parsed.output : undefined;
  } catch {
    return undefined;
  }
}

/** Returns `undefined` for anything else. */
export const readTold = (text: string): RuleParts | undefined => read(told, text);
export const readParts = (text: string): readonly UsagePart[] => read(v.array(part), text) ?? [];
export const readCut = (text: string): number | undefined => read(cut, text)?.cutUsageAt;
export const readThrough = (text: string): Through | undefined => read(heard, text)?.usage;
