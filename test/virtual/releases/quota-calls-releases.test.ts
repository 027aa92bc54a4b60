/** Charges, reservations under several rules and unlimited quotas beside version 0.12.0, and after a rollback to it. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { DAY, deploy, MINUTE, type Rules } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";
import type { Invocation } from "../support/invocation.ts";

const api = { match: { path: "/**" }, limit: 100, window: "month", usage: true } as const;
const rules: Rules = { api, tokens: { limit: 1_000, window: "month" } };

async function start(source?: typeof PREVIOUS, ownRules = rules) {
  const site = await deploy({ rules: ownRules, source, env: { ADMIN_TOKEN } });
  const connect = () => {
    const isolate = site.startIsolate();
    return createFrontEnds(() => isolate);
  };
  return { site, connect };
}

describe.skipIf(PREVIOUS === undefined)("beside version 0.12.0", () => {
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

  it.each(["redeployWorkers", "redeployObjects"] as const)(
    "%s: a charge applies once, and a receipt under two rules settles",
    async (method) => {
      const { site, connect } = await start();
      const charge = () => connect().code("charge", "api", "ann", 30, { idempotencyKey: "job" });
      await charge();
      const { receipt } = await connect().code("reserveAll", { api: "ann", tokens: "ann" });

      await site[method]({ source: PREVIOUS });
      const { code } = connect();
      expect(await charge()).toMatchObject({ duplicate: true, used: 31 });
      await code("settle", receipt, { tokens: 5 });
      expect(await code("peek", "tokens", "ann")).toMatchObject({ used: 5 });
    },
  );

  it("a reservation's idempotency key outlasts a rollback", async () => {
    const { site, connect } = await start();
    const reserve = () =>
      connect().code("reserve", "api", "ann", { cost: 30, hold: "1h", idempotencyKey: "job" });
    const { receipt } = await reserve();

    await site.redeployObjects({ source: PREVIOUS });
    expect(await reserve()).toMatchObject({ duplicate: true, receipt });
    expect(await connect().code("settle", receipt, 10)).toBe(true);

    await site.redeploy({ source: undefined });
    expect(await reserve()).toMatchObject({ duplicate: true, receipt, used: 10 });
  });

  it("its objects hold and renew the slot of a socket", async () => {
    const { site, connect } = await start(undefined, {
      api,
      sockets: { algorithm: "concurrent", limit: 1, hold_max: "1h" },
    });
    await site.redeployObjects({ source: PREVIOUS });
    const connection = Object.assign(new EventTarget(), { readyState: 1 });
    await site.startIsolate().run(({ limiter }) => {
      // An accepted socket keeps its request running.
      (site.platform.clock.current as Invocation).finishResponse = () => {};
      return limiter.reserve("sockets", "ann", { connection: connection as never });
    });
    await site.advance(5 * MINUTE);
    expect(await connect().code("reserve", "sockets", "ann")).toMatchObject({ success: false });
  });

  it("its objects give the last units under two rules to one of two callers that have each got one", async () => {
    const rule = { limit: 1, window: "month" } as const;
    const { site, connect } = await start(undefined, { api, first: rule, second: rule });
    await site.redeployObjects({ source: PREVIOUS });
    await connect().code("settle", (await connect().code("reserve", "first", "ann")).receipt, 0);
    const [[to], from, other] = [site.objects("owner"), site.startIsolate(), site.startIsolate()];
    site.network.slow({ from: other, to: to as NonNullable<typeof to> }, 600);
    site.network.slow({ from, to: to as NonNullable<typeof to> }, 1_100);

    const keys = { first: "ann", second: "ann" };
    const slow = from.limiter.reserveAll(keys);
    await site.advance(200);
    const results = await Promise.all([slow, other.limiter.reserveAll(keys)]);
    expect(results.map(({ success }) => success).sort()).toEqual([false, true]);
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
