/**
 * The fields of a rule that cannot apply to a call, because the call has no request to read or no response to see.
 * `onecount check` reports them for the calls that it finds, and the Worker logs each of them once.
 */
import { FAILURE_STATUS, SUCCESS_STATUS } from "./costs/attempt-status.ts";
import { isAttemptCounted } from "./costs/response-cost.ts";
import type { Rule } from "./rule-types.ts";

/** What a call passes. If `check` cannot tell, it chooses the value that causes no finding. */
export interface CallShape {
  /** The adapters and `limitAll` count as `limit`, and `acquire` as `reserve`. */
  readonly method: "limit" | "attempt" | "peek" | "reserve" | "refund";
  /** True if the call passes `plan` or `limit`, or a request or a key from which the plan can be read. */
  readonly hasPlan: boolean;
  readonly hasCost: boolean;
  /** True if the call has a `Request`, as its key or as the option `request`. */
  readonly hasRequest: boolean;
  /** True if the key is neither a `Request` nor a request's key in its text form, such as `all=1`. */
  readonly hasCustomKey: boolean;
}

export interface UnappliedField {
  readonly field: "key" | "limits" | "cost" | "count" | "action";
  /** What happens instead, and what to do. It has no text from the call, so a client cannot vary it. */
  readonly problem: string;
}

/** @param rule the rule for clients without a plan */
export function listUnappliedFields(rule: Rule, call: CallShape): readonly UnappliedField[] {
  const { key, plan, costBy, costAfter, count, action } = rule;
  const { method } = call;
  const fields: UnappliedField[] = [];
  const add = (field: UnappliedField["field"], reason: string): number =>
    fields.push({ field, problem: `${field} does not apply to this call of ${method}: ${reason}` });
  if (plan !== undefined && plan.by !== "code" && !call.hasPlan) {
    add(
      "limits",
      `it has no request to read ${plan.by} from, so it gets the rule's own limit. Pass plan or request`,
    );
  }
  if (costBy !== undefined && !call.hasCost && !call.hasRequest) {
    add(
      "cost",
      `it has no request to read header:${costBy.header} from, so it costs 1. Pass cost or request`,
    );
  }
  if (method === "refund" && rule.defaultHoldMax !== undefined && !call.hasCost) {
    add("cost", "the default hold has no fixed size, so it gives back 1. Pass cost");
  }
  // A peek and a refund also look at the shared counter, and they charge and reject nothing.
  if (method === "peek" || method === "refund") {
    return fields;
  }
  if (key[0] === "all" && call.hasCustomKey) {
    add(
      "key",
      'its key has a counter of its own. To use the counter that all requests share, pass the key "all=1"',
    );
  }
  if (method !== "reserve" && costAfter !== undefined && !("code" in costAfter) && !call.hasCost) {
    add("cost", "it sees no response, so it is charged cost.hold. Pass cost, or use reserve and settle");
  }
  if (method === "limit" && count !== undefined) {
    add(
      "count",
      "it sees no response, so it is always counted. Use attempt, which counts by the outcome of your work",
    );
  }
  if (
    method === "attempt" &&
    ![SUCCESS_STATUS, FAILURE_STATUS].some((status) => isAttemptCounted(rule, status))
  ) {
    add(
      "count",
      'no outcome meets its condition, so it is never counted. Set count to "failures" or "successes"',
    );
  }
  if (action.kind === "tag") {
    add("action", "it cannot add a header to a request, and succeeds even over the limit. Use a middleware");
  } else if (action.status !== 429 || action.body !== undefined) {
    add("action", "it builds no response. Set the status and the body in your code");
  }
  return fields;
}
