/**
 * Owners revoke leases through the hubs. An isolate that cannot reach its hub therefore gives up its leases. Otherwise
 * owners would count them as spent, and reject clients that still have quota.
 */
import { REVOKE_TIMEOUT } from "../../protocol/messages.ts";
import { after, type EpochMs, earlier } from "../../time.ts";
import type { Client } from "../clients/client.ts";
import type { ClientStore } from "../clients/clients.ts";

/** Called when a disconnected isolate tries to connect. A revocation that takes longer than this would be too late. */
export function expectHubFrame(clients: ClientStore, now: EpochMs): void {
  clients.hubOutageAt = earlier(clients.hubOutageAt, after(now, REVOKE_TIMEOUT));
}

/** Called when that attempt has failed. Returns the clients that have to return a lease. */
export function applyHubFailure(clients: ClientStore, now: EpochMs): readonly Client[] {
  clients.hubOutageAt = now;
  const holders = [...clients.records()].filter(
    ({ lease, sender }) => (lease.getLeased(now) > 0 || sender.call?.request.refill) && !lease.isHot(now),
  );
  for (const { lease } of holders) {
    lease.scheduleReturn(now);
  }
  return holders;
}
