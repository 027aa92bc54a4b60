/**
 * Fields that record how a state was reached, but cannot affect what follows. States that differ only in these are
 * explored once. A wrong entry would change the number of orders, so a test compares that number with a search that
 * ignores no field.
 */

import { Pace } from "../../shared/isolate/leases/pace.ts";
import { FallbackShare } from "../../shared/isolate/outages/fallback-share.ts";
import { Account } from "../../shared/owner/account.ts";
import { OwnerLoad } from "../../shared/owner/load.ts";
import { HeldQuota } from "../simulator/checks/held-quota.ts";
import { NoFalseRejections } from "../simulator/checks/no-false-rejections.ts";
import { GrantsWithinLimit } from "../simulator/checks/owners.ts";
import { Progress } from "../simulator/checks/progress.ts";
import { Owner } from "../simulator/owner.ts";

export const IGNORED_FIELDS: ReadonlyMap<unknown, readonly string[]> = new Map<unknown, readonly string[]>([
  // These detect an event that never ends. The search itself detects an order that never ends.
  [Progress, ["#now", "#steps"]],
  // The id of the next call. Any id works that is higher than those in use, which are part of the state.
  [Owner, ["#called"]],
  // An owner is busy from 150 lease requests per second. Four requests cause a few dozen in total.
  [OwnerLoad, ["#second", "#count", "#previousCount"]],
  // The client asks for a lease always or never, and four requests never ask for more than the smallest one.
  [Pace, ["#requests", "#cost", "#fastCost", "#at", "#backoff", "#covered"]],
  // A limit is shared only among eight isolates or more, and no world has that many.
  [FallbackShare, ["#pace", "#blockedPace", "#paceAt", "#sharedPace"]],
  [Account, ["overload"]],
  // A lease excuses a rejection only if its isolate is disconnected, and none ever is.
  [NoFalseRejections, ["#leases", "#isolates"]],
  // Only a command reads this, and no world has commands.
  [HeldQuota, ["#exchanges"]],
  // This is written when lease requests arrive, and read only within that event.
  [GrantsWithinLimit, ["#statedCeilings"]],
]);
