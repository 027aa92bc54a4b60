/** Cloudflare bills every database that has a table, so an object whose data has expired must leave none. */
import { resolve } from "node:path";
import { describe, expect, it } from "vitest";
import { startWorkers } from "./workers.ts";

const locate = (file: string): string => JSON.stringify(resolve(import.meta.dirname, "../..", file));

/** `expire` has the runtime fire the alarm now, and runs its handler 1,000 days later by the object's clock. */
const code = `
  import { createKeyOwner, createRegionHub } from ${locate("coordinator/compose.ts")};
  import { encodeReport } from ${locate("plugins/accuracy/logic/report.ts")};
  import { accuracyObjects } from ${locate("plugins/accuracy/object.ts")};
  import { metricsObjects } from ${locate("plugins/metrics/object.ts")};
  import { usageObjects } from ${locate("plugins/usage/object.ts")};
  import { encodeAnnouncements } from ${locate("shared/protocol/announcements.ts")};
  import { encodeFrame, policy } from ${locate("test/workerd/owners.ts")};

  const withExpiry = (Base) => class extends Base {
    #fired = Promise.withResolvers();
    async alarm() {
      const { now } = Date;
      Date.now = () => now() + 1_000 * 86_400_000;
      await super.alarm().catch(this.#fired.reject);
      Date.now = now;
      this.#fired.resolve();
    }
    async expire() {
      if ((await this.ctx.storage.getAlarm()) === null) return;
      await this.ctx.storage.setAlarm(Date.now());
      await this.#fired.promise;
    }
    listStored() {
      const { sql, kv } = this.ctx.storage;
      return [...sql.exec("SELECT name FROM sqlite_master").raw(), ...kv.list()].map(([name]) => name);
    }
  };
  export const KeyOwner = withExpiry(createKeyOwner([usageObjects, accuracyObjects, metricsObjects]));
  export const RegionHub = withExpiry(createRegionHub());

  const [key, ruleVersion] = ["0123456789abcdef".repeat(2), "00112233445566aa"];
  async function fillHub(hub) {
    const until = Date.now() + 60_000;
    await hub.ruleChanges([{ id: 1, ruleVersion, until, keptUntil: until }]);
    const ban = { key, ruleVersion, epoch: 1, version: 1, claimedMs: 0, recall: [], barredMs: 60_000, byHand: true };
    await hub.announce(encodeAnnouncements([{ ...ban, manual: { rule: "test", blocks: { until } } }]));
  }
  const fill = {
    owner: (owner) => owner.ask(encodeFrame({ want: [1] })),
    weur: fillHub,
    enam: fillHub,
    "accuracy:rule": (auditor) =>
      auditor.observe(encodeReport({ source: "a", seq: 1, stepMs: 1_000, windows: [], rule: { ...policy, threshold: 4 } })),
    "usage:a:used": (collector) =>
      collector.used(JSON.stringify([{ source: "a", seq: 1, hour: Math.floor(Date.now() / 3_600_000), rows: [[key, 3, 0]] }])),
    "usage:a:unused": (collector) => collector.usageSince({}),
  };
  export default {
    async fetch(request, env) {
      const [, binding, name] = new URL(request.url).pathname.split("/");
      const object = env[binding].getByName(name);
      await fill[name](object);
      const before = await object.listStored();
      await object.expire();
      return Response.json({ before, after: await object.listStored() });
    },
  };`;

const urls = await startWorkers({
  old: { code, compatibilityDate: "2026-01-01" },
  new: { code, compatibilityDate: "2026-12-01" },
});

describe.each(["old", "new"])("under the %s compatibility date", (worker) => {
  it.each([
    ["an owner", "KEY_OWNER/owner"],
    ["a hub with plug-ins", "KEY_OWNER/weur"],
    ["a hub of its own class", "REGION_HUB/enam"],
    ["an auditor", "KEY_OWNER/accuracy:rule"],
    ["a collector", "KEY_OWNER/usage:a:used"],
    ["a collector that was only read", "KEY_OWNER/usage:a:unused"],
  ])("%s has no table once its data has expired", async (_, path) => {
    const response = await fetch(`${urls[worker]}/${path}`);
    expect(await response.json()).toEqual({
      before: expect.arrayContaining([expect.any(String)]),
      after: [],
    });
  });
});
