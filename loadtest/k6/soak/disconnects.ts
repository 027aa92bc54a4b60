/**
 * Clients that disconnect while they wait for an owner. They run next to the script, because k6 cannot cancel a
 * request. Requests that wait behind them must still get a response, and no memory may leak.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { Pop } from "../../cluster/types.ts";
import { SOAK_LOGIN } from "../plans.ts";

const EVERY_MS = 200;
/** Shorter than any round trip to an owner. */
const DISCONNECT_AFTER_MS = 3;

/** Runs such clients until `work` is done. Returns its result, and the number of disconnects. */
export async function withDisconnects<T>(
  pops: readonly Pop[],
  work: () => Promise<T>,
): Promise<{ readonly result: T; readonly disconnected: number }> {
  const done = new AbortController();
  const clients: Promise<boolean>[] = [];
  const startClients = async (): Promise<void> => {
    while (!done.signal.aborted) {
      const pop = pops[clients.length % pops.length];
      if (pop !== undefined) {
        clients.push(disconnectWhileWaiting(pop, getClientAddress(clients.length)));
      }
      await pause(EVERY_MS, undefined, { signal: done.signal }).catch(() => undefined);
    }
  };
  const starting = startClients();
  try {
    const result = await work();
    done.abort();
    await starting;
    return { result, disconnected: (await Promise.all(clients)).filter(Boolean).length };
  } finally {
    done.abort();
  }
}

/**
 * Uses the local allowance, sends one more request, and disconnects. Returns false if the response came first or a
 * request failed.
 */
async function disconnectWhileWaiting(pop: Pop, address: string): Promise<boolean> {
  const send = async (signal?: AbortSignal): Promise<void> => {
    const { method, path } = SOAK_LOGIN;
    const headers = { "CF-Connecting-IP": address };
    const response = await fetch(`${pop.url}${path}`, { method, headers, ...(signal && { signal }) });
    await response.arrayBuffer();
  };
  try {
    for (let number = 1; number < SOAK_LOGIN.threshold; number += 1) {
      await send();
    }
    await send(AbortSignal.timeout(DISCONNECT_AFTER_MS));
    return false;
  } catch (error) {
    // The script itself reports an unresponsive cluster.
    return error instanceof Error && error.name === "TimeoutError";
  }
}

/** The script does not use these documentation addresses. */
const getClientAddress = (client: number): string =>
  `2001:db8:${(client >>> 16).toString(16)}:${(client & 0xffff).toString(16)}::1`;
