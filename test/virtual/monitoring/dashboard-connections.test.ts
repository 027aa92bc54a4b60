/** The dashboard's event stream closes its hub connections when the dashboard disconnects or a hub is slow. */
import { expect, it } from "vitest";
import { WATCH_CONNECT_MAX } from "../../../shared/isolate/hub/watch-schedule.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import { type Deployment, SECOND } from "../support/deployment.ts";
import { AS_ADMIN, countSockets, deployRule } from "../support/single-rule.ts";

/** Runs the test inside the request, because the end of a request would close the connections in any case. */
async function withStream(
  test: (stream: Response, site: Deployment) => Promise<void>,
  connectDelayMs = 0,
): Promise<void> {
  const { site, isolate } = await deployRule({ limit: 5 });
  site.network.slow({ method: "connect" }, connectDelayMs);
  const request = isolate.createRequest("/_onecount/v1/live", AS_ADMIN);
  await isolate.run(async ({ fetch }, ctx) => test(await fetch(request as never, isolate.env, ctx), site));
}

async function expectViewers(site: Deployment, count: number): Promise<void> {
  await site.advance(SECOND);
  expect(countSockets(site, "live")).toBe(count);
}

it("the connections close when the dashboard disconnects", () =>
  withStream(async ({ body }, site) => {
    await expectViewers(site, REGIONS.length);
    await body?.cancel();
    await expectViewers(site, 0);
  }));

it("the connections close if the dashboard disconnected before they were established", () =>
  withStream(async ({ body }, site) => {
    await body?.cancel();
    await expectViewers(site, 0);
  }));

it("the connections close if they are established after the timeout", () =>
  withStream(async (_, site) => {
    await site.advance(WATCH_CONNECT_MAX);
    await expectViewers(site, 0);
  }, WATCH_CONNECT_MAX + 300));

it("the connections close if the dashboard does not read their messages", () =>
  withStream(async (_, site) => {
    await expectViewers(site, REGIONS.length);
    for (const [{ server }, tags] of site.objects("hub").flatMap((hub) => [...hub.tagsByConnection])) {
      for (let sent = 0; sent < 100 && tags.includes("live"); sent++) {
        server.send(`{"kind":"beat","at":${sent}}`);
      }
    }
    await expectViewers(site, 0);
  }));
