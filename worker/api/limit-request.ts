/** Reads the calls that name a client. A call that is wrong is refused with its field, the value found, and the values allowed. */
import * as v from "valibot";
import { quote } from "../../shared/quote.ts";
import { BLOCK_FOR_MAX, BLOCK_FOR_MIN, duration, isTable } from "../../shared/rules/rule-schema.ts";
import { type SharedTraits, TOGETHER_MAX } from "../../shared/telemetry/live.ts";
import type { DurationMs } from "../../shared/time.ts";

/** Longest key that can be named: it stands in a path of the HTTP API. */
export const KEY_TEXT_MAX = 1_024;
/** Requests of one batch: each may have to wait for its owner. */
export const BATCH_REQUESTS_MAX = 100;
/** Longest block, in seconds: 30 days, as a rule's `block_for`. */
export const BLOCK_SECONDS_MAX: number = 30 * 86_400;
/** Longest time for which one key has another limit, in seconds: 90 days. Its row is kept for so long. */
export const OVERRIDE_SECONDS_MAX: number = 90 * 86_400;
/** Longest time for which a turn is held, and for which one is waited for, in ms: an hour, and a quarter of one. */
export const HOLD_MS_MAX = 3_600_000;
export const WAIT_MS_MAX = 900_000;
/** So long a turn is held unless its caller says otherwise. */
export const HOLD_MS = 120_000;
const COUNT_MAX = 1_000_000_000;
/** Longest name of a person who changes something. */
const WHO_MAX = 64;

/** A request that is counted under one rule by a key that the caller names. */
export interface LimitRequest {
  /** The rule's name. */
  readonly rule: string;
  /**
   * The client: under a rule on `ip` an address is the same client as in its requests; of a rule on other
   * parts, the text of its key, such as `header:x-api-key=k1`; anything else is a key of its own.
   */
  readonly key: string;
  /** How many requests it counts as; 1 unless given. Below 0, `limit` gives back so much of what was counted before. */
  readonly cost?: number | undefined;
  /** Of a rule with plans: the one that is meant. One that is not listed has the rule's own limit. */
  readonly plan?: string | undefined;
  /**
   * Holds the cost for so long, in ms, until `settle` says what it was. The decision has a receipt for that. Not together with
   * other rules.
   */
  readonly holdMs?: number | undefined;
  /** If it is denied, what is left is used up, though it was too little. Only with `limit`, under one rule and without `holdMs`. */
  readonly drain?: boolean | undefined;
}

/** Somebody waits for his turn, and holds it until he settles it. */
export interface TurnRequest extends LimitRequest {
  /** How long he waits, in ms; not at all unless given. */
  readonly waitMs?: number | undefined;
  /** Of somebody who has waited before: he keeps his place. */
  readonly ticket?: string | undefined;
}

/** Somebody says what a client used, beside any limit. */
export interface UsageRecord {
  readonly rule: string;
  readonly key: string;
  readonly amount: number;
}

/** A caller says how a turn has ended. */
export interface Settlement {
  /** The decision's. */
  readonly receipt: string;
  /** The turn's cost, from 0 on; as much as was held unless given. */
  readonly cost?: number | undefined;
}

/** A request that is counted under several rules, each named once: all of them admit it, or none counts it. */
export interface LimitTogether {
  readonly all: readonly LimitRequest[];
}

/** Several clients of a rule, named by their hashes, are blocked or let in. */
export interface Together {
  readonly what: "block" | "unblock";
  readonly rule: string;
  readonly keys: readonly string[];
  readonly common: SharedTraits;
  readonly seconds?: number;
  readonly who?: string;
}

/** A rule is changed for all its clients, or for those of one plan. */
export interface ChangeAsked {
  readonly seconds: number;
  readonly limit?: number;
  readonly block_for?: DurationMs;
  readonly mode?: "shadow" | "off";
  readonly plan?: string;
  readonly who?: string;
  /** The id of the last change that the caller knows of; `true` for any. */
  readonly confirm?: boolean | number;
}

/** A client that somebody names. */
export interface Chosen {
  readonly rule: string;
  readonly key: string;
  /** Whether the key is the hash that it is shown by. */
  readonly byHash: boolean;
  /** The name of the person who changes something. */
  readonly who?: string | undefined;
}

const wholeTo = (max: number, min = 1) =>
  v.pipe(v.number(), v.safeInteger(), v.minValue(min), v.maxValue(max));
const text = (max: number) => v.pipe(v.string(), v.minLength(1), v.maxLength(max));

const limitRequest = v.strictObject({
  rule: text(128),
  key: text(KEY_TEXT_MAX),
  cost: v.exactOptional(wholeTo(COUNT_MAX)),
  plan: v.exactOptional(text(256)),
  holdMs: v.exactOptional(wholeTo(HOLD_MS_MAX)),
});

const anyCost = v.pipe(
  wholeTo(COUNT_MAX, -COUNT_MAX),
  v.check((cost) => cost !== 0),
);
const countedRequest = v.strictObject({
  ...limitRequest.entries,
  cost: v.exactOptional(anyCost),
  drain: v.exactOptional(v.boolean()),
});

const turnRequest = v.strictObject({
  ...limitRequest.entries,
  waitMs: v.exactOptional(v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(WAIT_MS_MAX))),
  ticket: v.exactOptional(v.pipe(v.string(), v.regex(/^[0-9a-f]{16}$/))),
});

const usageRecord = v.strictObject({ rule: text(128), key: text(KEY_TEXT_MAX), amount: wholeTo(COUNT_MAX) });

/** As a key is shown by. */
export const HASH: RegExp = /^[0-9a-f]{32}$/;

/** A rule's version, a key's hash, and a ticket. */
const RECEIPT = /^[0-9a-f]{16}\.[0-9a-f]{32}\.[0-9a-f]{16}$/;
const settlement = v.strictObject({
  receipt: v.pipe(v.string(), v.regex(RECEIPT)),
  cost: v.exactOptional(v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(COUNT_MAX))),
});

/** One client, named by its key or by the hash that it is shown by. */
const client = {
  rule: text(128),
  key: text(KEY_TEXT_MAX),
  by: v.exactOptional(v.literal("hash")),
  who: v.exactOptional(text(WHO_MAX)),
};

/** Several of one rule are blocked or let in. */
const together = {
  ...{ what: v.picklist(["block", "unblock"]), rule: client.rule, who: client.who },
  keys: v.pipe(v.array(v.pipe(v.string(), v.regex(HASH))), v.minLength(1), v.maxLength(TOGETHER_MAX)),
  common: v.record(v.string(), v.string()),
  seconds: v.exactOptional(wholeTo(BLOCK_SECONDS_MAX)),
};

const ruleChange = v.strictObject({
  seconds: wholeTo(BLOCK_SECONDS_MAX, 0),
  limit: v.exactOptional(wholeTo(COUNT_MAX, 0)),
  block_for: v.exactOptional(duration(BLOCK_FOR_MIN, BLOCK_FOR_MAX)),
  mode: v.exactOptional(v.picklist(["shadow", "off"])),
  plan: limitRequest.entries.plan,
  who: client.who,
  confirm: v.exactOptional(v.union([v.boolean(), v.number()])),
});

/** The values allowed in each field. `seconds` is not here, as the longest time differs. */
const ALLOWED: Readonly<Record<string, string>> = {
  rule: "the name of a rule",
  key: `a text of 1 to ${KEY_TEXT_MAX} characters`,
  by: '"hash", or none',
  what: '"block" or "unblock"',
  keys: `a list of 1 to ${TOGETHER_MAX} hashes`,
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

/** The call cannot be carried out, and trying again will not help. `code` for programs, `message` for people. */
export class BadRequest extends Error {
  readonly code: "bad-request" | "unknown-rule";

  constructor(message: string, code: BadRequest["code"] = "bad-request") {
    super(message);
    this.name = "BadRequest";
    this.code = code;
  }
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

const has = (input: unknown, field: string): boolean => isTable(input) && input[field] !== undefined;

/** Drops fields that are `undefined`, as JSON does, so that a call means the same over RPC as over HTTP. */
export const dropUndefined = (input: unknown): unknown =>
  isTable(input) && Object.values(input).includes(undefined)
    ? Object.fromEntries(Object.entries(input).filter(([, value]) => value !== undefined))
    : input;

const list = v.pipe(v.array(v.unknown()), v.minLength(1), v.maxLength(BATCH_REQUESTS_MAX));

/**
 * Reads one request, or `{ all: […] }` as several. Throws `BadRequest`, which says what was wrong, where, and what is
 * allowed.
 * @param isCounted whether `limit` is asked, which a caller may also tell to give cost back, or to use up the rest
 */
export function readLimit(input: unknown, isCounted = false): readonly LimitRequest[] {
  if (!has(input, "all")) return [read(isCounted ? countedRequest : limitRequest, input, "a request")];
  const { all } = read(v.strictObject({ all: list }), input, "a request");
  const requests = all.map((one) => read(limitRequest, one, 'a request of "all"'));
  // Of several that are held one could be settled and another one lost.
  const held = requests.find(({ holdMs }) => holdMs !== undefined);
  if (held !== undefined)
    throw new BadRequest(
      `a request, "holdMs": found ${held.holdMs} under several rules; allowed is one rule`,
    );
  const names = requests.map(({ rule }) => rule);
  const twice = names.find((name, at) => names.indexOf(name) < at);
  if (twice !== undefined)
    throw new BadRequest(`a request, "all": found rule ${quote(twice)} twice; allowed is each rule once`);
  return requests;
}

/** Reads the same where a cost may be below 0. A request that holds its cost gives it back by settling instead. */
export const readCounted = (input: unknown): readonly LimitRequest[] =>
  readLimit(input, !has(input, "holdMs"));

/** Reads `{ rule, key, waitMs, … }`. */
export const readTurn = (input: unknown): TurnRequest => read(turnRequest, input, "a turn");

/** Reads `{ rule, key, amount }`. */
export const readRecord = (input: unknown): UsageRecord => read(usageRecord, input, "a record");

/** Reads `{ receipt, cost }`. */
export const readSettlement = (input: unknown): Settlement => read(settlement, input, "a settlement");

/** The requests of a batch, `{ requests: […] }`, which are yet to be read one by one; `undefined` if it is no batch. */
export const readBatch = (input: unknown): readonly unknown[] | undefined =>
  has(input, "requests") ? read(v.strictObject({ requests: list }), input, "a batch").requests : undefined;

/** Reads `{ rule, key, by?, who? }`. */
export function readClient(input: unknown): Chosen {
  const { by, ...chosen } = read(v.strictObject(client), input, "a call");
  return { ...chosen, byHash: by === "hash" };
}

/** Reads the same with an order besides, such as `{ seconds }`, which is left to whoever carries it out. */
export function readOrder(input: unknown): {
  readonly client: Chosen;
  readonly order: Readonly<Record<string, unknown>>;
} {
  const { by, ...chosen } = read(v.object(client), input, "a call");
  const others = Object.entries(input as object).filter(([name]) => !Object.hasOwn(client, name));
  return { client: { ...chosen, byHash: by === "hash" }, order: Object.fromEntries(others) };
}

/** Reads an order for several clients. */
export const readTogether = (input: unknown): Together =>
  read(v.strictObject(together), input, "a call", BLOCK_SECONDS_MAX);

/** Reads `{ key, who? }`. */
export const readPerson = (input: unknown): { readonly key: string; readonly who?: string } =>
  read(v.strictObject({ key: client.key, who: client.who }), input, "a call");

/** Reads a key that is named alone. */
export const readKey = (key: unknown): string =>
  read(v.strictObject({ key: text(KEY_TEXT_MAX) }), { key }, "a call").key;

/** Reads `{ seconds }`, from 1 to 30 days. */
export const readSeconds = (input: unknown): number =>
  read(v.strictObject({ seconds: wholeTo(BLOCK_SECONDS_MAX) }), input, "a block", BLOCK_SECONDS_MAX).seconds;

/** Reads `{ limit, seconds }`. */
export const readOverride = (input: unknown): { readonly limit: number; readonly seconds: number } =>
  read(
    v.strictObject({ limit: wholeTo(COUNT_MAX, 0), seconds: wholeTo(OVERRIDE_SECONDS_MAX) }),
    input,
    "an override",
    OVERRIDE_SECONDS_MAX,
  );

/** Reads a change of a rule. With `seconds: 0` it changes nothing, and so ends the one before. */
export function readChange(input: unknown): ChangeAsked {
  const change = read(ruleChange, input, "a change", BLOCK_SECONDS_MAX);
  if (change.seconds > 0 === ((change.limit ?? change.block_for ?? change.mode) !== undefined)) return change;
  throw new BadRequest(
    `a change: found ${quote(input)}; allowed is "limit", "block_for" or "mode" with "seconds", or "seconds": 0 alone`,
  );
}

/** @param secondsMax the longest time that `seconds` may say */
function read<S extends v.GenericSchema>(
  schema: S,
  input: unknown,
  what: string,
  secondsMax = 0,
): v.InferOutput<S> {
  const parsed = v.safeParse(schema, dropUndefined(input));
  if (parsed.success && !Array.isArray(input)) return parsed.output;
  const [issue] = parsed.issues ?? [];
  const field = issue?.path?.[0]?.key;
  if (typeof field !== "string" || Array.isArray(input))
    throw new BadRequest(`${what}: found ${quote(input)}; allowed is an object`);
  const texts: Readonly<Record<string, string>> = {
    ...ALLOWED,
    seconds: `a whole number from 1 to ${secondsMax}`,
  };
  const allowed = issue?.expected === "never" ? "there is no such field" : `allowed is ${texts[field]}`;
  throw new BadRequest(`${what}, ${quote(field)}: found ${quote(issue?.path?.[0]?.value)}; ${allowed}`);
}
