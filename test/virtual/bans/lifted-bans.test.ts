/** A lifted ban stops applying everywhere. */
import { expect, it } from "vitest";
import { DAY, deploy, HOUR, MINUTE } from "../support/deployment.ts";
import { callApi, deployRule, getStatuses } from "../support/single-rule.ts";

it("a lifted ban no longer rejects preflights in an isolate that has missed the unban", async () => {
  const site = await deploy({
    rules: { api: { match: { path: "/*" }, limit: 1, window: "month", key: ["query:key"] } },
  });
  const [operator, isolate] = site.startIsolates(2);
  await operator.limiter.block("api", "ann", "1d");
  expect((await isolate.fetch("/?key=ann")).status).toBe(429);
  await site.advance(HOUR);
  await operator.limiter.unban("api", "ann");
  await site.advance(HOUR);
  const headers = { Origin: "https://app.example", "Access-Control-Request-Method": "POST" };
  expect((await isolate.fetch("/?key=ann", { method: "OPTIONS", headers })).status).toBe(200);
});

it.each(["unban", "unblock"])(
  "%s lifts the automatic ban of the client's preflights, and no other",
  async (route) => {
    const { site, isolate } = await deployRule({ window: "1m", block_for: "1d" });
    const headers = { Origin: "https://app.example", "Access-Control-Request-Method": "POST" };
    const send = (ip: string, count: number) =>
      getStatuses(isolate, count, { method: "OPTIONS", headers, ip });
    for (const ip of ["203.0.113.1", "203.0.113.2"]) {
      await send(ip, 7);
    }
    await site.advance(HOUR);
    expect(await send("203.0.113.1", 1)).toEqual([429]);
    expect(await callApi(isolate, route, { rule: "api", key: "203.0.113.1" })).toMatchObject({ found: true });
    expect(await send("203.0.113.1", 5)).toEqual([200, 200, 200, 200, 200]);
    expect((await send("203.0.113.1", 6)).at(-1)).toBe(429);
    expect(await send("203.0.113.2", 1)).toEqual([429]);
  },
);

it("an unban reaches the list of a hub that was unreachable", async () => {
  const { site, isolate } = await deployRule({});
  await isolate.limiter.block("api", "203.0.113.1", "30d");
  const heal = site.network.fail({ from: "owner", to: "hub" });
  await isolate.limiter.unban("api", "203.0.113.1");
  await site.advance(10 * MINUTE);
  heal();
  await site.advance(DAY);
  expect((await isolate.limiter.listBlocks()).blocks).toEqual([]);
});

it("the HTTP API reports `found` for an unblock, but not for a block", async () => {
  const { isolate } = await deployRule({});
  const client = { rule: "api", key: "203.0.113.9" };
  expect(await callApi(isolate, "unblock", client)).toMatchObject({ found: false });
  expect(await callApi(isolate, "block", { ...client, seconds: 60 })).not.toHaveProperty("found");
  expect(await callApi(isolate, "unblock", client)).toMatchObject({ found: true });
});
