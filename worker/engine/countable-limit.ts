/** Checks a limit that a call or a middleware's function gives one client. */
import { isCount } from "../../shared/protocol/fields.ts";
import { quote } from "../../shared/quote.ts";
import { getMaxReplacementLimit } from "../../shared/rules/bounds/capacity.ts";
import type { Rule } from "../../shared/rules/rule.ts";

/** True for a limit that the rule can count in its window. */
export const isCountableLimit = (limit: unknown, rule: Rule): limit is number =>
  isCount(limit) && limit <= getMaxReplacementLimit(rule);

/** Describes the limits that a client can get, for error messages. */
export const describeCountableLimits = (rule: Rule): string =>
  `an integer from 0 to ${getMaxReplacementLimit(rule)} for the rule ${quote(rule.name)}, or "unlimited"`;
