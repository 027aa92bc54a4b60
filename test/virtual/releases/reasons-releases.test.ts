/** Bans and overrides with reasons next to version 0.12.0. */
import { serialize } from "node:v8";
import { expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { DAY, deploy, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const source = PREVIOUS;
const rules = { web: { match: { path: "/" }, limit: 1_000, window: "1m" } } as const;

const REASON = "credential-stuffing";
/** Each entry rejects the client at the same position. The last client has none. */
const ENTRIES = [
  ["block", { rule: "web", key: "192.0.2.1" }],
  ["block", { rule: "web", key: "198.51.100.0/24" }],
  ["block", { rule: "*", key: "192.0.2.3" }],
  ["block", { rule: "*", key: "203.0.113.0/24" }],
  ["override", { rule: "web", key: "192.0.2.5", limit: 0 }],
] as const;
const CLIENTS = ["192.0.2.1", "198.51.100.2", "192.0.2.3", "203.0.113.4", "192.0.2.5", "192.0.2.6"];
const STATUSES = [429, 429, 429, 429, 429, 200];

it.skipIf(source === undefined).each([
  ["today's", undefined],
  ["0.12.0's", source],
])(
  "entries with reasons apply in both versions with %s objects, and outlast a rollback",
  async (_, objects) => {
    const site = await deploy({ rules, source, env: { ADMIN_TOKEN } });
    const { http, list } = createFrontEnds(() => site.startIsolate());
    const listReasons = async () =>
      [...(await list("blocks", "")), ...(await list("overrides", ""))].map(({ reason }) => reason);
    const connect = async () => {
      const isolate = site.startIsolate("NRT");
      await isolate.fetch("/", { ip: "192.0.2.200" });
      await site.advance(SECOND);
      return () => Promise.all(CLIENTS.map(async (ip) => (await isolate.fetch("/", { ip })).status));
    };

    await site.redeployObjects({ source: objects });
    const observeOld = await connect();
    await site.redeployWorkers({ source: undefined });
    for (const [route, entry] of ENTRIES) {
      await http(route, { ...entry, seconds: "forever", reason: REASON });
    }
    const observeNew = await connect();
    expect([await observeOld(), await observeNew()]).toEqual([STATUSES, STATUSES]);
    expect(await listReasons()).toEqual(ENTRIES.map(() => REASON));

    for (const version of [source, undefined]) {
      await site.redeploy({ source: version });
      expect(await (await connect())()).toEqual(STATUSES);
      // Meanwhile the alarms rewrite or delete rows.
      await site.advance(3 * DAY);
      expect(await (await connect())()).toEqual(STATUSES);
      expect(await listReasons()).toEqual(ENTRIES.map(() => REASON));
    }

    const frames = site.network.calls({ method: "frame-out" });
    expect(frames.filter(({ args }) => serialize(args).includes(REASON))).toEqual([]);
    expect(site.lines.filter(({ text }) => /unreadable|fault/.test(text))).toEqual([]);
  },
);
