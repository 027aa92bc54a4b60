/**
 * Response-based charging: which of the handler's responses a rule counts, and at what cost. For example, a
 * rule limits failed logins by counting responses with status 401.
 */

import { type DurationMs, durationMs } from "../../time.ts";
import { LIMIT_MAX } from "../bounds/limit-max.ts";
import type { ResponseCondition, ResponseCost, Rule } from "../rule-types.ts";
import { isUnservedStatus, NO_OUTCOME_STATUS } from "./attempt-status.ts";
import { parseCostText } from "./cost.ts";

export type { ResponseCondition, ResponseCost } from "../rule-types.ts";

/**
 * The lifetime of a request's reservation. Cloudflare gives up on an origin after 100 s. A request renews
 * the reservation while it runs, in its isolate and at the owner. If the request is cancelled or its isolate is
 * evicted, the reserved cost counts as spent.
 */
export const RESPONSE_TIME_MAX: DurationMs = durationMs(120_000);

/**
 * A response may cost up to this many times the limit. The cost above the limit is deducted from later
 * windows, or from a token bucket's refills.
 */
export const DEBT_FACTOR_MAX = 100;

/** Returns the cost's source as written in a rule. For a cost from code, returns the name of the option. */
export function formatCostSource(cost: ResponseCost): string {
  if ("code" in cost) {
    return "costAfter";
  }
  return "header" in cost ? `response-header:${cost.header}` : `response-json:${cost.field}`;
}

/** The parts of a response that rules look at. */
export interface ResponseAttributes {
  readonly status: number;
  /** @param name in lower case */
  header(name: string): string | null;
  /**
   * True if the response has no body, or a body that only a browser reads. Such a response does not have to
   * state a cost.
   */
  readonly isEmpty?: boolean;
  /**
   * The number of body bytes that are sent, if it is known. It is 0 for HEAD and 304, whatever `Content-Length` says.
   */
  readonly sentBytes?: number | undefined;
  /**
   * The cost that the application's code returned. The property is absent if the code decides when the
   * response ends, and `undefined` if the code returned no cost.
   */
  readonly ownCost?: string | undefined;
  /** True if the handler has thrown. That is a failure whatever the status is, because some libraries throw for a wrong password. */
  readonly hasThrown?: boolean | undefined;
}

export function isCounted(
  { status, headers, shorthand }: ResponseCondition,
  response: ResponseAttributes,
): boolean {
  if (shorthand !== undefined) {
    const hasOutcome = response.hasThrown === true || !isUnservedStatus(response.status);
    return hasOutcome && shorthand === (response.status >= 400 ? "failures" : "successes");
  }
  if (
    status !== undefined &&
    !status.some((code) => code === response.status || code === getStatusClass(response))
  ) {
    return false;
  }
  return Object.entries(headers ?? {}).every(([name, expected]) => {
    const value = response.header(name);
    return value !== null && (expected.includes(value) || expected.includes("*"));
  });
}

/** True if a rule counts an attempt with this status. An attempt has no response headers. */
export const isAttemptCounted = ({ count }: ResponseCharging, status: number): boolean =>
  count === undefined || (status !== NO_OUTCOME_STATUS && isCounted(count, { status, header: () => null }));

/** True if a request's cost depends on its response, or on when the response ends. */
export const dependsOnResponse = ({ count, costAfter, atOnce }: ResponseCharging): boolean =>
  count !== undefined || costAfter !== undefined || atOnce === true;

/** The rule fields that make a request's cost depend on its response. */
export interface ResponseCharging {
  readonly count?: ResponseCondition;
  readonly costAfter?: ResponseCost;
  readonly atOnce?: true;
}

/**
 * Returns a copy of the rule that takes its cost from code after the response. A concurrency limit, and a rule
 * that already takes its cost from the response, are returned unchanged.
 */
export const withCostFromCode = (rule: Rule): Rule =>
  rule.atOnce === true || rule.costAfter !== undefined
    ? rule
    : { ...rule, costAfter: { code: true, max: LIMIT_MAX } };

/**
 * Why a request's cost is unknown. With `invalid`, the value is missing, invalid or above `max`, and `max` is
 * charged. With all other causes, the reserved cost is charged.
 */
export type UnreadCause = "invalid" | "no-cost" | "cut-short" | "no-response" | "no-argument";

/** Called if a response should state a cost, but an estimate is charged instead. */
export type UnreadCostHandler = (value: string | undefined, cause: UnreadCause) => void;

/**
 * Returns the cost once the response headers are known, or `undefined` if it is known only when the body
 * ends.
 * @param reserved the cost reserved for the request
 */
export function getCostAtHeaders(
  { count, costAfter, atOnce }: ResponseCharging,
  response: ResponseAttributes,
  reserved: number,
  onUnreadCost: UnreadCostHandler,
): number | undefined {
  if (atOnce === true) {
    return undefined;
  }
  if (count !== undefined && !isCounted(count, response)) {
    return 0;
  }
  if (costAfter === undefined) {
    return reserved;
  }
  if ("code" in costAfter) {
    return "ownCost" in response ? getCostFromCode(costAfter, response, reserved, onUnreadCost) : undefined;
  }
  if (isContentLengthCost(costAfter) && response.sentBytes !== undefined) {
    return parseCost(costAfter, String(response.sentBytes), onUnreadCost);
  }
  const value = "header" in costAfter ? (response.header(costAfter.header) ?? undefined) : undefined;
  if ("field" in costAfter && response.isEmpty !== true) {
    return undefined;
  }
  // A complete error that states no cost is free.
  if (value === undefined && (isError(response) || response.isEmpty === true)) {
    return isError(response) ? 0 : reserved;
  }
  return parseCost(costAfter, value, onUnreadCost);
}

const isError = ({ status }: ResponseOutcome): boolean => status >= 400;

export const isContentLengthCost = (cost: ResponseCost): boolean =>
  "header" in cost && cost.header === "content-length";

/** Without a cost from code, the reserved cost is charged, unless the response is a complete error. */
function getCostFromCode(
  cost: ResponseCost,
  response: ResponseOutcome & Partial<ResponseEnd>,
  reserved: number,
  onUnreadCost: UnreadCostHandler,
): number {
  const { ownCost, isEmpty, isComplete, hasMissedBody } = response;
  if (ownCost !== undefined) {
    return Math.max(hasMissedBody ? reserved : 0, parseCost(cost, ownCost, onUnreadCost));
  }
  if (isError(response) && isComplete !== false) {
    return 0;
  }
  if (isEmpty !== true) {
    onUnreadCost(undefined, isComplete === false ? "cut-short" : "no-cost");
  }
  return reserved;
}

type ResponseOutcome = Pick<ResponseAttributes, "status">;

/** The information that rules need when a response ends. */
export interface ResponseEnd extends ResponseOutcome {
  /** False if the response was cut off, for example because the client disconnected. */
  readonly isComplete: boolean;
  /** See `ResponseAttributes.isEmpty`. */
  readonly isEmpty?: boolean;
  /** True if the application's code needed a body that was cut off. Its cost then cannot be below the reserved one. */
  readonly hasMissedBody?: boolean;
  /** Returns true if the body is a stream that reports an error, and has no output. */
  hasFailed?(): boolean;
  /** Returns the raw text of a field's last value in the body. */
  getField(field: string): string | undefined;
  /** See `ResponseAttributes.ownCost`. */
  readonly ownCost?: string | undefined;
}

/** Returns the cost at the end of a response, for cases in which `getCostAtHeaders` returned `undefined`. */
export function getCostAtEnd(
  { costAfter }: ResponseCharging,
  responseEnd: ResponseEnd,
  reserved: number,
  onUnreadCost: UnreadCostHandler,
): number {
  if (costAfter === undefined || "header" in costAfter) {
    return 0;
  }
  if ("code" in costAfter) {
    return getCostFromCode(costAfter, responseEnd, reserved, onUnreadCost);
  }
  const last = responseEnd.getField(costAfter.field);
  if (last === undefined && responseEnd.hasFailed?.() === true) {
    return 0;
  }
  if (responseEnd.isComplete) {
    return last === undefined && isError(responseEnd) ? 0 : parseCost(costAfter, last, onUnreadCost);
  }
  if (last === undefined) {
    onUnreadCost(undefined, "cut-short");
  }
  // The rest of the response will never come, so at least the reserved cost is charged.
  return Math.max(reserved, last === undefined ? 0 : parseCost(costAfter, last, onUnreadCost));
}

function parseCost(
  { max }: ResponseCost,
  value: string | undefined,
  onUnreadCost: UnreadCostHandler,
): number {
  const cost = parseCostText(value);
  if (cost <= max) {
    return cost;
  }
  onUnreadCost(value, "invalid");
  return max;
}

const getStatusClass = ({ status }: ResponseAttributes): number => Math.floor(status / 100);
