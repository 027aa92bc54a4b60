/** Counts the clients that samples have detected, for the metrics. A counter in memory would reset when the hub hibernates. */
import { RULES_REPORTED_MAX } from "../../../shared/hub/report-budget.ts";
import { REGIONS, type Region } from "../../../shared/places/region.ts";
import type { RetainedAnnouncement } from "../../../shared/protocol/announcements.ts";
import type { Kv } from "../../kv.ts";

const ROW = "found";

/** Returns the counts by rule name. */
export const readSpreadCounts = (kv: Kv): Map<string, number> =>
  (kv.get(ROW) as Map<string, number> | undefined) ?? new Map();

/** Every hub receives the announcement, so the key selects the one that counts it. */
export function countSpreadClient(kv: Kv, region: Region, { key, foundUnder }: RetainedAnnouncement): void {
  if (foundUnder === undefined || REGIONS[Number.parseInt(key.slice(-6), 16) % REGIONS.length] !== region) {
    return;
  }
  const counts = readSpreadCounts(kv);
  if (counts.has(foundUnder) || counts.size < RULES_REPORTED_MAX) {
    kv.put(ROW, counts.set(foundUnder, (counts.get(foundUnder) ?? 0) + 1));
  }
}
