/** Background work for many clients must leave a request's handler its calls. */
import { describe, expect, it } from "vitest";
import { isFull } from "../../length.ts";
import type { Isolate, Scope } from "../support/deployment.ts";
import { callApi, countLeased, deployRule, getEngine } from "../support/single-rule.ts";

const LIMIT = 1_000;
const REQUESTS = 8;

/** A tenth of the real numbers, for a tenth of the clients. */
const constants = { BACKGROUND_CALLS_MAX: 50 };
const CALLS_MAX = 100;
const IPS = Array.from({ length: 120 }, (_, index) => `192.0.2.${index}`);

function worker({ createLimiter, load, rules, env }: Scope) {
  const limiter = createLimiter({ rules, plugins: [load("api").api] });
  const { connectLimiter, serveLimiter } = load("service");
  const LIMITER = new (serveLimiter(limiter))({ waitUntil() {} } as never, env as never);
  const { fetch } = limiter.protect(() => new Response(null));
  return { limiter, fetch, remote: connectLimiter({ env: { LIMITER } }) };
}

type Call = (isolate: Isolate<ReturnType<typeof worker>>, ip: string) => Promise<unknown>;

const fetchWith =
  (ctx?: object): Call =>
  (isolate, ip) =>
    isolate.run(({ fetch }) => fetch(isolate.createRequest("/", { ip }) as never, isolate.env, ctx as never));

const CALLS = {
  "a middleware": (isolate, ip) => isolate.fetch("/", { ip }),
  "a middleware without an execution context": fetchWith(),
  "a middleware in a Durable Object": fetchWith({ storage: {}, waitUntil() {} }),
  "a call with a request": (isolate, ip) => isolate.limiter.limit("api", isolate.createRequest("/", { ip })),
  "a call without a request": (isolate, ip) => isolate.limiter.limit("api", ip),
  "a WebSocket message": (isolate, ip) => isolate.limiter.limit("api", ip, { connection: {} }),
  connectLimiter: (isolate, ip) => isolate.run(({ remote }) => remote.limit("api", ip)),
  "the service binding": (isolate, key) => isolate.service.limit({ rule: "api", key }),
  "the HTTP API": (isolate, key) => callApi(isolate, "limit", { rule: "api", key }),
} satisfies Record<string, Call>;

async function start() {
  const { site, isolate } = await deployRule(
    { limit: LIMIT, window: "2m", threshold: 4 },
    { constants, worker },
  );
  site.network.callsPerInvocation = CALLS_MAX;
  async function sendAll(call: Call, ips = IPS, gapMs = 4): Promise<void> {
    const results: Promise<unknown>[] = [];
    for (let round = 0; round < REQUESTS; round += 1) {
      for (const ip of ips) {
        results.push(call(isolate, ip));
        await site.advance(gapMs);
      }
    }
    await Promise.all(results);
  }
  async function leaseToAll(call: Call): Promise<void> {
    await sendAll(call);
    const records = [...(await getEngine(isolate)).clients.records()];
    expect(records.filter(({ lease }) => lease.getLeased(site.now as never)).length).toBe(IPS.length);
  }
  /** Each client asks another isolate for the rest of its quota. */
  async function countRejected(): Promise<number> {
    const { limiter } = site.startIsolate("CDG");
    const results = await Promise.all(IPS.map((ip) => limiter.limit("api", ip, { cost: LIMIT - REQUESTS })));
    return results.filter(({ success }) => !success).length;
  }
  async function expectAllReturned(): Promise<void> {
    await isolate.drain();
    expect(site.takeErrors().length).toBe(0);
    expect(isolate.cancelledInvocations).toBe(0);
    expect(await countRejected()).toBe(0);
  }
  return { site, isolate, sendAll, leaseToAll, countRejected, expectAllReturned };
}

describe.each(Object.entries(CALLS))("with %s, several requests return", (_, call) => {
  it("the leases of an isolate that has become idle", async () => {
    const { leaseToAll, expectAllReturned } = await start();
    await leaseToAll(call);
    await expectAllReturned();
  });

  it.runIf(isFull || call === CALLS["a middleware"])("leases that are revoked all at once", async () => {
    const { leaseToAll, countRejected } = await start();
    await leaseToAll(call);
    expect(await countRejected()).toBe(0);
  });
});

it("calls without a request return their leases within two seconds", async () => {
  const { isolate, leaseToAll } = await start();
  await leaseToAll(CALLS["a call without a request"]);
  expect(await isolate.drain()).toBeLessThanOrEqual(2_000);
});

it("calls without a request do not leave all their leases to an unrelated HTTP request", async () => {
  const { isolate, leaseToAll, expectAllReturned } = await start();
  await isolate.fetch();
  await leaseToAll(CALLS["a call without a request"]);
  await expectAllReturned();
});

it("several requests send the claims that an isolate has postponed during a burst", async () => {
  const { site, isolate, sendAll } = await start();
  const ips = Array.from({ length: 500 }, (_, index) => `10.0.${index >> 8}.${index & 255}`);
  await sendAll(CALLS["a call with a request"], ips, 0.4);
  await isolate.drain();
  expect(site.takeErrors().length).toBe(0);
});

it("a request counts once, however many limiters it calls", async () => {
  const { site, isolate, sendAll } = await start();
  const callAll: Call = (_, ip) => {
    const request = isolate.createRequest("/", { ip });
    return isolate.run(({ limiter }) =>
      Promise.all((["30s", "1m", "2m"] as const).map((window) => limiter.limit("api", request, { window }))),
    );
  };
  await sendAll(callAll, IPS.slice(0, 38));
  await isolate.drain();
  expect(site.takeErrors().length).toBe(0);
});

it("one request does not retry for all clients while their owners are unreachable", async () => {
  const { site, isolate, sendAll } = await start();
  site.network.fail({ to: "owner" });
  await sendAll(CALLS["a call with a request"]);
  await isolate.drain();
  expect(site.takeErrors().length).toBe(0);
});

it.runIf(isFull).each(["a middleware", "a call without a request"] as const)(
  "with %s, steady traffic keeps its leases",
  async (name) => {
    const { site, sendAll } = await start();
    for (let count = 0; count < 9; count += 1) {
      await sendAll(CALLS[name]);
    }
    expect(site.network.calls({ from: "isolate", to: "owner" }).length).toBeLessThan(10 * IPS.length);
  },
);

it("without another request, the connected one still returns all leases", async () => {
  const { site, isolate, expectAllReturned } = await start();
  site.network.callsPerInvocation = 10 * CALLS_MAX;
  const request = isolate.createRequest();
  await isolate.run(async ({ limiter }) => {
    for (let round = 0; round < REQUESTS; round += 1) {
      await Promise.all(IPS.map((ip) => limiter.limit("api", ip, { request })));
    }
  });
  expect(countLeased(await getEngine(isolate), site.now)).toBeGreaterThanOrEqual(IPS.length);
  await expectAllReturned();
});
