/** Validates the input of API calls. The error for an invalid call names the field, the value found and the allowed values. */

import * as v from "valibot";
import { EXPECTED_ANCHOR } from "../../shared/isolate/anchor.ts";
import { BULK_CHANGE_MAX } from "../../shared/protocol/bulk-change.ts";
import { IDEMPOTENCY_KEY_LENGTH_MAX } from "../../shared/protocol/commands.ts";
import { quote } from "../../shared/quote.ts";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import { BadRequest } from "../engine/errors.ts";
import {
  BATCH_REQUESTS_MAX,
  BLOCK_SECONDS_MAX,
  COUNT_MAX,
  HOLD_MS_MAX,
  KEY_TEXT_MAX,
  OTHER_DURATIONS,
  WAIT_MS_MAX,
  WHO_MAX,
} from "../operations/request-bounds.ts";

export type Expectations = Readonly<Record<string, string>>;

export const describeRange = (min: number, max: number): string => `an integer from ${min} to ${max}`;

/** Describes the valid values of each field. A call in which a field has another range passes its own text. */
export const EXPECTED: Expectations = {
  rule: "the name of a rule",
  key: `a string of 1 to ${KEY_TEXT_MAX} characters`,
  by: '"hash"',
  what: '"block", "unban", "unblock" or "reset"',
  keys: `a list of 1 to ${BULK_CHANGE_MAX} hashes`,
  common: "an object of strings",
  who: `your name, in 1 to ${WHO_MAX} characters`,
  reason: "a string",
  replace: "true or false",
  cost: `a number above 0 and up to ${COUNT_MAX}`,
  plan: "the name of a plan",
  anchor: EXPECTED_ANCHOR,
  holdMs: describeRange(1, HOLD_MS_MAX),
  drain: "true or false",
  waitMs: describeRange(0, WAIT_MS_MAX),
  ticket: "16 lowercase hex digits",
  receipt: "the receipt of a decision",
  all: `a list of 1 to ${BATCH_REQUESTS_MAX} requests`,
  requests: `a list of 1 to ${BATCH_REQUESTS_MAX} requests`,
  limit: describeRange(0, COUNT_MAX),
  seconds: `${describeRange(1, BLOCK_SECONDS_MAX)}${OTHER_DURATIONS}`,
  block_for: 'a duration from "1s" to "30d"',
  mode: '"shadow" or "off"',
  confirm: "true, or the number from the 409 response",
  amount: `a number above 0 and up to ${COUNT_MAX}`,
  idempotencyKey: `a string of 1 to ${IDEMPOTENCY_KEY_LENGTH_MAX} characters`,
};

/** Drops fields that are `undefined`, as JSON does, so that a call means the same over RPC as over HTTP. */
export const dropUndefined = (input: unknown): unknown =>
  isTable(input) && Object.values(input).includes(undefined)
    ? Object.fromEntries(Object.entries(input).filter(([, value]) => value !== undefined))
    : input;

const TIME_FIELDS = ["anchor", "expiresAt", "chargedAt"];

/** Converts the `Date` objects that RPC can carry. */
function convertDates(input: unknown): unknown {
  if (!isTable(input)) {
    return input;
  }
  const dates = TIME_FIELDS.filter((name) => input[name] instanceof Date);
  return dates.length === 0
    ? input
    : { ...input, ...Object.fromEntries(dates.map((name) => [name, Number(input[name])])) };
}

/**
 * Validates a call against a schema, and throws `BadRequest` for the first invalid field.
 * @param expected replaces texts of `EXPECTED`
 * @param path the position of `input` in the call, such as `all[0]`
 * @internal because the package's declarations must not need valibot's types
 */
export function parseInput<S extends v.GenericSchema & { readonly entries: object }>(
  schema: S,
  input: unknown,
  expected?: Expectations,
  path?: string,
): v.InferOutput<S> {
  const parsed = v.safeParse(schema, dropUndefined(convertDates(input)));
  if (parsed.success && !Array.isArray(input)) {
    return parsed.output;
  }
  const field = parsed.issues?.[0].path?.[0].key;
  const prefix = path === undefined ? "" : `${path}: `;
  if (typeof field !== "string" || Array.isArray(input)) {
    throw new BadRequest(`${prefix}expected an object, got ${quote(input)}`);
  }
  if (!Object.hasOwn(schema.entries, field)) {
    throw new BadRequest(`${prefix}unexpected field ${quote(field)}`);
  }
  const value = (input as Record<string, unknown>)[field];
  const name = path === undefined ? field : `${path}.${field}`;
  throw new BadRequest(`${name}: expected ${expected?.[field] ?? EXPECTED[field]}, got ${quote(value)}`);
}
