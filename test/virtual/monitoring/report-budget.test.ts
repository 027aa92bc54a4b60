/** Isolates take turns to report to their hub (`shared/hub/report-budget.ts`). */
import { expect, it } from "vitest";
import { type Deployment, SECOND } from "../support/deployment.ts";
import { countReported, deployRule } from "../support/single-rule.ts";

/** The hubs then take four reports per second. */
const constants = { ANNOUNCEMENTS_PER_SECOND: 8 };
const ISOLATES = 24;

/** Starts isolates that each get a request per second. */
async function startRegion(rule: object = {}) {
  const { site, isolate } = await deployRule(
    { limit: 1_000, window: "1m", threshold: 100, spread: "off", ...rule },
    { constants },
  );
  const isolates = Array.from({ length: ISOLATES }, () => site.startIsolate());
  let sent = 0;
  const run = async (seconds: number, senders = isolates): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      for (const [index, { fetch }] of senders.entries()) {
        await Promise.all([fetch("/", { ip: `192.0.2.${index}` }), site.advance(SECOND / senders.length)]);
        sent += 1;
      }
    }
  };
  const openDashboard = (): Promise<void> =>
    isolate.run(async (_, ctx) => {
      const hub = site.platform.env.KEY_OWNER.getByName("weur");
      const response = await hub.fetch?.("https://hub/live", { headers: { Upgrade: "websocket" } });
      (response as Response).webSocket?.accept();
      ctx.waitUntil(site.platform.clock.sleep(29 * SECOND));
    });
  await run(2);
  return { site, isolate, isolates, run, openDashboard, countSent: () => sent };
}

/** Returns the number of messages that the hub has received in each of the last seconds. */
const countMessages = (site: Deployment, seconds: number): number[] =>
  Array.from(
    { length: seconds },
    (_, second) =>
      site.network
        .calls({ to: "weur", method: "frame-in" })
        .filter(({ at }) => Math.floor((site.now - at) / SECOND) === second).length,
  );

it("an open dashboard causes no burst of reports, and the metrics lose no count", async () => {
  const { site, isolate, run, openDashboard, countSent } = await startRegion();
  await openDashboard();
  await run(12);
  const perSecond = countMessages(site, 12);
  expect(perSecond.reduce((a, b) => a + b)).toBeGreaterThanOrEqual(ISOLATES);
  expect(perSecond.reduce((a, b) => a + b)).toBeLessThanOrEqual(4 * 12 * 1.25);
  expect(Math.max(...perSecond)).toBeLessThan(ISOLATES / 2);
  await site.advance(15 * SECOND);
  expect(await countReported(isolate)).toBe(countSent());
});

it("an isolate reports every second again once its hub has few connections", async () => {
  const { site, isolates, run, openDashboard } = await startRegion();
  await run(60, isolates.slice(0, 1));
  await openDashboard();
  await run(5, isolates.slice(0, 1));
  expect(countMessages(site, 3)).toEqual([1, 1, 1]);
});

it("usage records are spread over their interval, but not delayed", async () => {
  const { site, isolate, isolates, run, countSent } = await startRegion({ usage: true });
  const sentBefore = countSent();
  await run(11);
  expect(Math.max(...countMessages(site, 11))).toBeLessThan(ISOLATES / 2);
  for (const evicted of isolates) {
    evicted.evict();
  }
  await site.advance(5 * SECOND);
  let recorded = 0;
  for (const index of isolates.keys()) {
    recorded += (await isolate.limiter.usage("api", `192.0.2.${index}`)).allowed;
  }
  expect(recorded).toBeGreaterThanOrEqual(sentBefore);
});
