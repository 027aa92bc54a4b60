/** The inputs of the service binding's `charge`, `topUp`, `setCount` and `refund`. */
import type { LimitRequest } from "../../../worker/remote/limit-request.ts";

export interface AdjustmentRequest extends Omit<LimitRequest, "cost" | "holdMs" | "drain"> {
  /**
   * Identifies the call, for example by a payment's id. A repeated call with the same idempotency key changes nothing.
   */
  readonly idempotencyKey?: string | undefined;
  /** Your name, for the audit log. */
  readonly who?: string | undefined;
}

export interface ChargeRequest extends Omit<AdjustmentRequest, "who"> {
  /** The cost of the work. A fraction is rounded up. */
  readonly cost: number;
  /** The limit for this call, which takes precedence over the plan's. */
  readonly limit?: number | "unlimited" | null | undefined;
}

export interface TopUpRequest extends AdjustmentRequest {
  /** The quota to add until the current period ends, or the credits to add. */
  readonly amount: number;
  /**
   * Adds credits instead of quota for the current period. Credits are spent after each period's own quota,
   * and last until they are spent. A negative amount takes credits back.
   */
  readonly carryOver?: boolean | undefined;
  /**
   * With `carryOver`: when the credits expire, as a `Date`, Unix time in milliseconds, or an ISO date. By
   * default they never do.
   */
  readonly expiresAt?: Date | number | string | undefined;
}

export interface SetCountRequest extends AdjustmentRequest {
  /** The quota that the client has used. */
  readonly count: number;
}

export interface RefundRequest extends AdjustmentRequest {
  /** The cost to give back. Defaults to 1. */
  readonly cost?: number | undefined;
  /**
   * When the cost was charged, as a `Date`, Unix time in milliseconds, or an ISO date. The refund then
   * applies to the period of that charge. By default it applies to the current period.
   */
  readonly chargedAt?: Date | number | string | undefined;
}
