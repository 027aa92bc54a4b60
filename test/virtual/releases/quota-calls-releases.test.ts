/** Charges, reservations under several rules and unlimited quotas beside version 0.10.0, and after a rollback to it. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { DAY, deploy, MINUTE, type Rules } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const api = { match: { path: "/**" }, limit: 100, window: "month", usage: true } as const;
const rules: Rules = { api, tokens: { limit: 1_000, window: "month" } };
const OTHER_RELEASE = { code: "unavailable", message: expect.stringContaining("runs another release") };

async function start(source?: typeof PREVIOUS, ownRules = rules) {
  const site = await deploy({ rules: ownRules, source, env: { ADMIN_TOKEN } });
  const connect = () => {
    const isolate = site.startIsolate();
    return createFrontEnds(() => isolate);
  };
  return { site, connect };
}

describe.skipIf(PREVIOUS === undefined)("beside version 0.10.0", () => {
  it("its objects refuse a charge and an unlimited override, and both can be repeated after the upgrade", async () => {
    const { site, connect } = await start();
    await site.redeployObjects({ source: PREVIOUS });
    const { code } = connect();
    const charge = () => code("charge", "api", "ann", 30, { idempotencyKey: "job" });
    const override = () => code("override", "api", "bob", "unlimited", "1h");

    expect([await charge(), await override()]).toEqual([OTHER_RELEASE, OTHER_RELEASE]);
    expect(await code("peek", "api", "ann")).toMatchObject({ remaining: 100 });
    expect(await code("peek", "api", "bob")).toMatchObject({ limit: 100 });

    await site.redeployObjects();
    expect([await charge(), await override()]).toMatchObject([
      { used: 30, duplicate: false },
      { unlimited: true },
    ]);
  });

  it("its objects count an unlimited plan, and a reservation under two rules", async () => {
    const { site, connect } = await start(undefined, {
      ...rules,
      api: { ...api, limits: { top: "unlimited" } },
    });
    await site.redeployObjects({ source: PREVIOUS });
    const { code } = connect();
    const keys = { api: { key: "ann", cost: 500, plan: "top" }, tokens: { key: "ann", cost: 700 } };

    const { receipt } = await code("reserveAll", keys);
    expect(await code("reserveAll", keys)).toMatchObject({ success: false, rule: "tokens" });
    await code("settle", receipt, { tokens: 10 });

    expect(await code("peek", "api", "ann", { plan: "top" })).toMatchObject({ unlimited: true, used: 500 });
    expect(await code("peek", "tokens", "ann")).toMatchObject({ used: 10 });
  });

  it("its Worker refuses the new calls, and the receipt of a reservation under two rules", async () => {
    const { site, connect } = await start();
    const { receipt } = await connect().code("reserveAll", { api: "ann", tokens: "ann" });
    await site.redeployWorkers({ source: PREVIOUS });
    const { client, code } = connect();
    const all = ["api", "tokens"].map((rule) => ({ rule, key: "ann" }));

    const outcomes = [
      await client.charge({ rule: "api", key: "ann", cost: 5 }),
      await client.acquire({ all }),
      await client.settle(receipt, { tokens: 5 }),
      await client.override("api", "ann", "unlimited", 60),
    ];

    expect(outcomes).toMatchObject(Array(4).fill({ kind: "failed", reason: "bad-request" }));
    expect(await code("settle", receipt, 5)).toMatchObject({ code: "invalid-argument" });
    expect(await code("peek", "api", "ann")).toMatchObject({ limit: 100, remaining: 99 });
  });

  it("its limiter Worker refuses the new methods of connectLimiter", async () => {
    const { site } = await start(PREVIOUS);
    const served = site.startIsolate("LHR", {
      worker: ({ createLimiter, load, env }) =>
        new (load("service").serveLimiter(createLimiter({ rules })))(
          { waitUntil() {} } as never,
          env as never,
        ),
    });
    await site.redeployWorkers({ source: undefined });
    const exchange = (...args: unknown[]) => served.run((entrypoint) => Object(entrypoint).exchange(...args));
    const application = site.startIsolate("LHR", {
      worker: ({ load }) => ({ limiter: load("service").connectLimiter({ env: { LIMITER: { exchange } } }) }),
    });
    const { code } = createFrontEnds(() => application as never);

    expect([
      await code("charge", "api", "ann", 5),
      await code("reserveAll", { api: "ann" }),
      await code("override", "api", "ann", "unlimited", "1h"),
    ]).toMatchObject([
      { message: `the limiter's Worker has no method "charge"` },
      { message: `the limiter's Worker has no method "reserveAll"` },
      { message: expect.stringMatching(/^limit: expected a number/) },
    ]);
  });

  it("a rollback keeps charges, credits, usage and an unlimited override, and the keys outlast it", async () => {
    const { site, connect } = await start();
    const charge = () => connect().code("charge", "api", "ann", 130, { idempotencyKey: "job" });
    await connect().code("topUp", "api", "ann", 50, { carryOver: true });
    await charge();
    await connect().code("override", "api", "bob", "unlimited", "forever");

    await site.redeploy({ source: PREVIOUS });
    await site.advance(2 * DAY);
    const { code } = connect();
    expect(await code("limit", "api", "ann")).toMatchObject({ remaining: 19, credits: 19 });
    expect(await code("limit", "api", "bob", { cost: 5_000 })).toMatchObject({ success: true });
    await site.advance(MINUTE);
    expect(await code("usage", "api", "ann")).toMatchObject({ allowed: 131 });

    await site.redeploy({ source: undefined });
    expect(await charge()).toMatchObject({ duplicate: true, used: 131 });
    expect(await connect().code("peek", "api", "bob")).toMatchObject({ unlimited: true, used: 5_000 });
    expect(site.logs("unreadable-row")).toEqual([]);
  });
});
