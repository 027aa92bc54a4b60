/** The protocol from end to end, at four POPs in workerd. Each step waits for the state that the next one needs. */
import { expect, it } from "vitest";
import { getOwnerState, newAddress, send, until } from "./client.ts";
import { ownCluster, POPS } from "./clusters.ts";

const cluster = await ownCluster({
  // The long deadline keeps a slow machine from looking like an outage.
  rules: { site: { match: { path: "/**" }, limit: 12, threshold: 4, window: "30d", deadline: "10s" } },
  pops: POPS,
  distance: 0.1,
});
const ip = newAddress();

/** Sends one request to each POP in turn. Returns each status, and where the request was decided. */
async function sendTo(...pops: readonly string[]): Promise<string[]> {
  const results: string[] = [];
  for (const pop of pops) {
    const { status, decision } = await send(cluster, pop, "/", ip);
    results.push(`${status} ${decision}`);
  }
  return results;
}

it("POPs count a client locally until one claims it, and then forward its requests to the owner", async () => {
  expect(await sendTo("LHR", "LHR", "LHR", "CDG", "CDG")).toEqual(Array(5).fill("200 credit"));
  expect(await getOwnerState(cluster, ip)).toBeUndefined();

  // This request reaches the threshold. The grace covers it while London calls the owner.
  expect(await sendTo("LHR")).toEqual(["200 credit"]);
  await until("all POPs to receive the claim", async () =>
    (await cluster.state()).pops.every(({ keys }) => keys.some(({ claimed }) => claimed)),
  );
  await until("CDG to report its two requests", async () => (await getOwnerState(cluster, ip))?.count === 6);

  const others = POPS.filter((pop) => pop !== "LHR");
  expect(await sendTo(...others, ...others)).toEqual(Array(6).fill("200 owner"));
  // A POP rejects the client from memory if the owner's announcement has arrived, and otherwise asks the owner.
  expect(await sendTo(...POPS)).toEqual(Array(4).fill(expect.stringMatching(/^429 /)));
  expect(await getOwnerState(cluster, ip)).toMatchObject({ count: 12, claimedBy: "LHR" });
});

it("samples claim a client that sends one request to each POP", async () => {
  // Under so small a limit, every locally allowed request is sampled.
  const thin = newAddress();
  await Promise.all(POPS.map((pop) => send(cluster, pop, "/", thin)));
  await until(
    "all POPs to report their request",
    async () => (await getOwnerState(cluster, thin))?.count === 4,
  );
  expect(await send(cluster, "CDG", "/", thin)).toMatchObject({ status: 200, decision: "owner" });
});

it("an outage gives a client that has used its limit no new quota", async () => {
  const spent = newAddress();
  for (let sent = 0; sent < 11; sent += 1) {
    await send(cluster, "LHR", "/", spent);
  }
  await until("CDG to receive the claim", async () =>
    (await cluster.state()).pops.every(({ keys }) =>
      keys.some(({ key, claimed }) => claimed && key === `ip=${spent}`),
    ),
  );
  expect(await send(cluster, "CDG", "/", spent)).toMatchObject({ status: 200, decision: "owner" });
  await cluster.fault({ next: "overloaded", link: ["CDG", "owner"] });
  expect(await send(cluster, "CDG", "/", spent)).toMatchObject({ status: 429, decision: "degraded" });
});
