/** A manual ban in the real runtime, which decodes headers as UTF-8. test/virtual has the other cases. */
import { expect, it } from "vitest";
import { callApi } from "./api-client.ts";
import { newAddress, send, until } from "./client.ts";
import { POPS, sharedCluster } from "./clusters.ts";

const cluster = await sharedCluster();

it("a bare API key with special characters is banned and unblocked at every POP", async () => {
  const client = { rule: "header", key: "a&b%c\tü" };
  const headers = { "x-api-key": Buffer.from(client.key).toString("latin1") };
  const getStatus = async (pop: string) =>
    (await send(cluster, pop, "/header", newAddress(), { headers })).status;
  await callApi(cluster, "POST", "/v1/block", { ...client, seconds: 600 });
  for (const pop of POPS) {
    expect(await getStatus(pop)).toBe(429);
  }
  await callApi(cluster, "POST", "/v1/unblock", client);
  for (const pop of POPS) {
    await until(`the release at ${pop}`, async () => (await getStatus(pop)) === 200);
  }
});
