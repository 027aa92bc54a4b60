/** Describes how many clients a different limit would have rejected. Pure. */
import type { DemandSummary } from "../../../accuracy/logic/messages.ts";
import { formatCount, pluralize } from "../format.ts";
import { estimateOverLimit } from "./estimate.ts";

/** @param limited the number of clients that are limited now and would also be limited under `limit` */
export function describeWhatIf(demand: DemandSummary, limit: number, limited: number): string {
  const { over, about: estimated, least: lower, most: upper, isAtLeast } = estimateOverLimit(demand, limit);
  const basis = `${formatCount(over)} of ${pluralize(demand.clients, "audited client")} exceeded this limit in the last 24 hours.`;
  const limitedNow =
    limited === 0 ? "" : `${pluralize(limited, "client")} ${limited === 1 ? "is" : "are"} limited now. `;
  if (demand.clients === 0) {
    return `${limitedNow}No clients were audited in the last 24 hours.`;
  }
  // Clients that have only just arrived are not audited yet.
  if (limited > upper) {
    return `${limitedNow}${basis}`;
  }
  if (over === 0 && limited > 0) {
    return `${limitedNow}Probably at most ${pluralize(upper, "client")} would have been rejected. ${basis}`;
  }
  if (over === 0) {
    return `Probably no clients would have been rejected, and at most ${formatCount(upper)}. ${basis}`;
  }
  const countText = `${isAtLeast ? "More than" : "About"} ${pluralize(estimated, "client")}`;
  return `${countText} would have been rejected, most likely between ${formatCount(lower)} and ${formatCount(upper)}. ${basis}`;
}
