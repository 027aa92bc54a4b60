/** Describes how many clients a different limit would have rejected. Pure. */
import type { DemandSummary } from "../../../shared/protocol/dashboard-stream.ts";
import { estimateOverLimit } from "./estimate.ts";
import { formatCount } from "./format.ts";

/** @param limited the number of clients that are limited now and would also be limited under `limit` */
export function describeWhatIf(demand: DemandSummary, limit: number, limited: number): string {
  const { over, about: estimated, least: lower, most: upper, isAtLeast } = estimateOverLimit(demand, limit);
  const sample = `${formatCount(over)} of the ${formatCount(demand.clients)} clients that were counted exactly wanted more.`;
  const limitedNow = `${formatCount(limited)} ${limited === 1 ? "client is" : "clients are"} limited now. `;
  if (demand.clients === 0)
    return `${limited === 0 ? "" : limitedNow}No client was counted exactly in the last 24 hours.`;
  // Clients that have only just arrived are not in the sample yet.
  if (limited > upper) return `${limitedNow}In the last 24 hours ${sample}`;
  if (over === 0 && limited > 0)
    return `${limitedNow}In the last 24 hours hardly more than ${formatCount(upper)} were: ${sample}`;
  if (over === 0)
    return `Probably nobody would have been denied, and hardly more than ${formatCount(upper)} clients: ${sample}`;
  const countText = `${isAtLeast ? "more than" : "about"} ${formatCount(estimated)}`;
  return `It would have denied ${countText} clients of the last 24 hours, and most likely between ${formatCount(lower)} and ${formatCount(upper)}: ${sample}`;
}
