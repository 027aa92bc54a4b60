/** The input types of the calls that count requests, in the HTTP API and the service binding. */

/** A request to count under one rule, with a key that the caller supplies. */
export interface LimitRequest {
  /** The rule's name. */
  readonly rule: string;
  /**
   * Identifies the client. Under a rule with the key `ip`, an IP address shares its counter with that
   * client's HTTP requests. Under a rule with other key parts, pass the text form of the key, such as
   * `header:x-api-key=k1`. Any other string is a separate key.
   */
  readonly key: string;
  /** How many requests this one counts as. Defaults to 1. A fraction is rounded up. A negative cost is an error. */
  readonly cost?: number | undefined;
  /** The plan to use, for a rule with plans. An unlisted plan gets the rule's own limit. */
  readonly plan?: string | undefined;
  /**
   * A date on which one of the client's periods starts, such as the day of its subscription: a `Date`, Unix time in
   * milliseconds, or an ISO date. The rule needs a calendar window. Without it, the client keeps its anchor.
   */
  readonly anchor?: Date | number | string | undefined;
  /**
   * Reserves the cost for this many milliseconds. The decision has a receipt; pass it to `settle` to report
   * the actual cost. Cannot be combined with other rules.
   */
  readonly holdMs?: number | undefined;
  /**
   * If the request is rejected, it still uses up the remaining quota. Only for `limit`, under one rule and
   * without `holdMs`.
   */
  readonly drain?: boolean | undefined;
}

/** The further fields of `limit`, `peek` and `acquire` in the service binding. */
export interface BindingOptions {
  /**
   * The limit for this call, which takes precedence over the plan's. The key keeps its counter when its limit changes.
   * Without it, the limit of the plan or the rule applies. Only a `peek` that omits the field keeps the client's last limit.
   */
  readonly limit?: number | "unlimited" | (string & {}) | null | undefined;
  /**
   * The client's IP address, such as the header `CF-Connecting-IP`. The rule's `allow` and `deny` lists and its banned
   * networks apply to it, whatever the key is. It does not select the counter.
   */
  readonly ip?: string | null | undefined;
  /** Pass `request.cf`, so that the limiter uses the nearest hub. Otherwise it uses the hub in eastern North America. */
  readonly location?: object | null | undefined;
}

/** The input of `acquire`: waits in a queue for quota, and reserves it until `settle`. */
export interface AcquireRequest extends Omit<LimitRequest, "drain"> {
  /** The maximum time to wait, in milliseconds. By default, the call does not wait. */
  readonly waitMs?: number | undefined;
  /** The ticket of an earlier decision. Pass it to keep the same position in the queue. */
  readonly ticket?: string | undefined;
  /** Identifies the job. A repeated call reserves nothing more, and gets the first receipt. A settlement of 0 frees the key. */
  readonly idempotencyKey?: string | undefined;
}

/** The input of `acquire` for several rules, each named once. Either all rules hold their cost, or none does. */
export interface AcquireTogether<Request = Omit<LimitRequest, "holdMs" | "drain">>
  extends Pick<AcquireRequest, "waitMs" | "holdMs" | "idempotencyKey"> {
  readonly all: readonly Request[];
}

/** The input of `peek`. */
export type PeekRequest = Omit<LimitRequest, "drain">;

/** Usage to record for a client. It does not count against any limit. */
export interface UsageRecord {
  readonly rule: string;
  readonly key: string;
  /** A fraction is rounded up. */
  readonly amount: number;
  /** The client's anchor, so that the usage is billed in the client's current period. */
  readonly anchor?: string | number | undefined;
}

/** The input of `settle`: reports the actual cost of a reservation. */
export interface Settlement {
  /** The receipt from the decision. */
  readonly receipt: string;
  /** The actual cost, 0 or more. Defaults to the reserved cost. A reservation under several rules accepts only 0. */
  readonly cost?: number | undefined;
  /** For a reservation under several rules: the actual costs by rule. Each defaults to the reserved cost. */
  readonly costs?: Readonly<Record<string, number | undefined>> | undefined;
}

/**
 * A request that counts against several rules, each named once. Either all rules allow it, or none counts it.
 */
export interface LimitTogether<Request = LimitRequest> {
  readonly all: readonly Request[];
}
