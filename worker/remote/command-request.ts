/** Parses the input of the operators' commands, such as bans, overrides and temporary rule changes. */

import * as v from "valibot";
import type { CommonAttributes } from "../../shared/protocol/bulk-change.ts";
import { quote } from "../../shared/quote.ts";
import type { DurationMs } from "../../shared/time.ts";
import { BadRequest } from "../engine/errors.ts";
import type { Seconds } from "../operations/commands/command-types.ts";
import { BLOCK_SECONDS_MAX, OTHER_DURATIONS, OVERRIDE_SECONDS_MAX } from "../operations/request-bounds.ts";
import { describeRange, EXPECTED, parseInput } from "./parse-input.ts";
import {
  blockSchema,
  bulkChangeSchema,
  clientSchema,
  forgetRequestSchema,
  keySchema,
  overrideSchema,
  ruleChangeSchema,
} from "./request-schemas.ts";

/**
 * Bans, unbans or unblocks several clients of one rule. `keys` are their hashes, and `common` describes what they
 * have in common.
 */
export interface BulkChange {
  readonly what: "block" | "unban" | "reset" | "unblock";
  readonly rule: string;
  readonly keys: readonly string[];
  readonly common: CommonAttributes;
  readonly seconds?: Seconds;
  readonly replace?: boolean;
  readonly reason?: string | null;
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

/** Parses `{ rule, key, by?, who? }`. */
export function parseClientSelector(input: unknown): ClientSelector {
  const { by, ...selector } = parseInput(clientSchema, input);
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
  const { by, ...selector } = parseInput(v.object(clientSchema.entries), input);
  const others = Object.entries(input as object).filter(
    ([name]) => !Object.hasOwn(clientSchema.entries, name),
  );
  return { client: { ...selector, byHash: by === "hash" }, order: Object.fromEntries(others) };
}

/** Parses the input of `POST /v1/together`. */
export function parseBulkChange(input: unknown): BulkChange {
  const change = parseInput(bulkChangeSchema, input);
  if (change.reason !== undefined && change.what !== "block") {
    throw new BadRequest(`reason: only a ban can have a reason, but "what" is ${quote(change.what)}`);
  }
  if (change.replace !== undefined && change.what !== "block") {
    throw new BadRequest(`replace: only a ban can replace another, but "what" is ${quote(change.what)}`);
  }
  return change;
}

/** Parses `{ key, rule, who? }`. */
export const parseForgetRequest = (
  input: unknown,
): { readonly key: string; readonly rule: string; readonly who?: string } =>
  parseInput(forgetRequestSchema, input, { rule: 'the name of a rule, or "*" for all rules' });

/** Validates a bare key. */
export const parseKey = (key: unknown): string => parseInput(keySchema, { key }).key;

/** Parses `{ seconds, replace?, confirm?, reason? }`. */
export const parseBlock = (
  input: unknown,
): {
  readonly seconds: Seconds;
  readonly replace?: boolean;
  readonly confirm?: boolean;
  readonly reason?: string | null;
} => parseInput(blockSchema, input, { confirm: "true or false" });

export const OVERRIDE_LIMIT: string = `${EXPECTED.limit}, or "unlimited"`;

/** Parses `{ limit, seconds, reason? }`. */
export const parseOverride = (
  input: unknown,
): { readonly limit: number | "unlimited"; readonly seconds: Seconds; readonly reason?: string | null } =>
  parseInput(overrideSchema, input, {
    limit: OVERRIDE_LIMIT,
    seconds: `${describeRange(1, OVERRIDE_SECONDS_MAX)}${OTHER_DURATIONS}`,
  });

/**
 * Parses a temporary change to a rule. With `seconds: 0`, it changes nothing and so ends the previous change.
 */
export function parseRuleChange(input: unknown): RuleChangeRequest {
  const change = parseInput(ruleChangeSchema, input, { seconds: describeRange(0, BLOCK_SECONDS_MAX) });
  if (change.seconds > 0 === ((change.limit ?? change.block_for ?? change.mode) !== undefined)) {
    return change;
  }
  throw new BadRequest(
    'expected "limit", "block_for" or "mode" with "seconds", or "seconds": 0 without them to end a change',
  );
}
