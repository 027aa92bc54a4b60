/** The state of a request under one of its rules: the client, the cost, and the progress of the decision. */
import type { ClientCalendar, RuleWindow } from "../calendar.ts";
import type { RequestLimit } from "../protocol/limit.ts";
import type { EpochMs } from "../time.ts";
import type { Client } from "./clients/client.ts";
import type { LocalLimits } from "./clients/local-limits.ts";
import type { DecisionSource } from "./decision-source.ts";
import type { LocalVerdict } from "./leases/lease-state.ts";
import type { Reservation } from "./leases/reservation.ts";
import type { FailureCause } from "./outages/outage.ts";
import type { Quota } from "./quota.ts";
import type { Waiter } from "./waiting/waiter-queue.ts";

export interface RulePart {
  /** The index of the rule. */
  readonly index: number;
  /** The limit that the request specifies. */
  requestLimit: RequestLimit;
  /** The rule's calendar with the request's anchor, if the request has one. */
  anchored: ClientCalendar | undefined;
  /** See `KeyAndCost.isAttempt`. */
  isAttempt: boolean;
  /** The local limits for the rule, its temporary change, and the request's limit. */
  limits: LocalLimits;
  /**
   * The client's slot in the table, or −1 if all entries of its set are pinned. `hi` and `lo` are the
   * client's tag.
   */
  slot: number;
  hi: number;
  lo: number;
  cost: number;
  /** Set if the request reserves the default hold. `cost` then follows the client's quota until the part is settled. */
  holdMax: number | undefined;
  /** The client's record, if it has one. */
  client: Client | undefined;
  /** For a client without a record: the cost allowed here in the last window. */
  used: number;
  verdict: LocalVerdict | "settled";
  /** The result for this rule, if it was settled while the request waited. */
  settled: SettledPart | undefined;
  /** Set if the owner was asked while the request waited for an earlier rule (`early-requests.ts`). */
  early: OwnerWait | undefined;
  /** Set if the owner was asked while the request waited for the hub. */
  isAskedBeforeHub?: true;
}

/** A part's place in the queue for its owner. */
export interface OwnerWait {
  readonly client: Client;
  readonly waiter: Waiter;
  /** The newest change of the rule when the request started to wait. */
  readonly changeId: number | undefined;
}

export interface SettledPart {
  readonly how: DecisionSource;
  /** The record that holds the request's reservation. */
  readonly client?: Client;
  readonly reservation?: Reservation;
  /** The time from which the request counts, if that is not the time of its decision. */
  readonly chargedAt?: EpochMs | undefined;
  /** True if a rule that does not reject requests would have rejected this one. */
  readonly isDenied?: true;
  readonly cause?: FailureCause;
  /** See `Decision.deferredPart`. */
  readonly isDeferred?: true;
  /** True if the request is rejected as unavailable, whatever the rule's `on_failure` is. */
  readonly failsClosed?: true;
  /**
   * Set if the request holds a queue slot, which the owner charges. The value is the quota that the owner
   * reported.
   */
  readonly slotQuota?: Quota;
}

export const createPart = (limits: LocalLimits, index: number): RulePart => ({
  index,
  requestLimit: "rule",
  limits,
  slot: -1,
  hi: 0,
  lo: 0,
  cost: 0,
  holdMax: undefined,
  client: undefined,
  used: 0,
  anchored: undefined,
  isAttempt: false,
  verdict: "needs-owner",
  settled: undefined,
  early: undefined,
});

/** Returns true if the part's rule rejects the request, or would do so if it were enforced. */
export const isDenied = ({ verdict, settled }: RulePart): boolean =>
  verdict === "denied" || settled?.isDenied === true;

/**
 * Ranks parts to choose the one that a decision reports. A part that would have rejected the request ranks
 * highest, then a degraded one, then one that the owner decided.
 */
export function getPartPriority(part: RulePart): number {
  if (isDenied(part)) {
    return 3;
  }
  if (part.settled?.how === "degraded") {
    return 2;
  }
  return part.settled?.how === "owner" ? 1 : 0;
}

/** Returns the client's window: that of its record, which follows the owner, or else that of the request. */
export const getClientWindow = ({ limits, client }: RulePart): RuleWindow => ({
  window: limits.rule.window,
  windows: limits.rule.windows,
  calendar: client?.lease.blocks.calendar ?? limits.anchored ?? limits.rule.calendar,
});

/** True if the Worker's code gave the client a limit of 0, and no manual override is known. */
export const isRefused = ({ requestLimit, client }: RulePart, now: EpochMs): boolean =>
  requestLimit === 0 &&
  client?.lease.blocks.getOverride(now) === undefined &&
  !client?.lease.blocks.getTopUp(now);
