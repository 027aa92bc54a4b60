/** When a low-traffic isolate connects to its hub and reports its counts, and how soon bans and rule changes reach it. */
import { describe, expect, it } from "vitest";
import { REPORTS_PROMPT } from "../../../plugins/metrics/logic/reporter.ts";
import { type Deployment, MINUTE, SECOND } from "../support/deployment.ts";
import {
  AS_ADMIN,
  CLIENT_IP,
  callApi,
  countReported,
  deployRule,
  getStatuses,
} from "../support/single-rule.ts";

/** The local allowance covers every request of these tests. */
const HIGH_THRESHOLD = { limit: 1_000, threshold: 100 };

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
  /** Returns an isolate that has used up its prompt reports. Each request opens a connection. */
  async function startReportedIsolate() {
    const { site, isolate } = await deployRule(HIGH_THRESHOLD);
    for (let count = 1; count <= REPORTS_PROMPT + 1; count += 1) {
      await isolate.fetch();
      await site.advance(2 * MINUTE);
      expect(await countReported(isolate)).toBe(Math.min(count, REPORTS_PROMPT));
    }
    return { site, isolate };
  }

  it("of a low-traffic isolate are reported every 15 minutes, after its first reports", async () => {
    const { site, isolate } = await startReportedIsolate();
    await site.advance(15 * MINUTE);
    await isolate.fetch();
    await isolate.drain();
    expect(await countReported(isolate)).toBe(REPORTS_PROMPT + 2);
  });

  it("are reported by an isolate that serves the API, without waiting for another request", async () => {
    const { isolate } = await startReportedIsolate();
    expect((await isolate.fetch("/_onecount/metrics", AS_ADMIN)).status).toBe(200);
    await isolate.drain();
    expect(await countReported(isolate)).toBe(REPORTS_PROMPT + 1);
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
