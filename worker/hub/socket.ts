/** Connections to hubs. */

import type { Env } from "../../coordinator/env.ts";
import { within } from "../../coordinator/timer.ts";
import { WATCH_CONNECT_MAX } from "../../shared/hub/watching.ts";
import type { Region } from "../../shared/places/region.ts";
import { countCall } from "../owners/call-budget.ts";
import type { Background } from "../owners/courier.ts";

/** Opens a connection, which the caller has to accept. Returns `undefined` if that fails or takes too long. Never rejects. */
export async function hubSocket(
  { REGION_HUB }: Pick<Env, "REGION_HUB">,
  region: Region,
  path: string,
  background: Background,
): Promise<WebSocket | undefined> {
  try {
    const hub = REGION_HUB.getByName(region, { locationHint: region });
    const upgrade = countCall(background, () =>
      hub.fetch(`https://hub${path}`, { headers: { Upgrade: "websocket" } }),
    );
    const response = await within(upgrade, WATCH_CONNECT_MAX);
    if (response === undefined) upgrade.then(drop, () => undefined);
    return response?.webSocket ?? undefined;
  } catch {
    return undefined;
  }
}

/** Closes a connection that came too late, or the hub would go on sending. */
function drop({ webSocket }: Response): void {
  webSocket?.accept();
  webSocket?.close(1000, "too late");
}
