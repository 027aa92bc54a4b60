/** Checks a limit that a call or a middleware's function gives one client. */
import { convertDigits } from "../../shared/limit-text.ts";
import { isCount } from "../../shared/protocol/fields.ts";
import { quote } from "../../shared/quote.ts";
import { getMaxReplacementLimit } from "../../shared/rules/bounds/capacity.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { decodeLimit } from "../../shared/unlimited.ts";

/** True for a limit that the rule can count in its window. */
export const isCountableLimit = (limit: unknown, rule: Rule): limit is number =>
  isCount(limit) && limit <= getMaxReplacementLimit(rule);

/**
 * Converts the option `limit` of a call. Returns `undefined` if the call has none.
 * @param createError builds the error for an invalid limit
 */
export function parseCallLimit(
  option: unknown,
  rule: Rule,
  createError: (expected: string) => Error,
): number | undefined {
  const limit = convertDigits(option);
  if (limit == null) {
    return undefined;
  }
  if (limit !== "unlimited" && !isCountableLimit(limit, rule)) {
    throw createError(describeCountableLimits(rule));
  }
  return decodeLimit(limit);
}

/** Describes the limits that a client can get, for error messages. */
export const describeCountableLimits = (rule: Rule): string =>
  `an integer from 0 to ${getMaxReplacementLimit(rule)} for the rule ${quote(rule.name)}, or "unlimited"`;
