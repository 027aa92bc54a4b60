/**
 * Entries follow their clients through random histories of requests, purchases, bans, lifts, edits, renames, secrets, rollbacks
 * and faults. Credits add up, no ban ends early or returns, and nobody gets another's entry.
 *
 * `SEED=7` replays one case, and `SEED=1000 SEEDS=500` runs 500 cases from that seed on.
 */
import { describe, expect, it } from "vitest";
import { sumCounts } from "../../../simulation/virtual-platform/meter.ts";
import { PREVIOUS } from "../../previous-release.ts";
import { listSeeds } from "../models/plain-object/draw.ts";
import { type Deployment, deploy, HOUR, MINUTE, type Scope } from "../support/deployment.ts";
import { Trial } from "./following/trial.ts";
import { COMMITS, loadRecording } from "./recording.ts";

describe.skipIf(PREVIOUS === undefined)("beside version 0.12.0", () => {
  it.each(listSeeds(12))("entries follow their clients (SEED=%i)", async (seed) => {
    await (await Trial.start(seed)).run(40);
  });

  const pages = { match: { path: "/**" }, limit: 100, window: "1m" } as const;
  const api = { match: false, limit: 1_000, window: "month" } as const;
  const core = {
    worker: ({ load, rules }: Scope) => {
      const limiter = load("core").createLimiter({ rules });
      return { limiter, fetch: limiter.protect(() => new Response("ok")).fetch };
    },
    objects: ({ load }: Scope) => ({ KeyOwner: load("core").KeyOwner }),
  };

  /** Returns the calls and the written rows of two days. */
  async function measure(site: Deployment, rule?: "api") {
    const before = sumCounts(Object.values(site.platform.meter));
    for (let visit = 0; visit < 12; visit++) {
      const isolate = site.startIsolate(visit % 2 === 0 ? "LHR" : "ORD");
      await isolate.fetch("/", { ip: `203.0.113.${visit}` });
      if (rule !== undefined) {
        await isolate.limiter.limit(rule, `customer-${visit % 3}`);
      }
      if (visit === 5) {
        await isolate.limiter.block("pages", "198.51.100.1", "1h");
      }
      await site.advance(4 * HOUR);
    }
    const { calls, connections, rowsWritten } = sumCounts(Object.values(site.platform.meter));
    return {
      calls: calls + connections - before.calls - before.connections,
      rows: rowsWritten - before.rowsWritten,
    };
  }

  // The Worker has no metrics, whose rows do not depend on the groups.
  it.each([
    ["the objects of onecount", { worker: core.worker }, "api"],
    ["onecount/core", core, undefined],
  ] as const)("a new site with %s writes no more rows, and makes no more calls", async (_, preset, rule) => {
    const options = {
      ...preset,
      rules: rule ? { pages, api } : { pages },
      env: { KEY_SECRET: undefined },
    } as never as object;
    const [oldSite, site] = [await deploy({ ...options, source: PREVIOUS }), await deploy(options)];

    const [released, { calls, rows }] = [await measure(oldSite, rule), await measure(site, rule)];
    expect(calls).toBeLessThanOrEqual(released.calls);
    expect(rows).toBeLessThanOrEqual(released.rows);
  });
});

// Without KEY_SECRET, version 0.10.0 hashed keys with a public constant, and stored no groups.
it("an upgrade from the public secret lifts no ban and renews no quota", async () => {
  const pages = { match: { path: "/**" }, limit: 100, window: "1m" } as const;
  const api = { match: false, limit: 1_000, window: "month" } as const;
  const login = { match: false, limit: 2, window: "1m", block_for: "1d" } as const;
  const site = await deploy({ rules: { pages, api, login }, env: { KEY_SECRET: undefined } });
  const purchase = ["api", "ann", 5, { idempotencyKey: "payment-1" }] as const;
  await loadRecording(site, {
    name: "public-secret",
    commit: COMMITS["0.10.0"],
    async write() {
      const old = site.startIsolate().limiter;
      await old.block("pages", "203.0.113.66", "forever", { reason: "scraper" });
      await old.override("api", "bob", 7, "forever");
      await old.limit("api", "ann", { cost: 700 });
      await old.topUp(...purchase);
      for (let guess = 0; guess < 3; guess++) {
        await old.limit("login", "eve");
      }
      await site.advance(HOUR);
    },
  });

  for (const remaining of [304, 303]) {
    const { limiter, fetch } = site.startIsolate();
    expect((await fetch("/", { ip: "203.0.113.66" })).status).toBe(429);
    expect(await limiter.limit("login", "eve")).toMatchObject({ success: false });
    expect(await limiter.topUp(...purchase)).toMatchObject({ duplicate: true });
    expect(await limiter.limit("api", "ann")).toMatchObject({ remaining });
    expect(await limiter.limit("api", "bob")).toMatchObject({ limit: 7 });
    await site.advance(MINUTE);
    await site.redeploy();
  }
  const { blocks } = await site.startIsolate().limiter.listBlocks({ rule: "pages" });
  expect(blocks).toMatchObject([{ reason: "scraper" }]);
});
