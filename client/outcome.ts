/**
 * The result types of the client. A call returns either a decision or a failure, and a failure has no field
 * that could be mistaken for "allowed".
 */

/** A key's quota under one rule. */
export interface Quota {
  readonly rule: string;
  readonly limit: number;
  /** The remaining quota, in units of cost. */
  readonly remaining: number;
  /**
   * The cost that counts against `limit`, including open reservations. It can exceed `limit`, for example after a
   * downgrade. It is absent unless the key's Durable Object has reported it for this call, as it does for `peek`.
   */
  readonly used?: number;
  /**
   * The balance of credits, which `limit` and `remaining` include. It is negative if the key owes credits,
   * and absent if the key has none.
   */
  readonly credits?: number;
  /** Set if the key's plan or override is `"unlimited"`. `limit` and `remaining` are then `Infinity`, and `null` in JSON. */
  readonly unlimited?: true;
  /** When the quota resets, as Unix time in milliseconds. */
  readonly reset: number;
}

/** The fields that all decisions of the limiter have. */
interface DecisionFields {
  /** Under several rules: the rule that rejected the request, or else the rule with the least remaining quota. */
  readonly rule: string;
  readonly limit: number;
  /** The remaining quota, in units of cost. `undefined` if the rule does not report it, as in shadow mode. */
  readonly remaining: number | undefined;
  /**
   * The cost that counts against `limit`, including open reservations. It can exceed `limit`, for example after a
   * downgrade. It is absent unless the key's Durable Object has reported it for this call, as it does for `peek`.
   */
  readonly used?: number;
  /**
   * The balance of credits, which `limit` and `remaining` include. It is negative if the key owes credits,
   * and absent if the key has none.
   */
  readonly credits?: number;
  /** Set if the key's plan or override is `"unlimited"`. `limit` and `remaining` are then `Infinity`, and `null` in JSON. */
  readonly unlimited?: true;
  /** When the quota resets, as Unix time in milliseconds. */
  readonly reset: number;
  /** Seconds until a retry may succeed. It is 0 if the request is allowed, or if waiting does not help. */
  readonly retryAfter: number;
  /**
   * What made the decision: the isolate (`"local"`), the key's Durable Object (`"owner"`), or the rule's `on_failure`
   * because the Durable Object was unreachable (`"fallback"`).
   */
  readonly source: "local" | "owner" | "fallback";
  /** The quota under each rule that reports one. */
  readonly quotas: readonly Quota[];
  /** The quota headers that a middleware would send, if any. `toHeaders` and `toResponse` read them. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Why this key may have another counter than you expect, as with the prefix `key=`. */
  readonly warning?: string;
}

export interface Admitted extends DecisionFields {
  readonly kind: "admitted";
  readonly success: true;
  /** Set if the request reserved its cost. Pass it to `settle`. */
  readonly receipt?: string;
}

/** A successful `acquire`. The cost is reserved until the receipt is settled or the reservation expires. */
export interface Turn extends Admitted {
  readonly receipt: string;
  /** Only with `idempotencyKey`: true if an earlier call has made this reservation. */
  readonly duplicate?: boolean;
}

export interface Denied extends DecisionFields {
  readonly kind: "denied";
  readonly success: false;
  /** Why the request was rejected. */
  readonly reason?: "limit" | "blocked" | "denied" | "too-large" | "unavailable";
  /** Only under a `limit` of 0: set if the client is refused for another cause than its lack of quota, such as the `deny` list. */
  readonly forbidden?: true;
  /**
   * Set if `acquire` stopped waiting while the request was still queued. Pass it to `acquire` within a minute
   * to keep the position in the queue.
   */
  readonly ticket?: string;
}

/** Why a call failed. */
export type Reason =
  /** No response arrived in time. The limiter may still have counted the request. */
  | "timeout"
  /** The connection could not be established, or was lost. */
  | "unreachable"
  /**
   * The token is wrong, the Worker has no token, or the API is not at this URL. The API does not reveal
   * which. With status 403 in the message, the token is valid but does not permit the call.
   */
  | "unauthorized"
  /** The request is invalid, or names an unknown rule. */
  | "bad-request"
  /**
   * Only for `changeRule`: another operator's change is in force, or many clients would be rejected. The
   * message says which.
   */
  | "unconfirmed"
  /** The limiter failed, could not reach a Durable Object, or sent an invalid response. */
  | "server";

export interface Failed {
  readonly kind: "failed";
  readonly reason: Reason;
  readonly message: string;
}

export type Outcome = Admitted | Denied | Failed;

/** The result of a command that returns no data. */
export type Done =
  | {
      readonly kind: "done";
      /** Why the call may not have the effect that you expect. */
      readonly warning?: string;
    }
  | Failed;

/** The result of `block`. */
export type Blocked =
  | {
      readonly kind: "done";
      /** Set if the key already had a longer ban, which stays in force. To shorten that ban, pass `replace`. */
      readonly keptLongerBan?: true;
      /** Why the call may not have the effect that you expect. */
      readonly warning?: string;
    }
  | Failed;

/** The result of `forget`. `complete` is false if some data may remain, for example because the rule's key has more parts. */
export type Forgotten = { readonly kind: "done"; readonly complete: boolean } | Failed;

/** The result of `unban`. `found` is false if the key was not banned. */
export type Unbanned = { readonly kind: "done"; readonly found: boolean; readonly warning?: string } | Failed;

/**
 * The result of `settle`. `isFound` is false if the call changed nothing, for example because the reservation
 * was already settled.
 */
export type Settled = { readonly kind: "settled"; readonly isFound: boolean } | Failed;

/** The key's quota after `charge`, `topUp`, `setCount` or `refund`. */
export interface Adjusted extends Quota {
  readonly kind: "adjusted";
  /** True if the idempotency key was used before, so that this call changed nothing. */
  readonly duplicate: boolean;
  /** Only with `carryOver`: the key whose credits the call applies to, such as `header:x-api-key=k1` or `key=ann`. */
  readonly account?: string;
  /** Why the rule's requests may use another counter than this key's. */
  readonly warning?: string;
}

/** One client's usage in one period. */
export interface Used {
  readonly key: string;
  /** Identifies the client. Several clients can have the same `key` if that is masked or shortened. */
  readonly hash?: string;
  /** The start of the period, as ISO 8601 in UTC. */
  readonly from: string;
  /** The total cost of the allowed requests. */
  readonly allowed: number;
  /** The total cost of the rejected requests. */
  readonly rejected: number;
  /** The units that refunds have cancelled in the period. */
  readonly refunded?: number;
  /** The units that credits or top-ups have paid for. */
  readonly prepaid?: number;
  /** The units of charges that neither the plan nor a purchase has covered. */
  readonly overage?: number;
  /** `allowed − refunded − prepaid`. These four fields are absent if version 0.11.0 or earlier has recorded some of the usage. */
  readonly billable?: number;
}

/**
 * The result of `usage`. Usage is stored by two independent collectors. `differs` lists the periods on which
 * they disagree, and is null if only one was reachable. `pending` is the number of clients whose latest usage
 * may be missing.
 */
export type Usage =
  | {
      readonly kind: "usage";
      readonly usage: readonly Used[];
      readonly differs: readonly string[] | null;
      readonly pending?: number;
      /** The client's stored anchor, as ISO 8601 in UTC, if the report has used it. */
      readonly anchor?: string;
      /** Present if the rule had too many clients, so that a client's usage may be too low. */
      readonly incomplete?: string;
      /** Present if the request has a `cursor`: the cursor of the next page, or `null` on the last page. */
      readonly cursor?: string | null;
    }
  | Failed;

/**
 * Returns whether to proceed with a request. If the call failed, `whenFailed` decides: `"open"` proceeds
 * (fail open), and `"closed"` does not (fail closed).
 */
export function admittedOr(outcome: Outcome, whenFailed: "open" | "closed"): boolean {
  if (outcome.kind === "failed") {
    return whenFailed === "open";
  }
  return outcome.kind === "admitted";
}
