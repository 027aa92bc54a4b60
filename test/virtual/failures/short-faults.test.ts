/** A short fault or a slow start is no outage, and an outage is forgotten after it has ended. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";

const rules = {
  login: { match: { path: "/login" }, limit: 5, window: "15m", on_failure: "closed" },
  quota: { match: false, limit: 3, window: "month" },
} as const;
const OWNER = { to: "owner" } as const;

describe.each(["fail", "cut"] as const)("a minute after an outage in which calls %s", (fault) => {
  it("the owner decides the calls of an idle isolate", async () => {
    const site = await deploy({ rules });
    const [london, paris] = site.startIsolates(2);
    const heal = site.network[fault](OWNER);
    const limitBoth = () =>
      Promise.all([london.limiter.limit("login", "192.0.2.7"), london.limiter.limit("quota", "ann")]);
    expect(await limitBoth()).toMatchObject([{ source: "fallback" }, { source: "fallback" }]);
    await site.advance(4 * SECOND);
    heal();
    for (let count = 0; count < 3; count += 1) {
      await paris.limiter.limit("quota", "ann");
    }
    await site.advance(MINUTE);
    expect(await limitBoth()).toMatchObject([
      { success: true, source: "owner" },
      { success: false, source: "owner" },
    ]);
  });

  it("the middleware of a busy isolate allows a client that has been away", async () => {
    const site = await deploy({ rules });
    const london = site.startIsolate();
    const logIn = async (ip: string) => (await london.fetch("/login", { ip })).status;
    const heal = site.network[fault](OWNER);
    expect(await logIn("192.0.2.7")).toBe(503);
    await site.advance(17 * SECOND);
    heal();
    for (let second = 0; second < 60; second += 1) {
      await site.advance(SECOND);
      await logIn(`198.51.100.${second}`);
    }
    expect(await logIn("192.0.2.7")).toBe(200);
  });
});

it.each([100, 400])("a fault of %i ms causes no fallback, and few calls", async (faultMs) => {
  const site = await deploy({ rules });
  const { limiter } = site.startIsolate();
  await limiter.limit("quota", "ann");
  const heal = site.network.fail(OWNER);
  const [result] = await Promise.all([limiter.limit("quota", "ann"), site.advance(faultMs).then(heal)]);
  expect(result).toMatchObject({ success: true, source: "owner", remaining: 1 });
  expect(site.network.calls(OWNER).length).toBeLessThanOrEqual(8);
});

it.each([650, 1_100])("a first contact of %i ms takes one call", async (delayMs) => {
  const site = await deploy({ rules });
  site.network.slow(OWNER, delayMs);
  const isolate = site.startIsolate();
  await isolate.fetch("/unlimited");
  await site.advance(100);
  expect((await isolate.fetch("/login")).status).toBe(200);
  await site.advance(MINUTE);
  expect(site.network.calls(OWNER).length).toBe(1);
});

it("a fail-closed rule waits for a nearby owner that takes 400 ms to restart", async () => {
  const site = await deploy({ rules });
  const london = site.startIsolate();
  await london.fetch("/login");
  site.resetObjects("owner");
  site.network.slow(OWNER, 400);
  expect((await london.fetch("/login")).status).toBe(200);
});
