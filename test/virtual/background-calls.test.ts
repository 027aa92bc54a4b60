/** Background work for many clients must leave a request's handler its calls. */
import { expect, it } from "vitest";
import { SECOND } from "./support/deployment.ts";
import { countLeased, deployRule, getEngine, getStatuses } from "./support/single-rule.ts";

const LIMIT = 60;

/** A tenth of the real numbers, for a tenth of the clients. */
const constants = { BACKGROUND_CALLS_MAX: 50, RECORDS_PER_REQUEST: 40 };
const CALLS_MAX = 100;
const IPS = Array.from({ length: 120 }, (_, index) => `192.0.2.${index}`);

async function leaseToAll() {
  const { site, isolate } = await deployRule({ limit: LIMIT, window: "2m" }, { constants });
  site.network.callsPerInvocation = CALLS_MAX;
  for (const ip of IPS) await getStatuses(isolate, 4, { ip });
  await site.advance(SECOND);
  const engine = await getEngine(isolate);
  expect(countLeased(engine, site.now)).toBeGreaterThanOrEqual(IPS.length);
  /** Each client asks another isolate for the rest of its quota. */
  async function countRejected(): Promise<number> {
    const { limiter } = site.startIsolate("CDG");
    const results = await Promise.all(IPS.map((ip) => limiter.limit("api", ip, { cost: LIMIT - 4 })));
    return results.filter(({ success }) => !success).length;
  }
  return { site, isolate, countRejected };
}

it("several requests return the leases of an isolate that has become idle", async () => {
  const { isolate, countRejected } = await leaseToAll();
  await isolate.drain();
  expect(isolate.cancelledInvocations).toBe(0);
  expect(await countRejected()).toBe(0);
});

it("a busy isolate's next requests return revoked leases", async () => {
  const { site, isolate, countRejected } = await leaseToAll();
  const rejected = countRejected();
  for (let sent = 0; sent < 60; sent += 1)
    await Promise.all([isolate.fetch("/", { ip: `198.51.100.${sent}` }), site.advance(10)]);
  expect(await rejected).toBe(0);
});

it("without another request, the connected one still returns all revoked leases", async () => {
  const { site, countRejected } = await leaseToAll();
  site.network.callsPerInvocation = 10 * CALLS_MAX;
  expect(await countRejected()).toBe(0);
});
