/** Validates charges, top-ups, set counts, refunds and resets. The OpenAPI document is generated from these schemas. */

import * as v from "valibot";
import { EXPECTED_ANCHOR } from "../../../shared/isolate/anchor.ts";
import { IDEMPOTENCY_KEY_LENGTH_MAX } from "../../../shared/protocol/commands.ts";
import { quote } from "../../../shared/quote.ts";
import { isTable, LIMIT_MAX } from "../../../shared/rules/parsing/rule-schema.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import {
  type AdjustmentType,
  describeTopUpAmounts,
  isTopUpAmount,
} from "../../../worker/operations/request-bounds.ts";
import { parseInput } from "../../../worker/remote/limit-request.ts";
import { clientSchema, limitRequestSchema } from "../../../worker/remote/request-schemas.ts";

const amountFrom = (min: number) =>
  v.pipe(v.number(), v.safeInteger(), v.minValue(min), v.maxValue(LIMIT_MAX));

const { rule, key, plan, anchor, cost } = limitRequestSchema.entries;
const options = {
  plan,
  anchor,
  idempotencyKey: v.exactOptional(
    v.pipe(v.string(), v.minLength(1), v.maxLength(IDEMPOTENCY_KEY_LENGTH_MAX)),
  ),
  who: clientSchema.entries.who,
};

export const topUpSchema = v.strictObject({
  rule,
  key,
  by: clientSchema.entries.by,
  amount: amountFrom(-LIMIT_MAX),
  carryOver: v.exactOptional(v.boolean()),
  expiresAt: anchor,
  ...options,
});
export const setCountSchema = v.strictObject({ rule, key, count: amountFrom(0), ...options });
export const refundSchema = v.strictObject({ rule, key, cost, chargedAt: anchor, ...options });
export const chargeSchema = v.strictObject({
  rule,
  key,
  cost: v.pipe(v.number(), v.minValue(0), v.maxValue(LIMIT_MAX)),
  plan,
  anchor,
  idempotencyKey: options.idempotencyKey,
});
export const resetSchema = v.strictObject({ ...clientSchema.entries, anchor });

/**
 * Parses the header `Idempotency-Key`. The IETF draft defines its value as a structured-field string, such as
 * `"abc"`. Many clients omit the quotes, so any other value is the key itself.
 */
export const parseIdempotencyHeader = (value: string): string =>
  /^"((?:[^"\\]|\\["\\])*)"$/.exec(value)?.[1]?.replace(/\\(.)/g, "$1") ?? value;

const EXPECTED = {
  carryOver: "true or false",
  expiresAt: EXPECTED_ANCHOR,
  chargedAt: EXPECTED_ANCHOR,
  count: `an integer from 0 to ${LIMIT_MAX}`,
  idempotencyKey: `a string of 1 to ${IDEMPOTENCY_KEY_LENGTH_MAX} characters`,
};

export const parseCharge = (input: unknown): v.InferOutput<typeof chargeSchema> =>
  parseInput(chargeSchema, input, { ...EXPECTED, cost: `a number from 0 to ${LIMIT_MAX}` });

/** Parses the input of an adjustment. The result has its number in `amount`, whatever the input calls it. */
export function parseAdjustment(
  type: AdjustmentType,
  input: unknown,
): v.InferOutput<typeof topUpSchema> & Pick<v.InferOutput<typeof refundSchema>, "chargedAt"> {
  if (type === "top-up") {
    const carryOver = isTable(input) && input.carryOver === true;
    const amount = describeTopUpAmounts(carryOver);
    const topUp = parseInput(topUpSchema, input, { ...EXPECTED, amount });
    if (isTopUpAmount(topUp.amount, carryOver)) {
      return topUp;
    }
    throw new BadRequest(`amount: expected ${amount}, got ${quote(topUp.amount)}`);
  }
  if (type === "set-count") {
    const { count: amount, ...rest } = parseInput(setCountSchema, input, EXPECTED);
    return { ...rest, amount };
  }
  const { cost: amount = 1, ...rest } = parseInput(refundSchema, input, EXPECTED);
  return { ...rest, amount };
}
