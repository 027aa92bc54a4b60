/** What an auditor replies about the accuracy of its rule. */

/**
 * The accuracy of one rule, measured on the 1 % of its keys that are also counted exactly. Only complete
 * windows are included.
 */
export interface AccuracyStats {
  /** The rule's name. */
  readonly rule: string;
  /** The total allowed cost. */
  readonly admitted: number;
  /** Allowed cost that an exact count of the same requests would have rejected. */
  readonly over: number;
  /** Rejected cost that the exact count would have allowed. */
  readonly under: number;
  /** The largest overshoot of one key in one window, and the documented maximum overshoot for that window. */
  readonly worst: number;
  readonly bound: number;
  /** Omitted for token buckets, where no single number determines which clients a limit rejects. */
  readonly demand?: DemandSummary;
}

/** The demand of clients within the last day. */
export interface DemandSummary {
  /** The fraction of all clients that was audited. */
  readonly share: number;
  /** The number of audited clients. */
  readonly clients: number;
  /** Each client's peak demand in one window, largest first. The smallest may be missing. */
  readonly peaks: readonly number[];
}
