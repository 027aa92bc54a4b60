/** When a low-traffic isolate connects to its hub and reports its counts, and how soon bans and rule changes reach it. */
import { describe, expect, it } from "vitest";
import { type Deployment, type Isolate, MINUTE, SECOND } from "../support/deployment.ts";
import { CLIENT_IP, callApi, countReported, deployRule, getStatuses } from "../support/single-rule.ts";

/**
 * The local allowance covers every request of these tests. Under a window of a day or more, every hub would also store the rule
 * once, which says nothing about the rows of metrics.
 */
const HIGH_THRESHOLD = { limit: 1_000, threshold: 100, window: "12h" };

/** Returns an isolate whose first connection has closed. */
async function startQuietIsolate(rule: object) {
  const { site, isolate } = await deployRule(rule);
  await isolate.fetch();
  await isolate.drain();
  const send = async (): Promise<number> => {
    const { status } = await isolate.fetch();
    await site.advance(SECOND);
    return status;
  };
  return { site, send };
}

const ban = (site: Deployment) =>
  callApi(site.startIsolate("ORD"), "block", { rule: "api", key: CLIENT_IP, seconds: 3_600 });
const changeLimit = (site: Deployment, limit = 1) =>
  callApi(site.startIsolate("ORD"), "rules/api", { limit, seconds: 3_600, confirm: true });

it.each([
  ["a ban", ban],
  ["a temporary rule change", changeLimit],
])("%s reaches a disconnected isolate with its next request", async (_, restrict) => {
  for (const idleMs of [0, 2 * MINUTE]) {
    const { site, send } = await startQuietIsolate(HIGH_THRESHOLD);
    await restrict(site);
    await site.advance(idleMs);
    await send();
    expect(await send()).toBe(429);
  }
});

it.each([
  [100, "1m"],
  [40, "1h"],
])(
  "a client that is blocked at %i per %s gets at most one request from each quiet isolate",
  async (limit, window) => {
    const { site, isolate } = await deployRule({ limit, window });
    const quiet = site.startIsolates(20);
    for (const [index, { fetch }] of quiet.entries()) {
      await fetch("/", { ip: `192.0.2.${index}` });
    }
    await site.advance(40 * SECOND);
    expect((await getStatuses(isolate, limit + 1)).at(-1)).toBe(429);
    let allowed = 0;
    for (let round = 0; round < 5; round++) {
      await site.advance(SECOND);
      for (const { fetch } of quiet) {
        allowed += Number((await fetch()).ok);
      }
    }
    expect(allowed).toBeLessThanOrEqual(quiet.length);
  },
);

it("a disconnected isolate rejects no request under a limit that has been raised", async () => {
  const { site, send } = await startQuietIsolate({ limit: 1 });
  await changeLimit(site, 5);
  expect(await send()).toBe(200);
});

describe("metrics", () => {
  const countHubRows = (site: Deployment): number => site.platform.takeMeter().hub.rowsWritten;

  it("count every visit to a lone isolate that is then evicted, with about one row per visit", async () => {
    const { site, isolate } = await deployRule(HIGH_THRESHOLD);
    for (let visit = 0; visit < 30; visit++) {
      await getStatuses(isolate, 4);
      await site.advance(MINUTE);
    }
    isolate.evict();

    expect(countHubRows(site)).toBeLessThan(35);
    const reader = site.startIsolate();
    expect(await countReported(reader)).toBe(120);
    const { minutes } = await reader.object("weur").history(0);
    expect(minutes.map(([, requests]) => requests)).toEqual(Array(30).fill(4));
  });

  it("of overlapping connections outlast the hub's hibernation and evictions, and share their rows", async () => {
    const { site } = await deployRule(HIGH_THRESHOLD);
    const isolates: Isolate[] = [];
    // The hub hibernates between two visits.
    for (let visit = 0; visit < 60; visit++) {
      isolates.push(site.startIsolate());
      await isolates.at(-1)?.fetch("/", { ip: `192.0.2.${visit}` });
      await site.advance(13 * SECOND);
      isolates.at(-3)?.evict();
    }
    await site.advance(MINUTE);

    expect(countHubRows(site)).toBeLessThan(20);
    expect(await countReported(site.startIsolate())).toBe(60);
  });

  it("of a lone isolate with a request every 8 s take a row per minute, and not one per connection", async () => {
    const { site, isolate } = await deployRule(HIGH_THRESHOLD);
    for (let visit = 0; visit < 150; visit++) {
      await isolate.fetch("/", { ip: `192.0.2.${visit}` });
      await site.advance(8 * SECOND);
    }
    await site.advance(MINUTE);
    isolate.evict();

    expect(countHubRows(site)).toBeLessThan(24);
    expect(await countReported(site.startIsolate())).toBe(150);
  });

  it("take no extra connections in a region whose isolates overlap anyway", async () => {
    const { site } = await deployRule(HIGH_THRESHOLD);
    const isolates = Array.from({ length: 8 }, () => site.startIsolate());
    for (let second = 0; second < 640; second++) {
      await isolates[second % 8]?.fetch("/", { ip: `192.0.2.${second % 250}` });
      await site.advance(SECOND);
    }

    // Each isolate connects with every fourth request.
    expect(site.platform.takeMeter().hub.connections).toBeLessThan(165);
  });

  it("that a reset of the hub has lost are reported again, and count once", async () => {
    const { site, isolate } = await deployRule(HIGH_THRESHOLD);
    const other = site.startIsolate();
    await isolate.fetch();
    await site.advance(20 * SECOND);
    await other.fetch();
    await site.advance(15 * SECOND);
    expect(await countReported(other)).toBe(1);

    site.resetObjects("hub");
    await isolate.fetch();
    await site.advance(MINUTE);
    expect(await countReported(other)).toBe(3);
  });

  it("of a burst that does not fit into an attachment are complete", async () => {
    const { site } = await deployRule(HIGH_THRESHOLD);
    for (let index = 0; index < 90; index++) {
      await site.startIsolate().fetch("/", { ip: `192.0.2.${index}` });
    }
    await site.advance(MINUTE);
    site.evictIsolates();

    expect(await countReported(site.startIsolate())).toBe(90);
  });

  it("move to the nearest hub once a request shows the isolate's location, and count nothing twice", async () => {
    const { site, isolate } = await deployRule(HIGH_THRESHOLD);
    await isolate.limiter.limit("api", "ann");
    await site.advance(2 * MINUTE);
    await isolate.fetch();
    await isolate.drain();
    expect(site.network.calls({ method: "connect" }).map(({ to }) => to.name)).toEqual(["enam", "weur"]);
    expect([await countReported(isolate, "enam"), await countReported(isolate)]).toEqual([1, 1]);
  });
});
