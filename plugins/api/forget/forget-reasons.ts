/** An erasure keeps the site-wide and network bans of a person's IP address. Their reasons may name the person, so it erases those. */
import type { NetworkCommand } from "../../../shared/protocol/network-bans.ts";
import { Unavailable } from "../../../worker/engine/errors.ts";
import { commandNetworks, describeMissed } from "../../../worker/operations/bans/network-commands.ts";
import { listOwnBans } from "../../../worker/operations/bans/site-commands.ts";
import type { Scope } from "../../../worker/operations/call.ts";

/** Throws `Unavailable` if a hub may still have a reason. */
export async function eraseBanReasons(scope: Scope, key: string): Promise<void> {
  const bans = await listOwnBans(scope, key);
  if (bans.length === 0) {
    return;
  }

  // A ban that ends at 0 keeps the current one, also at a hub that does not know `erasesReason`.
  const commands = bans.map(
    (ban): NetworkCommand => ({ ...ban, kind: "ban", until: 0, keepsLonger: true, erasesReason: true }),
  );
  const missed = describeMissed(await commandNetworks(scope, commands));
  if (missed !== undefined) {
    throw new Unavailable(missed);
  }
}
