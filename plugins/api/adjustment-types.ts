/** The inputs of the service binding's `topUp`, `setCount` and `refund`. */
import type { LimitRequest } from "../../worker/calls/limit-request.ts";

export interface AdjustmentRequest extends Omit<LimitRequest, "cost" | "holdMs" | "drain"> {
  /** Identifies the call, for example by a payment's id. A repeated call with the same idempotency key changes nothing. */
  readonly idempotencyKey?: string | undefined;
  /** Your name, for the audit log. */
  readonly who?: string | undefined;
}

export interface TopUpRequest extends AdjustmentRequest {
  /** The quota to add until the current period ends. */
  readonly amount: number;
}

export interface SetCountRequest extends AdjustmentRequest {
  /** The quota that the client has used. */
  readonly count: number;
}

export interface RefundRequest extends AdjustmentRequest {
  /** The cost to give back. Defaults to 1. */
  readonly cost?: number | undefined;
}
