/** Workers with all plug-ins, of the current and the previous release, whose Durable Objects have no plug-ins. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { overrideConstants } from "../../loadtest/cluster/bundle.ts";
import { NO_HISTORY, PREVIOUS_RELEASE, releasedSource } from "../../loadtest/tools/released.ts";
import { ROOT } from "../../scripts/entries.ts";
import { until } from "./client.ts";
import { startWorkers, type WorkerSpec } from "./workers.ts";

const released = releasedSource(PREVIOUS_RELEASE);
if (released === undefined) {
  console.warn(NO_HISTORY);
}

const ADMIN_TOKEN = "a token that nobody guesses, for a test";
const variables = {
  RULES: {
    login: { match: { path: "/login" }, limit: 3, window: "30d", threshold: 1, deadline: "10s" },
    // Clients stay below this threshold, so an isolate can learn of a ban only from its hub.
    api: { match: { path: "/api" }, limit: 10_000, window: "1h", threshold: 5_000, usage: true },
  },
  ADMIN_TOKEN,
  KEY_SECRET: "the secret of a test",
};

const defineWorker = (source: string): WorkerSpec => ({
  code: `export * from ${JSON.stringify(join(source, "worker/index.ts"))};
    export { default } from ${JSON.stringify(join(source, "worker/index.ts"))};`,
  variables,
  origin: "core",
  objects: { KeyOwner: "core", RegionHub: "core" },
});

const lines: string[] = [];
const urls = await startWorkers(
  {
    core: {
      code: `import * as core from ${JSON.stringify(join(ROOT, "presets/core-objects.ts"))};
        export const KeyOwner = core.KeyOwner;
        export class RegionHub extends core.RegionHub {
          async usage(...args) {
            const reply = await super.usage(...args);
            console.log("the hub received usage");
            return reply;
          }
          webSocketMessage(socket, message) {
            super.webSocketMessage(socket, message);
            if (typeof message === "string") console.log("the hub received usage");
          }
        }
        export default { fetch: () => new Response("origin") };`,
    },
    today: defineWorker(ROOT),
    ...(released !== undefined && { released: defineWorker(released) }),
  },
  {
    plugins: [overrideConstants({ USAGE_INTERVAL: 1_000 }, new Set())],
    onOutput: (line) => lines.push(line),
  },
);

describe.each(Object.keys(urls).filter((name) => name !== "core"))("the Worker %s", (name) => {
  const ip = name === "today" ? "203.0.113.1" : "203.0.113.2";
  const call = (path: string, init: RequestInit = {}): Promise<Response> =>
    fetch(`${urls[name]}${path}`, {
      headers: { "CF-Connecting-IP": ip, Authorization: `Bearer ${ADMIN_TOKEN}` },
      ...init,
    });

  it("enforces a limit", async () => {
    const statuses: number[] = [];
    while (statuses.length < 5) {
      statuses.push((await call("/login")).status);
    }
    expect(statuses).toEqual([200, 200, 200, 429, 429]);
  });

  it("receives a ban from its hub, which logs the missing usage plug-in once", async () => {
    const listUsageErrors = () => lines.filter((line) => line.includes("usageObjects"));
    const countDeliveries = () => lines.filter((line) => line.includes("the hub received usage")).length;
    const expected = countDeliveries() + 2;
    await until("the hub to receive usage twice", async () => {
      expect((await call("/api")).status).toBe(200);
      return countDeliveries() >= expected && listUsageErrors().length > 0;
    });
    const ban = { method: "POST", body: JSON.stringify({ rule: "api", key: `ip=${ip}`, seconds: 3_600 }) };
    expect((await call("/_onecount/v1/block", ban)).status).toBe(200);
    await until("the ban to arrive", async () => (await call("/api")).status === 429);
    expect(listUsageErrors()).toEqual([expect.stringContaining('"event":"missing-plugin"')]);
    expect(lines.filter((line) => /unreadable|report-refused/.test(line))).toEqual([]);
  });
});
