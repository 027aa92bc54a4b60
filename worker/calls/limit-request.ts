/**
 * Validates the input of API calls. The error for an invalid call names the field, the value found and the
 * allowed values.
 */
import * as v from "valibot";
import { BULK_CHANGE_MAX, type CommonAttributes } from "../../shared/protocol/bulk-change.ts";
import { quote } from "../../shared/quote.ts";
import { BLOCK_FOR_MAX, BLOCK_FOR_MIN, durationSchema, isTable } from "../../shared/rules/rule-schema.ts";
import type { DurationMs } from "../../shared/time.ts";

/** The maximum key length. A key must fit in a URL path of the HTTP API. */
export const KEY_TEXT_MAX = 1_024;
/** The maximum number of requests in a batch. Each may have to wait for its owner. */
export const BATCH_REQUESTS_MAX = 100;
/** The maximum duration of a block: 30 days, the same as for a rule's `block_for`. */
export const BLOCK_SECONDS_MAX: number = 30 * 86_400;
/** The maximum duration of an override: 90 days. The key's row is stored for that long. */
export const OVERRIDE_SECONDS_MAX: number = 90 * 86_400;
/** The maximum duration of a reservation (one hour), and the maximum wait for one (15 minutes). */
export const HOLD_MS_MAX = 3_600_000;
export const WAIT_MS_MAX = 900_000;
/** The default duration of a reservation. */
export const DEFAULT_HOLD_MS = 120_000;
const COUNT_MAX = 1_000_000_000;
/** The maximum length of an operator's name. */
const WHO_MAX = 64;

/** A request to count under one rule, with a key that the caller supplies. */
export interface LimitRequest {
  /** The rule's name. */
  readonly rule: string;
  /**
   * Identifies the client. Under a rule with the key `ip`, an IP address shares its counter with that
   * client's HTTP requests. Under a rule with other key parts, pass the text form of the key, such as
   * `header:x-api-key=k1`. Any other string is a separate key.
   */
  readonly key: string;
  /**
   * How many requests this one counts as. Defaults to 1. With a negative cost, `limit` refunds that much of
   * the earlier usage.
   */
  readonly cost?: number | undefined;
  /** The plan to use, for a rule with plans. An unlisted plan gets the rule's own limit. */
  readonly plan?: string | undefined;
  /**
   * Reserves the cost for this many milliseconds. The decision has a receipt; pass it to `settle` to report
   * the actual cost. Cannot be combined with other rules.
   */
  readonly holdMs?: number | undefined;
  /**
   * If the request is rejected, it still uses up the remaining quota. Only for `limit`, under one rule and
   * without `holdMs`.
   */
  readonly drain?: boolean | undefined;
}

/** The input of `acquire`: waits in a queue for quota, and reserves it until `settle`. */
export interface TurnRequest extends LimitRequest {
  /** The maximum time to wait, in milliseconds. By default, the call does not wait. */
  readonly waitMs?: number | undefined;
  /** The ticket of an earlier decision. Pass it to keep the same position in the queue. */
  readonly ticket?: string | undefined;
}

/** Usage to record for a client. It does not count against any limit. */
export interface UsageRecord {
  readonly rule: string;
  readonly key: string;
  readonly amount: number;
}

/** The input of `settle`: reports the actual cost of a reservation. */
export interface Settlement {
  /** The receipt from the decision. */
  readonly receipt: string;
  /** The actual cost, 0 or more. Defaults to the reserved cost. */
  readonly cost?: number | undefined;
}

/**
 * A request that counts against several rules, each named once. Either all rules allow it, or none counts it.
 */
export interface LimitTogether {
  readonly all: readonly LimitRequest[];
}

/**
 * Blocks or unblocks several clients of one rule. `keys` are their hashes, and `common` describes what they
 * have in common.
 */
export interface BulkChange {
  readonly what: "block" | "unblock";
  readonly rule: string;
  readonly keys: readonly string[];
  readonly common: CommonAttributes;
  readonly seconds?: number;
  readonly who?: string;
}

/** A temporary change to a rule, for all of its clients or for those of one plan. */
export interface RuleChangeRequest {
  readonly seconds: number;
  readonly limit?: number;
  readonly block_for?: DurationMs;
  readonly mode?: "shadow" | "off";
  readonly plan?: string;
  readonly who?: string;
  /** The id of the latest change that the caller has seen. `true` confirms regardless of other changes. */
  readonly confirm?: boolean | number;
}

/** Identifies one client under one rule. */
export interface ClientSelector {
  readonly rule: string;
  readonly key: string;
  /** Whether `key` is the displayed hash instead of the key itself. */
  readonly byHash: boolean;
  /** The name of the operator who makes a change. */
  readonly who?: string | undefined;
}

const integerUpTo = (max: number, min = 1) =>
  v.pipe(v.number(), v.safeInteger(), v.minValue(min), v.maxValue(max));
const stringUpTo = (max: number) => v.pipe(v.string(), v.minLength(1), v.maxLength(max));

const limitRequestSchema = v.strictObject({
  rule: stringUpTo(128),
  key: stringUpTo(KEY_TEXT_MAX),
  cost: v.exactOptional(integerUpTo(COUNT_MAX)),
  plan: v.exactOptional(stringUpTo(256)),
  holdMs: v.exactOptional(integerUpTo(HOLD_MS_MAX)),
});

const nonZeroCost = v.pipe(
  integerUpTo(COUNT_MAX, -COUNT_MAX),
  v.check((cost) => cost !== 0),
);
const countedRequestSchema = v.strictObject({
  ...limitRequestSchema.entries,
  cost: v.exactOptional(nonZeroCost),
  drain: v.exactOptional(v.boolean()),
});

const acquireRequestSchema = v.strictObject({
  ...limitRequestSchema.entries,
  waitMs: v.exactOptional(v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(WAIT_MS_MAX))),
  ticket: v.exactOptional(v.pipe(v.string(), v.regex(/^[0-9a-f]{16}$/))),
});

const usageRecordSchema = v.strictObject({
  rule: stringUpTo(128),
  key: stringUpTo(KEY_TEXT_MAX),
  amount: integerUpTo(COUNT_MAX),
});

/** The format of a key's displayed hash. */
export const KEY_HASH_PATTERN: RegExp = /^[0-9a-f]{32}$/;

/** A rule's version, a key's hash, and a ticket. */
const RECEIPT = /^[0-9a-f]{16}\.[0-9a-f]{32}\.[0-9a-f]{16}$/;
const settlementSchema = v.strictObject({
  receipt: v.pipe(v.string(), v.regex(RECEIPT)),
  cost: v.exactOptional(v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(COUNT_MAX))),
});

/** The fields that identify one client, by its key or by its displayed hash. */
const clientFields = {
  rule: stringUpTo(128),
  key: stringUpTo(KEY_TEXT_MAX),
  by: v.exactOptional(v.literal("hash")),
  who: v.exactOptional(stringUpTo(WHO_MAX)),
};

/** The fields of a `BulkChange`. */
const bulkChangeFields = {
  ...{ what: v.picklist(["block", "unblock"]), rule: clientFields.rule, who: clientFields.who },
  keys: v.pipe(
    v.array(v.pipe(v.string(), v.regex(KEY_HASH_PATTERN))),
    v.minLength(1),
    v.maxLength(BULK_CHANGE_MAX),
  ),
  common: v.record(v.string(), v.string()),
  seconds: v.exactOptional(integerUpTo(BLOCK_SECONDS_MAX)),
};

const ruleChangeSchema = v.strictObject({
  seconds: integerUpTo(BLOCK_SECONDS_MAX, 0),
  limit: v.exactOptional(integerUpTo(COUNT_MAX, 0)),
  block_for: v.exactOptional(durationSchema(BLOCK_FOR_MIN, BLOCK_FOR_MAX)),
  mode: v.exactOptional(v.picklist(["shadow", "off"])),
  plan: limitRequestSchema.entries.plan,
  who: clientFields.who,
  confirm: v.exactOptional(v.union([v.boolean(), v.number()])),
});

/**
 * Describes the allowed values of each field. `seconds` is missing because its maximum depends on the call.
 */
const ALLOWED: Readonly<Record<string, string>> = {
  rule: "the name of a rule",
  key: `a text of 1 to ${KEY_TEXT_MAX} characters`,
  by: '"hash", or none',
  what: '"block" or "unblock"',
  keys: `a list of 1 to ${BULK_CHANGE_MAX} hashes`,
  common: "an object of texts",
  who: `your name, of 1 to ${WHO_MAX} characters, or none`,
  cost: `a whole number from 1 to ${COUNT_MAX}; "limit" gives back one below 0`,
  plan: "the name of a plan",
  holdMs: `a whole number from 1 to ${HOLD_MS_MAX}, under one rule`,
  drain: "true or false",
  waitMs: `a whole number from 0 to ${WAIT_MS_MAX}`,
  ticket: "the ticket of a decision that did not admit",
  receipt: "the receipt of a decision that admitted",
  all: `a list of 1 to ${BATCH_REQUESTS_MAX} requests, each under another rule`,
  requests: `a list of 1 to ${BATCH_REQUESTS_MAX} requests`,
  limit: `a whole number from 0 to ${COUNT_MAX}`,
  block_for: 'a time from "1s" to "30d"',
  mode: '"shadow" or "off"',
  confirm: "true, or the number that a 409 gave",
  amount: `a whole number from 1 to ${COUNT_MAX}`,
};

/** The call is invalid, so a retry will not help. `code` is machine-readable, and `message` is for people. */
export class BadRequest extends Error {
  readonly code: "bad-request" | "unknown-rule";

  constructor(message: string, code: BadRequest["code"] = "bad-request") {
    super(message);
    this.name = "BadRequest";
    this.code = code;
  }
}

/** The call needs a plug-in that the Worker or its Durable Objects lack. The message names the import. */
export class MissingPlugin extends BadRequest {}

/**
 * Throws `MissingPlugin` if a Durable Object failed because it lacks a plug-in. RPC keeps only the text of an error, which
 * `coordinator/missing-plugins.ts` writes.
 */
export function throwIfPluginMissing(error: unknown): undefined {
  const [message] = /The Durable Object lacks the \w+ plug-in\..*/.exec(String(error)) ?? [];
  if (message !== undefined) throw new MissingPlugin(message);
}

/** A Durable Object was unreachable or too slow, so the call may or may not have taken effect. */
export class Unavailable extends Error {
  readonly code = "unavailable";
  /** False if repeating the call could apply it twice. */
  readonly repeatable: boolean;

  constructor(message: string, repeatable = true) {
    super(message);
    this.name = "Unavailable";
    this.repeatable = repeatable;
  }
}

const hasField = (input: unknown, field: string): boolean => isTable(input) && input[field] !== undefined;

/** Drops fields that are `undefined`, as JSON does, so that a call means the same over RPC as over HTTP. */
export const dropUndefined = (input: unknown): unknown =>
  isTable(input) && Object.values(input).includes(undefined)
    ? Object.fromEntries(Object.entries(input).filter(([, value]) => value !== undefined))
    : input;

const batchSchema = v.pipe(v.array(v.unknown()), v.minLength(1), v.maxLength(BATCH_REQUESTS_MAX));

/**
 * Parses one request, or several from `{ all: […] }`. Throws `BadRequest` with the invalid field and its
 * allowed values.
 * @param allowsRefundAndDrain true for `limit`, which also accepts a negative cost and `drain`
 */
export function parseLimitRequest(input: unknown, allowsRefundAndDrain = false): readonly LimitRequest[] {
  if (!hasField(input, "all"))
    return [parseInput(allowsRefundAndDrain ? countedRequestSchema : limitRequestSchema, input, "a request")];
  const { all } = parseInput(v.strictObject({ all: batchSchema }), input, "a request");
  const requests = all.map((item) => parseInput(limitRequestSchema, item, 'a request of "all"'));
  // With several reservations, one could be settled and another lost.
  const reserving = requests.find(({ holdMs }) => holdMs !== undefined);
  if (reserving !== undefined)
    throw new BadRequest(
      `a request, "holdMs": found ${reserving.holdMs} under several rules; allowed is one rule`,
    );
  const names = requests.map(({ rule }) => rule);
  const duplicate = names.find((name, index) => names.indexOf(name) < index);
  if (duplicate !== undefined)
    throw new BadRequest(`a request, "all": found rule ${quote(duplicate)} twice; allowed is each rule once`);
  return requests;
}

/**
 * Parses the input of `limit`, where the cost may be negative. That does not apply with `holdMs`, because a
 * reservation is refunded by `settle`.
 */
export const parseCountedRequest = (input: unknown): readonly LimitRequest[] =>
  parseLimitRequest(input, !hasField(input, "holdMs"));

/** Parses `{ rule, key, waitMs, … }`. */
export const parseAcquireRequest = (input: unknown): TurnRequest =>
  parseInput(acquireRequestSchema, input, "a turn");

/** Parses `{ rule, key, amount }`. */
export const parseUsageRecord = (input: unknown): UsageRecord =>
  parseInput(usageRecordSchema, input, "a record");

/** Parses `{ receipt, cost }`. */
export const parseSettlement = (input: unknown): Settlement =>
  parseInput(settlementSchema, input, "a settlement");

/**
 * Returns the unvalidated items of a batch, `{ requests: […] }`, or `undefined` if the input is not a batch.
 */
export const parseBatch = (input: unknown): readonly unknown[] | undefined =>
  hasField(input, "requests")
    ? parseInput(v.strictObject({ requests: batchSchema }), input, "a batch").requests
    : undefined;

/** Parses `{ rule, key, by?, who? }`. */
export function parseClientSelector(input: unknown): ClientSelector {
  const { by, ...selector } = parseInput(v.strictObject(clientFields), input, "a call");
  return { ...selector, byHash: by === "hash" };
}

/**
 * Parses a client selector. The remaining fields, such as `{ seconds }`, are returned unvalidated as `order`,
 * for the command to parse.
 */
export function parseClientCommand(input: unknown): {
  readonly client: ClientSelector;
  readonly order: Readonly<Record<string, unknown>>;
} {
  const { by, ...selector } = parseInput(v.object(clientFields), input, "a call");
  const others = Object.entries(input as object).filter(([name]) => !Object.hasOwn(clientFields, name));
  return { client: { ...selector, byHash: by === "hash" }, order: Object.fromEntries(others) };
}

/** Parses the input of `POST /v1/together`. */
export const parseBulkChange = (input: unknown): BulkChange =>
  parseInput(v.strictObject(bulkChangeFields), input, "a call", BLOCK_SECONDS_MAX);

/** Parses `{ key, who? }`. */
export const parseForgetRequest = (input: unknown): { readonly key: string; readonly who?: string } =>
  parseInput(v.strictObject({ key: clientFields.key, who: clientFields.who }), input, "a call");

/** Validates a bare key. */
export const parseKey = (key: unknown): string =>
  parseInput(v.strictObject({ key: stringUpTo(KEY_TEXT_MAX) }), { key }, "a call").key;

/** Parses `{ seconds }`, from 1 second to 30 days. */
export const parseBlockSeconds = (input: unknown): number =>
  parseInput(v.strictObject({ seconds: integerUpTo(BLOCK_SECONDS_MAX) }), input, "a block", BLOCK_SECONDS_MAX)
    .seconds;

/** Parses `{ limit, seconds }`. */
export const parseOverride = (input: unknown): { readonly limit: number; readonly seconds: number } =>
  parseInput(
    v.strictObject({ limit: integerUpTo(COUNT_MAX, 0), seconds: integerUpTo(OVERRIDE_SECONDS_MAX) }),
    input,
    "an override",
    OVERRIDE_SECONDS_MAX,
  );

/**
 * Parses a temporary change to a rule. With `seconds: 0`, it changes nothing and so ends the previous change.
 */
export function parseRuleChange(input: unknown): RuleChangeRequest {
  const change = parseInput(ruleChangeSchema, input, "a change", BLOCK_SECONDS_MAX);
  if (change.seconds > 0 === ((change.limit ?? change.block_for ?? change.mode) !== undefined)) return change;
  throw new BadRequest(
    `a change: found ${quote(input)}; allowed is "limit", "block_for" or "mode" with "seconds", or "seconds": 0 alone`,
  );
}

/** @param secondsMax the maximum of `seconds`, for the error message */
function parseInput<S extends v.GenericSchema>(
  schema: S,
  input: unknown,
  subject: string,
  secondsMax = 0,
): v.InferOutput<S> {
  const parsed = v.safeParse(schema, dropUndefined(input));
  if (parsed.success && !Array.isArray(input)) return parsed.output;
  const [issue] = parsed.issues ?? [];
  const field = issue?.path?.[0]?.key;
  if (typeof field !== "string" || Array.isArray(input))
    throw new BadRequest(`${subject}: found ${quote(input)}; allowed is an object`);
  const texts: Readonly<Record<string, string>> = {
    ...ALLOWED,
    seconds: `a whole number from 1 to ${secondsMax}`,
  };
  const allowed = issue?.expected === "never" ? "there is no such field" : `allowed is ${texts[field]}`;
  throw new BadRequest(`${subject}, ${quote(field)}: found ${quote(issue?.path?.[0]?.value)}; ${allowed}`);
}
