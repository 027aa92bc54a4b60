/** A Worker whose metrics nobody can read pays for neither metrics nor audits of accuracy. */
import { expect, it } from "vitest";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, countReported, getStatuses } from "../support/single-rule.ts";

const rules = { api: { match: { path: "/**" }, limit: 100, window: "1m" } } as const;
const ANALYTICS = { writeDataPoint() {} };

/** Sends one request from each of 500 clients, of which about five are audited. */
async function visit(env: object) {
  // The seed determines which clients are audited.
  const site = await deploy({ rules, env, seed: 1 });
  const isolate = site.startIsolate();
  for (let host = 0; host < 500; host++) {
    await isolate.fetch("/", { ip: `10.0.${host >> 8}.${host & 255}` });
  }
  await site.advance(MINUTE);
  return { isolate, meter: site.platform.takeMeter() };
}

it.each([
  ["nothing", {}],
  ["only COUNT_TOKEN", { COUNT_TOKEN: ADMIN_TOKEN }],
  ["a blank token", { ADMIN_TOKEN: " " }],
  ["the application's own dataset", { ANALYTICS, WRITE_ANALYTICS: "false" }],
])("a Worker with %s sends no metrics and no audits", async (_, env) => {
  const { isolate, meter } = await visit(env);
  expect(await countReported(isolate)).toBe(0);
  expect(meter.hub.messages).toBe(0);
  expect(meter.auditor.calls).toBe(0);
});

it.each([
  ["ADMIN_TOKEN", ADMIN_TOKEN],
  ["ADMIN_TOKEN_NEXT", ADMIN_TOKEN],
  ["VIEW_TOKEN", ADMIN_TOKEN],
  ["VIEW_TOKEN_NEXT", { get: async () => ADMIN_TOKEN }],
  ["ANALYTICS", ANALYTICS],
])("a Worker with %s reports every request, and audits some", async (name, value) => {
  const { isolate, meter } = await visit({ [name]: value });
  expect(await countReported(isolate)).toBe(500);
  expect(meter.auditor.calls).toBeGreaterThan(0);
});

it("a Worker without the HTTP API appears in another Worker's metrics once it has VIEW_TOKEN", async () => {
  const site = await deploy({ rules, env: { VIEW_TOKEN: ADMIN_TOKEN } });
  const other = site.startIsolate("LHR", {
    worker: ({ createLimiter }) => createLimiter({ rules }).protect(() => new Response("ok")),
  });
  await getStatuses(other, 3);
  await site.advance(MINUTE);
  expect(await countReported(site.startIsolate())).toBe(3);
  expect(site.logs()).toEqual([]);
});

it("an isolate without metrics does not reconnect early to save its hub a row", async () => {
  const countConnections = async (env: object): Promise<number> => {
    const site = await deploy({ rules, env });
    const isolate = site.startIsolate();
    for (let host = 1; host <= 60; host++) {
      await Promise.all([isolate.fetch("/", { ip: `192.0.2.${host}` }), site.advance(5 * SECOND)]);
    }
    return site.network.calls({ to: "hub", method: "connect" }).length;
  };
  expect(await countConnections({})).toBeLessThan(await countConnections({ ADMIN_TOKEN }));
});
