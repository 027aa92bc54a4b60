/** A hub's list of the windows that calls have specified, such as `auth.10s`. Every hub has all names. */
import { getHub } from "../../platform/hub.ts";
import { withTimeout } from "../../platform/timer.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { COMMAND_TIMEOUT } from "../../shared/protocol/commands.ts";
import type { HubHost } from "../plugin.ts";

const ROW = "windows";

/** The newest names that are kept. They fit into one row. */
const NAMES_MAX = 4_096;

export const readWindowNames = ({ ctx }: HubHost): readonly string[] => ctx.storage.kv.get(ROW) ?? [];

/** Stores a name in all hubs. Throws if one of them misses it, so that the isolate tries again. */
export async function storeWindowName(host: HubHost, name: string, isForwarded: boolean): Promise<void> {
  const { ctx, env, region } = host;
  if (readWindowNames(host).includes(name)) {
    return;
  }

  // This hub stores the name last. If another hub misses it, the next call is then forwarded again.
  const others = REGIONS.filter((other) => !isForwarded && other !== region);
  const calls = others.map(async (other) => getHub(env, other).addWindow(name, true));
  if (!(await withTimeout(Promise.all(calls), COMMAND_TIMEOUT))) {
    throw new Error("a hub did not reply in time");
  }
  ctx.storage.kv.put(ROW, [...new Set([...readWindowNames(host), name])].slice(-NAMES_MAX));
}
