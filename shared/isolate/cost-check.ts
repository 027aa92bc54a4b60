/** Checks whether the isolate can allow or reject a cost under one rule by itself, or has to ask the client's owner. */
import { getMaxLimit } from "../rules/bounds/capacity.ts";
import { LIMIT_MAX } from "../rules/parsing/rule-schema.ts";
import type { EpochMs } from "../time.ts";
import type { ListedClients } from "./bans/listed-clients.ts";
import type { Client } from "./clients/client.ts";
import type { ClientTable } from "./clients/client-table.ts";
import type { LocalLimits } from "./clients/local-limits.ts";
import type { LocalVerdict } from "./leases/lease-state.ts";
import type { RulePart } from "./part.ts";
import { WAITERS_MAX } from "./waiting/waiter-queue.ts";

/** The part of the `ClientStore` that the check reads. */
interface CheckedStore {
  readonly table: ClientTable;
  readonly listed: ListedClients;
  isAllowanceSuspended(slot: number, now: EpochMs): boolean;
}

/**
 * Returns true if another request would wait in vain. That is the case if the limit was just exhausted, and
 * the waiting requests could already use up the whole limit or have filled the queue. Without this check, a
 * flood from a client over its limit would be decided by `on_failure`, as if the owner were unreachable.
 */
function isQueueSaturated({ sender, lease: { blocks } }: Client, now: EpochMs): boolean {
  // A token bucket refills while the requests wait, so it can allow more of them than its capacity.
  const { limit, capacity } = blocks.getLimit(now);
  // A new fixed window lets the whole queue fill. Only the owner knows when that window ends, and an exact rule
  // promises the right retry time.
  const isNewWindow =
    blocks.limits.mustAskOwner && blocks.limits.algorithm.hasFixedWindows && !blocks.isExhausted(now);
  const max = isNewWindow ? WAITERS_MAX : Math.min(Math.max(1, limit, capacity), WAITERS_MAX);
  return sender.waiting >= max && blocks.wasJustExhausted(now);
}

/** True if the client's owner may know a higher limit than this isolate does. */
const mayOwnerKnowMore = ({ listed, table }: CheckedStore, limits: LocalLimits, slot: number): boolean =>
  limits.mayBeHigher || listed.isIncomplete || listed.hasAt(table, slot);

export function checkCost(
  clients: CheckedStore,
  { limits, slot, cost, client, used }: RulePart,
  now: EpochMs,
): LocalVerdict {
  const floor = clients.table.floor(slot, now);
  const { rule } = limits;
  // Such a cost has been capped, or its size is unknown. It must not be counted, even without a limit.
  if (cost > LIMIT_MAX) {
    return "denied";
  }

  if (client !== undefined) {
    const { lease } = client;
    // Only the owner knows whether the client has a higher limit by now. No limit can cover a cost that is
    // not countable.
    const mayBeHigher =
      mayOwnerKnowMore(clients, limits, slot) ||
      lease.blocks.allowanceSuspendedUntil > now ||
      (limits.confirmsTooLarge && !lease.blocks.isFresh(now));
    const mayFit = cost <= limits.capacity || (mayBeHigher && cost <= getMaxLimit(rule, rule.window));
    const verdict = mayFit ? lease.check(cost, floor, now) : "denied";
    return verdict === "needs-owner" && isQueueSaturated(client, now) ? "denied" : verdict;
  }

  if (cost > limits.capacity) {
    const mayBeHigher = mayOwnerKnowMore(clients, limits, slot) || limits.confirmsTooLarge;
    return mayBeHigher && cost <= getMaxLimit(rule, rule.window) ? "needs-owner" : "denied";
  }

  const fitsAllowance = used + cost + floor <= limits.localAllowance;
  return fitsAllowance && !clients.isAllowanceSuspended(slot, now) ? "fits" : "needs-owner";
}
