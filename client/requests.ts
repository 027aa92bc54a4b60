/** The arguments of the client's methods. */

export interface LimitRequest {
  /** The name of a rule. */
  readonly rule: string;
  /** Identifies the client to count, for example by IP address or user ID. */
  readonly key: string;
  /** How many requests this one counts as. Defaults to 1. A fraction is rounded up. A negative cost is an error. */
  readonly cost?: number | undefined;
  /** The plan to use, for a rule with plans. */
  readonly plan?: string | undefined;
  /**
   * A date on which one of the client's periods starts, such as the day of its subscription: a `Date`, Unix time in
   * milliseconds, or an ISO date. The rule needs a calendar window. Without it, the client keeps its anchor.
   */
  readonly anchor?: Date | number | string | undefined;
  /**
   * Reserves the cost for this many milliseconds, up to one hour. Call `settle` to report the actual cost.
   */
  readonly holdMs?: number | undefined;
  /**
   * If `limit` rejects the request, it still uses up the remaining quota. Cannot be combined with other rules
   * or with `holdMs`.
   */
  readonly drain?: boolean | undefined;
}

export interface TurnRequest extends Omit<LimitRequest, "drain"> {
  /** The maximum time to wait, in milliseconds, up to 15 minutes. By default, the call does not wait. */
  readonly waitMs?: number | undefined;
  /** The ticket of an earlier denied outcome. Pass it to keep the same position in the queue. */
  readonly ticket?: string | undefined;
  /** Identifies the job. A repeated call reserves nothing more, and gets the first receipt. A settlement of 0 frees the key. */
  readonly idempotencyKey?: string | undefined;
}

/** The input of `peek`. */
export type PeekRequest = Omit<LimitRequest, "drain">;

/**
 * A request that counts against several rules, each named once. Either all rules allow it, or none counts it.
 */
export interface LimitTogether {
  readonly all: readonly LimitRequest[];
}

/** The input of `acquire` for several rules, each named once. Either all rules hold their cost, or none does. */
export interface TurnTogether extends Pick<TurnRequest, "waitMs" | "holdMs" | "idempotencyKey"> {
  readonly all: readonly Omit<LimitRequest, "holdMs" | "drain">[];
}

export interface AdjustmentRequest extends Omit<LimitRequest, "cost" | "holdMs" | "drain"> {
  /** Identifies the call, for example by a payment's id. With an idempotency key, a failed call is safe to repeat. */
  readonly idempotencyKey?: string | undefined;
  /** Your name, for the audit log. */
  readonly who?: string | undefined;
}

export interface UsageRequest {
  readonly rule: string;
  /** Returns only this client's usage. Defaults to all clients. */
  readonly key?: string | undefined;
  /** `from` and `to` are dates or times, such as `2026-12-01`. `to` is exclusive. */
  readonly from?: string | undefined;
  readonly to?: string | undefined;
  /** `period` reports the rule's own calendar windows, such as a customer's billing periods. */
  readonly by?: "hour" | "day" | "month" | "period" | undefined;
  /** With `by: "period"` and `key`: the anchor that the client's requests have. */
  readonly anchor?: string | number | undefined;
  /** With `by: "period"`: any time in the period to report. Defaults to now. */
  readonly at?: string | number | undefined;
  /** Fetches a large report in pages: `"start"`, and then the `cursor` of the previous page. */
  readonly cursor?: string | undefined;
}

/** A temporary change to a rule, for all of its clients. It replaces the previous change. */
export interface RuleChange {
  /**
   * How long the change lasts, up to 30 days. To end the current change, pass 0 without `limit`, `blockFor`
   * and `mode`.
   */
  readonly seconds: number;
  readonly limit?: number | undefined;
  /** A ban duration that is longer than the rule's own, such as `"10m"`. */
  readonly blockFor?: string | undefined;
  /** `shadow` counts requests but rejects none. `off` does not count them either. */
  readonly mode?: "shadow" | "off" | undefined;
  /** The plan to change, for a rule with plans. Defaults to all plans. */
  readonly plan?: string | undefined;
  /** Your name. It appears in the log and is shown to other operators. */
  readonly who?: string | undefined;
  /**
   * Confirms the change after an `unconfirmed` failure. Pass the number from the failure's message, or `true`
   * to confirm regardless of the reasons.
   */
  readonly confirm?: boolean | number | undefined;
}

/** The options of a call that sets or removes a ban or an override. */
export interface EntryOptions {
  /** Your name. It appears in the log and in the lists. */
  readonly who?: string | undefined;
  /** With `"hash"`, the key is the `hash` of a list entry. */
  readonly by?: "hash" | undefined;
}

/** The options of a call that sets a ban or an override. */
export interface NewEntryOptions extends EntryOptions {
  /** Why the entry is set. It appears only in the lists, shortened to 200 characters. An empty reason is left out. */
  readonly reason?: string | undefined;
}

/** The options of `block`. */
export interface BlockOptions extends NewEntryOptions {
  /** Replaces the key's current ban, even if that would last longer. */
  readonly replace?: boolean | undefined;
  /** Confirms the ban of a network that is wider than /16, or /32 for IPv6. */
  readonly confirm?: boolean | undefined;
}
