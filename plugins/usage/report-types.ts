/** The types of a usage report. They are public, so this file imports nothing. */

/** One client's usage in one period. */
export interface ClientUsage {
  /** The readable key if keys are displayed, or else a hash that identifies the client. */
  readonly key: string;
  /** Identifies the client. Several clients can have the same `key` if that is masked or shortened. */
  readonly hash?: string;
  /** The start of the period, as ISO 8601 in UTC. */
  readonly from: string;
  /** The total cost of the allowed requests, after settlement. */
  readonly allowed: number;
  /** The total cost of the rejected requests. */
  readonly rejected: number;
  /** The units that `refund` has cancelled in the period, even if they were charged in an earlier one. */
  readonly refunded?: number;
  /**
   * The units that credits or top-ups have paid for, or that have made the balance negative, less those that a refund has
   * returned.
   */
  readonly prepaid?: number;
  /** The units of `charge` that neither the plan nor a purchase has covered, less those that were refunded, or that the plan has paid for later. They are part of `billable`. */
  readonly overage?: number;
  /**
   * The units that remain to be billed: `allowed − refunded − prepaid`. A refund for an earlier period can make it
   * negative. These four fields are absent if version 0.11.0 or earlier has recorded some of the usage.
   */
  readonly billable?: number;
}

export interface UsageReport<By = "hour" | "day" | "month" | "period"> {
  readonly rule: string;
  /** `period` stands for the rule's own calendar windows. */
  readonly by: By;
  readonly from: string;
  /** The end of the reported range, exclusive. */
  readonly to: string;
  /**
   * The start of each period on which the two collectors disagree, or which they could not compare with each other.
   * Null if only one collector was reachable.
   */
  readonly differs: readonly string[] | null;
  /**
   * The number of clients whose usage since midnight UTC may be missing. It is omitted if there are none. A
   * report fetches that usage for up to 500 clients, so repeat it for a past range until the field is gone.
   */
  readonly pending?: number;
  /** The client's stored anchor, as ISO 8601 in UTC, if the report has used it. */
  readonly anchor?: string;
  /** Present if the rule had too many clients, so that a client's usage may be too low. The wording can change. */
  readonly incomplete?: string;
  /** Present if the query has a `cursor`: the cursor of the next page, or `null` on the last page. */
  readonly cursor?: string | null;
  readonly usage: readonly ClientUsage[];
}
