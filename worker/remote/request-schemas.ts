/**
 * The schemas that validate API calls. The OpenAPI document is generated from them: run `npm run generate`
 * after a change.
 */

import * as v from "valibot";
import { BULK_CHANGE_MAX } from "../../shared/protocol/bulk-change.ts";
import { IDEMPOTENCY_KEY_LENGTH_MAX } from "../../shared/protocol/commands.ts";
import { ENTRY_DURATION_MAX } from "../../shared/protocol/list-entries.ts";
import { BLOCK_FOR_MAX, BLOCK_FOR_MIN, durationSchema } from "../../shared/rules/parsing/rule-schema.ts";
import { durationMs } from "../../shared/time.ts";
import { KEY_HASH_PATTERN } from "../engine/owners/named-key.ts";
import { MULTI_RECEIPT } from "../operations/multi-receipt.ts";
import {
  BATCH_REQUESTS_MAX,
  BLOCK_SECONDS_MAX,
  COUNT_MAX,
  HOLD_MS_MAX,
  KEY_TEXT_MAX,
  OVERRIDE_SECONDS_MAX,
  WAIT_MS_MAX,
  WHO_MAX,
} from "../operations/request-bounds.ts";

const integerUpTo = (max: number, min = 1) =>
  v.pipe(v.number(), v.safeInteger(), v.minValue(min), v.maxValue(max));
const stringUpTo = (max: number) => v.pipe(v.string(), v.minLength(1), v.maxLength(max));

/** Costs may be fractions, which are rounded up later. */
const positiveCost = v.pipe(v.number(), v.gtValue(0), v.maxValue(COUNT_MAX));
const finalCost = v.pipe(v.number(), v.minValue(0), v.maxValue(COUNT_MAX));

const anchorSchema = v.exactOptional(v.union([stringUpTo(64), v.number()]));

export const limitRequestSchema = v.strictObject({
  rule: stringUpTo(128),
  key: stringUpTo(KEY_TEXT_MAX),
  cost: v.exactOptional(positiveCost),
  plan: v.exactOptional(stringUpTo(256)),
  anchor: anchorSchema,
  holdMs: v.exactOptional(integerUpTo(HOLD_MS_MAX)),
});

export const countedRequestSchema = v.strictObject({
  ...limitRequestSchema.entries,
  drain: v.exactOptional(v.boolean()),
});

export const acquireRequestSchema = v.strictObject({
  ...limitRequestSchema.entries,
  waitMs: v.exactOptional(v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(WAIT_MS_MAX))),
  ticket: v.exactOptional(v.pipe(v.string(), v.regex(/^[0-9a-f]{16}$/))),
  idempotencyKey: v.exactOptional(stringUpTo(IDEMPOTENCY_KEY_LENGTH_MAX)),
});

/** The items of a list are validated one by one, so that an error can name the item. */
const listSchema = v.pipe(v.array(v.unknown()), v.minLength(1), v.maxLength(BATCH_REQUESTS_MAX));
export const multiRuleSchema = v.strictObject({ all: listSchema });
export const multiAcquireSchema = v.strictObject({
  all: listSchema,
  waitMs: acquireRequestSchema.entries.waitMs,
  holdMs: acquireRequestSchema.entries.holdMs,
  idempotencyKey: acquireRequestSchema.entries.idempotencyKey,
});
export const batchSchema = v.strictObject({ requests: listSchema });

export const usageRecordSchema = v.strictObject({
  rule: stringUpTo(128),
  key: stringUpTo(KEY_TEXT_MAX),
  amount: positiveCost,
  anchor: anchorSchema,
});

/** A rule's version, a key's hash, and a ticket. */
const RECEIPT = /^[0-9a-f]{16}\.[0-9a-f]{32}\.[0-9a-f]{16}$/;
export const settlementSchema = v.strictObject({
  receipt: v.pipe(v.string(), v.regex(RECEIPT)),
  cost: v.exactOptional(finalCost),
});

export const multiSettlementSchema = v.strictObject({
  receipt: v.pipe(v.string(), v.regex(MULTI_RECEIPT)),
  cost: v.exactOptional(v.literal(0)),
  costs: v.exactOptional(v.record(v.string(), finalCost)),
});

/** The fields that identify one client, by its key or by its displayed hash. */
const clientFields = {
  rule: stringUpTo(128),
  key: stringUpTo(KEY_TEXT_MAX),
  by: v.exactOptional(v.literal("hash")),
  who: v.exactOptional(stringUpTo(WHO_MAX)),
};

export const clientSchema = v.strictObject(clientFields);
export const keySchema = v.strictObject({ key: clientFields.key });
export const forgetRequestSchema = v.strictObject({
  key: clientFields.key,
  rule: clientFields.rule,
  who: clientFields.who,
});

const durationInSeconds = v.pipe(
  durationSchema(BLOCK_FOR_MIN, durationMs(ENTRY_DURATION_MAX)),
  v.transform((length) => length / 1_000),
);
const secondsUpTo = (max: number) => v.union([integerUpTo(max), v.literal("forever"), durationInSeconds]);
/** It has no bounds, because `shortenReason` makes any text fit. */
const reason = v.exactOptional(v.nullable(v.string()));
const replace = v.exactOptional(v.boolean());

export const blockSchema = v.strictObject({
  seconds: secondsUpTo(BLOCK_SECONDS_MAX),
  replace,
  confirm: v.exactOptional(v.boolean()),
  reason,
});
export const overrideSchema = v.strictObject({
  limit: v.union([integerUpTo(COUNT_MAX, 0), v.literal("unlimited")]),
  seconds: secondsUpTo(OVERRIDE_SECONDS_MAX),
  reason,
});

export const bulkChangeSchema = v.strictObject({
  what: v.picklist(["block", "unban", "reset", "unblock"]),
  rule: clientFields.rule,
  who: clientFields.who,
  keys: v.pipe(
    v.array(v.pipe(v.string(), v.regex(KEY_HASH_PATTERN))),
    v.minLength(1),
    v.maxLength(BULK_CHANGE_MAX),
  ),
  common: v.record(v.string(), v.string()),
  seconds: v.exactOptional(secondsUpTo(BLOCK_SECONDS_MAX)),
  replace,
  reason,
});

export const ruleChangeSchema = v.strictObject({
  seconds: integerUpTo(BLOCK_SECONDS_MAX, 0),
  limit: v.exactOptional(integerUpTo(COUNT_MAX, 0)),
  block_for: v.exactOptional(durationSchema(BLOCK_FOR_MIN, BLOCK_FOR_MAX)),
  mode: v.exactOptional(v.picklist(["shadow", "off"])),
  plan: limitRequestSchema.entries.plan,
  who: clientFields.who,
  confirm: v.exactOptional(v.union([v.boolean(), v.number()])),
});
