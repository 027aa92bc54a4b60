/** The launcher's calls to the cluster's control API. */
import { ClusterError } from "./error.ts";
import type { Pop } from "./types.ts";

/** How long the launcher waits for the POPs' hub connections. After that, the cluster counts as ready anyway. */
const CONNECT_TIMEOUT_MS = 3_000;
const CONNECT_POLL_MS = 20;

/** Connects each POP to its hub, as if it had already served traffic. */
export async function connectToHubs(url: string, pops: readonly Pop[]): Promise<void> {
  const giveUpAt = Date.now() + CONNECT_TIMEOUT_MS;
  while ((await sendHeartbeat(url)).length < pops.length && Date.now() < giveUpAt) {
    await new Promise((resolve) => setTimeout(resolve, CONNECT_POLL_MS));
  }
}

/** Sends every POP a request that no rule matches. Resolves to the POPs that are connected to their hub. */
export async function sendHeartbeat(url: string): Promise<readonly string[]> {
  const { watching } = (await call(`${url}/api/heartbeat`, {})) as { watching: readonly string[] };
  return watching;
}

/** Sends a GET request, or posts `body` as JSON. Rejects with `ClusterError` if the status is not 2xx. */
export async function call(url: string, body?: object): Promise<unknown> {
  const response = await fetch(url, body === undefined ? {} : { method: "POST", body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) {
    throw new ClusterError(`${url} responded with ${response.status}: ${text}`);
  }
  return JSON.parse(text);
}
