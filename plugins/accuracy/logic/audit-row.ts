/** The stored form of an auditor's state: see docs/contributing/storage.md. */

import * as v from "valibot";
import { decode, encode } from "../../../shared/protocol/codec.ts";
import { count, length, positive, time } from "../../../shared/protocol/fields.ts";
import type { RulePolicy } from "../../../shared/protocol/policy.ts";
import { storedPolicySchema } from "../../../shared/protocol/stored-policy.ts";
import type { Spending } from "../../../shared/spending.ts";
import { durationMs, type EpochMs, epochMs, later, NEVER, windowEnd } from "../../../shared/time.ts";
import { type AuditedKey, createAuditedKey } from "./audited-key.ts";
import type { AuditState } from "./auditor.ts";
import { DemandTracker, demandsSchema } from "./demand.ts";
import { type AuditCount, createAuditCount } from "./replay.ts";

const rowSchema = v.pipe(v.tuple([count, positive, count, count, count]), v.readonly());

const windowSchema = v.tuple([
  count,
  v.object({
    rows: v.array(rowSchema),
    admitted: count,
    unowned: count,
    exact: count,
    left: v.optional(count, 0),
    sources: v.array(count),
  }),
]);

const keyFields = { offsetMs: length, trustedFrom: time, windows: v.array(windowSchema) };

/**
 * A stored slot: the time since the previous slot (Unix time for the first slot), the cost, and the duration
 * that the slot covers. Slots are stored oldest first.
 */
const slotSchema = v.tuple([count, positive, count]);
const countSchema = v.object({ slots: v.array(slotSchema), penaltyUntil: time });

const keySchema = v.object({
  ...keyFields,
  actual: countSchema,
  exact: countSchema,
  // Earlier releases stored neither this nor `demands`.
  wanted: v.exactOptional(countSchema),
  before: v.exactOptional(v.object({ window: count, sources: v.array(count), unowned: count })),
});

/** The stored format of the previews, which estimated a sliding window from two counters. */
const legacyKeySchema = v.object({ ...keyFields, exact: v.object({ meter: v.object({ window: count }) }) });

const stateSchema = v.object({
  policy: storedPolicySchema,
  stepMs: v.pipe(positive, v.transform(durationMs)),
  totals: v.object({ admitted: count, over: count, under: count, worst: count, bound: count }),
  trustedFrom: time,
  sourcesNumbered: count,
  sources: v.array(v.tuple([v.string(), v.object({ number: count, seq: count, seenAt: time })])),
  keys: v.array(v.tuple([v.string(), v.union([keySchema, legacyKeySchema])])),
  demands: v.exactOptional(demandsSchema),
});

type StoredKey = v.InferOutput<typeof keySchema>;

export function encodeAudit(state: AuditState): Uint8Array {
  const { keys, sources, demands, ...rest } = state;
  return encode({
    ...rest,
    demands: demands.serialize(),
    sources: [...sources],
    keys: Array.from(keys, ([tag, key]) => [tag, serializeKey(key)]),
  });
}

function serializeKey({ actual, exact, demand, previous, windows, ...key }: AuditedKey): StoredKey {
  return {
    ...key,
    wanted: serializeCount(demand),
    actual: serializeCount(actual),
    exact: serializeCount(exact),
    ...(previous !== undefined && { before: { ...previous, sources: [...previous.sources] } }),
    windows: Array.from(windows, ([index, window]) => [index, { ...window, sources: [...window.sources] }]),
  };
}

const serializeCount = ({ slots, penaltyUntil }: AuditCount): StoredKey["exact"] => ({
  slots: slots.map(({ at, cost, spanMs = 0 }, index) => [at - (slots[index - 1]?.at ?? 0), cost, spanMs]),
  penaltyUntil,
});

/** Returns `undefined` if the bytes are corrupt or were written by a newer release. */
export function decodeAudit(bytes: unknown): AuditState | undefined {
  const decoded = decode(stateSchema, bytes);
  if (!decoded.ok) {
    return undefined;
  }
  const { keys, sources, demands, ...rest } = decoded.value;
  return {
    ...rest,
    demands: new DemandTracker(demands),
    sources: new Map(sources),
    keys: new Map(keys.map(([tag, key]) => [tag, deserializeKey(key, rest.policy)])),
  };
}

function deserializeKey(
  key: StoredKey | v.InferOutput<typeof legacyKeySchema>,
  { grid }: Pick<RulePolicy, "grid">,
): AuditedKey {
  const { offsetMs, trustedFrom } = key;
  const windows = new Map(
    key.windows.map(([index, window]) => [index, { ...window, sources: new Set(window.sources) }]),
  );
  if ("actual" in key) {
    const { actual, exact, wanted, before } = key;
    return {
      offsetMs,
      trustedFrom,
      windows,
      actual: deserializeCount(actual),
      exact: deserializeCount(exact),
      demand: wanted === undefined ? createAuditCount() : deserializeCount(wanted),
      previous: before && { ...before, sources: new Set(before.sources) },
    };
  }
  // The old estimate is too coarse to continue from, so the key's count restarts after that window.
  const knownFrom = windowEnd({ ...grid, offsetMs }, key.exact.meter.window);
  return { ...createAuditedKey(offsetMs, later(trustedFrom, knownFrom)), windows };
}

function deserializeCount({ slots, penaltyUntil }: StoredKey["exact"]): AuditCount {
  let at: EpochMs = NEVER;
  const spendings = slots.map(([afterMs, cost, spanMs]): Spending => {
    at = epochMs(at + afterMs);
    return { at, cost, ...(spanMs > 0 && { spanMs: durationMs(spanMs) }) };
  });
  return { slots: spendings, penaltyUntil };
}
