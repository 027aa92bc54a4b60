/** The types of `limiter.usage`. */

/**
 * A `Date`, Unix time in milliseconds, or an ISO 8601 date with an optional time. Without an offset, it is in
 * the rule's `time_zone`.
 */
type Time = Date | number | string;

/** The options of `limiter.usage`. Without `at`, `from` and `to`, it reports the current period. */
export interface UsageOptions {
  /**
   * The anchor that the key's requests have. The default is the key's stored anchor, unless you pass `at`. That one can
   * change or expire, so pass it for an invoice. Without an anchor, periods follow the rule's calendar window, or else the months of UTC.
   */
  readonly anchor?: Time | null | undefined;
  /** Any time in the period to report. It cannot be combined with `from` or `to`. */
  readonly at?: Time | undefined;
  /**
   * Starts the report at this time. Pass the `end` of the previous invoice if the key's anchor has changed since.
   * Usage is stored by the hour, so `from` and `to` are precise only on a full hour of UTC or at the start of one
   * of the key's periods.
   */
  readonly from?: Time | undefined;
  /**
   * Ends the report before this time. The default is the end of the period that contains `from`. Without `from`,
   * the report starts on the last billing day before `to`.
   */
  readonly to?: Time | undefined;
  /**
   * Adds `breakdown` to the result, with the usage of each hour, day or month of UTC. `"period"` stands for the key's own
   * periods, of which a report can have 62.
   */
  readonly by?: "hour" | "day" | "month" | "period" | undefined;
}

/** What one key has used in one part of a report. The first and the last part end where the report does. */
export interface UsageInterval {
  /** As Unix time in milliseconds. */
  readonly start: number;
  /** The start of the next part, as Unix time in milliseconds. */
  readonly end: number;
  readonly allowed: number;
  readonly rejected: number;
}

/** What one key has used in one period. */
export interface UsageResult {
  /** The start of the period, as Unix time in milliseconds. */
  readonly start: number;
  /** The start of the next period, as Unix time in milliseconds. */
  readonly end: number;
  /**
   * The total cost of the allowed requests. A reservation counts with the cost that you settle it with, and not at
   * all if you leave it unsettled. A reserved concurrency slot counts with its reserved cost when it is settled or
   * expires, and not at all if you cancel it before.
   */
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
  /** The key's stored anchor, as Unix time in milliseconds, if the report has used it. */
  readonly anchor?: number;
  /**
   * True if you can bill by these numbers, which then never change. That is a minute after the period's end,
   * or up to an hour more if the period does not end on a full hour of UTC. It stays false while a Durable
   * Object that handles the usage is unreachable.
   */
  readonly final: boolean;
  /** Says where usage may be missing because of an outage, or of over a million clients in a day. `final` is then false. The wording can change. */
  readonly incomplete?: string;
  /**
   * Only with `by`: the `start`, `end`, `allowed` and `rejected` of each interval that has begun, in order. An interval
   * without usage has zeros. Usage that arrived after its period was final is shown when it happened, so bill by the
   * total.
   */
  readonly breakdown?: readonly UsageInterval[];
}
