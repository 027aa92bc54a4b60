/** Helpers that send client requests to a cluster, and wait for their effects. */
import type { Cluster } from "../../loadtest/cluster/cluster.ts";
import type { CommandResult } from "../../shared/protocol/commands.ts";

export interface ClientResponse {
  readonly status: number;
  readonly decision: string;
  readonly headers: Headers;
}

let addresses = 0;
/** Returns an IP address that no other test of this process has used. */
export const newAddress = (): string => {
  addresses += 1;
  return `10.${(addresses >> 16) & 255}.${(addresses >> 8) & 255}.${addresses & 255}`;
};

/** Sends one request to a POP. */
export async function send(
  cluster: Cluster,
  pop: string,
  path: string,
  ip: string,
  init: RequestInit = {},
): Promise<ClientResponse> {
  const url = cluster.pops.find((known) => known.name === pop)?.url;
  if (url === undefined) {
    throw new Error(`no POP ${pop}`);
  }
  const response = await fetch(`${url}${path}`, {
    ...init,
    headers: { "CF-Connecting-IP": ip, ...init.headers },
  });
  await response.arrayBuffer();
  const decision = /decision=(\w+)/.exec(response.headers.get("x-onecount") ?? "")?.[1] ?? "none";
  return { status: response.status, decision, headers: response.headers };
}

/** Returns the owner's state for a client, or `undefined` if it has none. */
export async function getOwnerState(cluster: Cluster, ip: string): Promise<CommandResult | undefined> {
  return (await cluster.state()).owners.find((owner) => owner.key === `ip=${ip}`);
}

/**
 * Polls until `check` returns a value other than `undefined` or `false`. After `seconds`, it throws an error that
 * includes `what`.
 */
export async function until<T>(
  what: string,
  check: () => Promise<T | undefined | false>,
  seconds = 30,
): Promise<T> {
  const startedAt = Date.now();
  // The interval grows, because each poll of a cluster is work for all of its POPs.
  for (let pauseMs = 10; ; pauseMs = Math.min(250, 1.5 * pauseMs)) {
    const found = await check();
    if (found !== undefined && found !== false) {
      return found;
    }
    const waitedMs = Date.now() - startedAt;
    if (waitedMs > 1_000 * seconds) {
      throw new Error(`waited ${seconds} s for ${what}`);
    }
    await new Promise((resolve) => setTimeout(resolve, Math.max(pauseMs, Math.min(1_000, waitedMs / 5))));
  }
}
