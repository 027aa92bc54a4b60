/**
 * Hubs keep the timelines of a fixed number of claimed clients, so their memory grows until that number is reached. The
 * soak test fills them first. Otherwise it would mistake that growth for a leak.
 */
import { TIMELINES_MAX } from "../../../plugins/api/logic/timelines.ts";
import type { Pop } from "../../cluster/types.ts";
import { SOAK_LOGIN } from "../plans.ts";

/** More clients than the hubs keep. */
const CLIENTS = TIMELINES_MAX + 64;
const CONCURRENCY = 16;

/** Makes each client reach the threshold at one of the POPs. */
export async function fillHubs(pops: readonly Pop[]): Promise<void> {
  let next = 0;
  const runClients = async (): Promise<void> => {
    while (next < CLIENTS) {
      const client = next;
      next += 1;
      const pop = pops[client % pops.length];
      if (pop !== undefined) {
        await reachThreshold(pop, getClientAddress(client));
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, runClients));
}

async function reachThreshold(pop: Pop, address: string): Promise<void> {
  const { method, path, threshold } = SOAK_LOGIN;
  for (let number = 1; number <= threshold; number += 1) {
    const response = await fetch(`${pop.url}${path}`, { method, headers: { "CF-Connecting-IP": address } });
    await response.arrayBuffer();
  }
}

/** These documentation addresses differ from those of the script and of `withDisconnects`. */
const getClientAddress = (client: number): string => `2001:db8:ffff:${client.toString(16)}::1`;
