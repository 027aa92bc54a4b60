/** Owners and isolates log each event once, and never log an IP address. */

import { env } from "cloudflare:workers";
import { beforeEach, describe, expect, it, vi } from "vitest";
import type { Env } from "../../platform/env.ts";
import { DEGRADED_RECOVERY } from "../../shared/isolate/outages/degraded-tracker.ts";
import { ConfigLoader } from "../../worker/engine/config/config-loader.ts";
import { captureLog, type LogLine } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const IP = "203.0.113.9";
let lines: LogLine[];
beforeEach(() => {
  lines = captureLog("info", "warn", "error");
});

const common = { at: expect.stringMatching(/^\d{4}-.*Z$/), rule: "test", pop: "local" };
const docs = "onecount/docs/reference/messages.md";
const hash = expect.stringMatching(/^[0-9a-f]{32}$/);

describe("the log", () => {
  it("has one line for a claim and one for a block, however many isolates see them, with hashed keys", async () => {
    const shared = {
      RULES: { test: createRule({ limit: 3, threshold: 2, grace: 0 }) },
      KEY_SECRET: crypto.randomUUID(),
      KEY_DISPLAY: "plain",
    };
    const [one, two] = [await freshWorker(shared), await freshWorker(shared)];
    for (let sent = 0; sent < 5; sent += 1) {
      await one.fetch("/", { ip: IP });
      await two.fetch("/", { ip: IP });
    }
    expect(lines).toEqual([
      { event: "claim", ...common, key: hash, until: common.at },
      { event: "block", ...common, key: hash, until: common.at },
    ]);
    expect(JSON.stringify(lines)).not.toContain(IP);
  });

  it("has one line for a client that reaches a short limit in every window", async () => {
    const clock = Date.now;
    let ahead = 0;
    vi.spyOn(Date, "now").mockImplementation(() => clock() + ahead);
    const rule = createRule({ limit: 1, threshold: 1, window: "1m", algorithm: "sliding-window" });
    const worker = await freshWorker({ RULES: { test: rule } });
    for (const offset of [0, 61_000, 122_000]) {
      ahead = offset;
      expect((await worker.fetch("/", { ip: IP })).ok).toBe(true);
      expect((await worker.fetch("/", { ip: IP })).status).toBe(429);
    }
    expect(lines.filter(({ event }) => event === "block")).toHaveLength(1);
  });

  it("has one line for the start and one for the end of an owner outage, per isolate and rule", async () => {
    let isReachable = false;
    const KEY_OWNER = {
      getByName: (name: string) => ({
        ask: (frame: Uint8Array) =>
          isReachable ? env.KEY_OWNER.getByName(name).ask(frame) : Promise.reject(new Error("gone")),
      }),
    };
    const rules = { test: createRule({ limit: 50, threshold: 1 }) };
    const worker = await freshWorker({ KEY_OWNER, RULES: rules });
    for (let sent = 0; sent < 3; sent += 1) {
      await worker.fetch("/", { ip: IP });
    }
    const reason = { cause: "unreachable", error: "Error: gone" };
    expect(lines).toEqual([{ event: "degraded-start", ...common, key: hash, ...reason, docs }]);
    isReachable = true;
    await worker.fetch("/", { ip: "203.0.113.10" });
    expect(lines.slice(1)).toEqual([{ event: "degraded-end", ...common, key: hash, decisions: 3, docs }]);
  });

  it("reports the end of an outage with any request after 10 s without failures", async () => {
    const clock = Date.now;
    let ahead = 0;
    vi.spyOn(Date, "now").mockImplementation(() => clock() + ahead);
    const KEY_OWNER = { getByName: () => ({ ask: () => Promise.reject(new Error("gone")) }) };
    const rules = { test: createRule({ limit: 50, threshold: 2, grace: 0, deadline: "50ms" }) };
    const worker = await freshWorker({ KEY_OWNER, RULES: rules });
    for (let sent = 0; sent < 2; sent += 1) {
      await worker.fetch("/", { ip: IP });
    }
    await worker.fetch("/", { ip: "203.0.113.20" });
    expect(lines).toMatchObject([{ event: "degraded-start" }]);
    ahead = DEGRADED_RECOVERY;
    await worker.fetch("/", { ip: "203.0.113.21" });
    expect(lines.slice(1)).toMatchObject([{ event: "degraded-end", decisions: 1 }]);
  });

  it("reports all configuration problems in one line", async () => {
    const broken = {
      ...env,
      RULES: { bad: { match: { path: "/**" }, limit: -1, window: "0s" } },
    } as unknown as Env;
    const configuration = new ConfigLoader();
    for (let request = 0; request < 3; request += 1) {
      await configuration.for(broken);
    }
    expect(lines).toEqual([
      {
        event: "bad-config",
        at: common.at,
        docs,
        problems: [
          expect.stringContaining("limit: expected an integer"),
          expect.stringContaining('got "0s"'),
        ],
        leftOut: ["bad"],
      },
    ]);
  });

  it("reports weak secrets in one line, once per isolate", async () => {
    const weak = { ...env, KEY_SECRET: "x", ADMIN_TOKEN: "x" } as unknown as Env;
    const isolate = new ConfigLoader({ hasApi: true });
    for (let request = 0; request < 3; request += 1) {
      await isolate.for(weak);
    }
    const problems = [
      expect.stringMatching(/^KEY_SECRET has fewer than 16 characters/),
      expect.stringMatching(/^ADMIN_TOKEN has fewer than 16 characters/),
    ];
    expect(lines).toEqual([{ event: "weak-secret", at: common.at, docs, problems }]);
    // A middleware has no API, so it does not check the token.
    await new ConfigLoader().for(weak);
    expect(lines.slice(1)).toEqual([
      { event: "weak-secret", at: common.at, docs, problems: problems.slice(0, 1) },
    ]);
    const strong = { KEY_SECRET: "0123456789abcdef", ADMIN_TOKEN: "0123456789abcdef" };
    await new ConfigLoader({ hasApi: true }).for({ ...weak, ...strong });
    await new ConfigLoader().for({ ...weak, KEY_SECRET: "" });
    expect(lines).toHaveLength(2);
  });
});
