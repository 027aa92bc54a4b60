/** Converts costs from code, headers and bodies to the whole numbers that are counted. */
import { LIMIT_MAX } from "../bounds/limit-max.ts";
import type { Rule } from "../rule-types.ts";

/**
 * Rounds a cost up, but ignores floating-point noise: `0.07 * 100` is 7.000000000000001, and must not cost 8.
 * The relative tolerance covers large costs, and the absolute one covers sums and differences of prices. A
 * positive cost is at least 1.
 */
export const ceilCost = (cost: number): number => Math.ceil(cost > 1 ? cost * (1 - 1e-15) - 1e-9 : cost);

/**
 * Rounds a cost up. No limit covers more than LIMIT_MAX, so a larger cost is rejected whatever its size. The cap
 * keeps such a cost a safe integer.
 */
export const roundCost = (cost: number): number => Math.min(ceilCost(cost), LIMIT_MAX + 1);

/**
 * Converts a cost that code or a call passes to the units that are counted. A fixed `cost` multiplies it. If the rule
 * reads its cost from the response, `rule.cost` is only the default reservation (`cost.hold`), and does not.
 */
export const toUnits = ({ cost: fixed, costAfter }: Rule, cost: number): number =>
  roundCost(ceilCost(cost) * (costAfter === undefined || "code" in costAfter ? fixed : 1));

/** Parses a number such as `25`, `24.5` or `2.5e3`, and rounds it up. Returns NaN for any other text. */
export const parseCostText = (text = ""): number =>
  /^\d+(\.\d+)?(e[+-]?\d+)?$/i.test(text) ? ceilCost(Number(text)) : Number.NaN;

/** The application may read any line of a repeated header. */
const parseHighestCost = (text = ""): number =>
  text.split(",").reduce((highest, line) => Math.max(highest, parseCostText(line.trim()) || 0), 0);

/**
 * Returns the cost that a request states in a header. Returns 0 if the value is not a positive number.
 * The rule's default applies then, so that a client cannot pay less by sending an invalid header.
 *
 * An upload without `Content-Length` costs the length of its body. If that is unknown, the upload could have
 * any size, so it costs more than any limit. So does an upload above `max`. Both are rejected without asking an owner,
 * so they start no ban.
 */
export function getHeaderCost(
  { header, max }: { readonly header: string; readonly max: number },
  attributes: { header(name: string): string | undefined; readonly bodyLength?: number },
): number {
  const text = attributes.header(header);
  if (header !== "content-length") {
    return Math.min(max, parseHighestCost(text));
  }

  const length = text === undefined ? (attributes.bodyLength ?? 0) : parseHighestCost(text);
  return length <= max ? length : LIMIT_MAX + 1;
}

/** Returns the cost for usage records and events. An upload that costs more than any limit appears there with `max`. */
export const toRecordedCost = ({ costBy }: Rule, cost: number): number =>
  cost > LIMIT_MAX ? (costBy?.max ?? cost) : cost;
