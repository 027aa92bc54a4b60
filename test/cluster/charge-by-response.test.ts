/** Charges and concurrency slots that depend on real responses and connections. test/virtual has the parallel cases. */
import { expect, it } from "vitest";
import { getOwnerState, newAddress, send, until } from "./client.ts";
import { sharedCluster } from "./clusters.ts";

const cluster = await sharedCluster();

it.each([
  ["/login?status=401", 1],
  ["/chat?x-tokens=700", 700],
  ["/stream?ms=1&tokens=700", 700],
])("the response to %s is charged %i", async (path, cost) => {
  const ip = newAddress();
  await send(cluster, "LHR", path, ip);
  await until("the charge", async () => (await getOwnerState(cluster, ip))?.count === cost);
});

it("a disconnect frees a concurrency slot before the response ends", async () => {
  const ip = newAddress();
  const disconnect = new AbortController();
  const init = { headers: { "CF-Connecting-IP": ip }, signal: disconnect.signal };
  const responses = await Promise.all(
    cluster.pops.slice(0, 3).map(({ url }) => fetch(`${url}/export?ms=15000`, init)),
  );
  expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
  disconnect.abort();
  expect((await send(cluster, "CDG", "/export?ms=1", ip)).status).toBe(200);
});
