/** Estimates a key's quota from this isolate's own state. */
import type { ClientCalendar } from "../../shared/calendar.ts";
import type { LocalLimits } from "../../shared/isolate/clients/local-limits.ts";
import type { Quota } from "../../shared/isolate/decision.ts";
import { createPart } from "../../shared/isolate/part.ts";
import { estimateQuota } from "../../shared/isolate/quota-estimate.ts";
import type { KeyHasher, KeyMessage } from "../../shared/keys/key.ts";
import type { RequestLimit } from "../../shared/protocol/limit.ts";
import { epochMs } from "../../shared/time.ts";
import type { Limiter } from "./limiter.ts";

/**
 * Returns a key's quota as far as this isolate knows it. A decision omits such a quota if the rule is in
 * shadow mode, or if it has a long window and the owner has not replied yet.
 * @param limit `undefined` selects the plan under which this isolate began to count the key
 */
export function estimateLocalQuota(
  { clients }: Limiter,
  index: number,
  key: KeyMessage,
  limit: RequestLimit | undefined,
  calendar: ClientCalendar | undefined,
): Quota {
  const now = epochMs(Date.now());
  const hasher = clients.hashers[index] as KeyHasher;
  hasher.tag(key);
  const { hi, lo } = hasher;
  const slot = clients.table.lookup(hi, lo);
  const client = slot < 0 ? undefined : clients.getRecordAt(slot);
  const used = slot < 0 || client !== undefined ? 0 : clients.table.used(slot, now);

  const planIndex = limit === undefined && slot >= 0 ? clients.table.getRuleIndex(slot) : index;
  const limits = (clients.localLimits[planIndex] as LocalLimits).forRequest(
    limit ?? "rule",
    undefined,
    now,
    calendar,
  );
  return estimateQuota({ ...createPart(limits, planIndex), slot, hi, lo, client, used }, clients.table, now);
}
