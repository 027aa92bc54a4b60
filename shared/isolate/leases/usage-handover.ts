import type { LeaseRequest } from "../../protocol/messages.ts";

/**
 * Lets a client's owner record a grant as usage, in the row that it writes anyway. The usage plug-in implements this.
 */
export interface UsageHandover {
  /** The client's key in usage records. */
  readonly usageKey: string;
  /** Returns the fields to add to a new lease request. */
  getFields(seq: number, isOnce: boolean): Pick<LeaseRequest, "usageId" | "usageKey" | "usageSpent">;
  /** Called when a grant is accepted, with the cost that the owner has recorded. */
  onGrant(seq: number, recorded: number): void;
  /** Called for an allowed request. Returns true if the owner has recorded its cost. */
  take(cost: number): boolean;
}
