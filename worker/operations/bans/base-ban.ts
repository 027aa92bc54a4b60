/** Finds out whether a ban under a rule applies to a call that uses another window or another key. */

import { epochMs } from "../../../shared/time.ts";
import { Unavailable } from "../../engine/errors.ts";
import { READ_STATE } from "../../engine/owners/command.ts";
import { type Call, resolveCall, type Scope, sendToOwner } from "../call.ts";
import { followRequest } from "../commands/earlier-entries.ts";
import { loadUngroupedEntry } from "../keys/ungrouped-keys.ts";

/**
 * Asks the owner only about a client that the hub lists as having a ban or an override.
 * @param isExact true to ask also while the hub's list has not arrived yet
 */
export async function isBanned(scope: Scope, call: Call, isExact: boolean): Promise<boolean> {
  const request = resolveCall(scope, call).with({ limit: "unknown" });
  if (request.checkAccessLists() !== undefined) {
    return false;
  }
  // Only a site-wide ban applies under a rule that is not enforced.
  if (!request.handle.isEnforced) {
    return (await request.findNetworkBans(scope.background)).length > 0;
  }
  await loadUngroupedEntry(scope, request, isExact);
  if ((await request.findNetworkBans(scope.background)).length > 0) {
    return true;
  }
  await followRequest(request, scope.background);
  const known = request.readBan(epochMs(Date.now()));
  if (known === "banned") {
    return true;
  }
  if (known === "none" || (known === "unknown" && !isExact)) {
    return false;
  }
  try {
    return Boolean((await sendToOwner(scope, request, READ_STATE)).bannedUntil);
  } catch (error) {
    if (error instanceof Unavailable) {
      return false;
    }
    throw error;
  }
}
