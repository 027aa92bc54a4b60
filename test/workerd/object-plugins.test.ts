/** Durable Objects that lack a plug-in, or whose plug-in fails. */
import { evictDurableObject, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import { createKeyOwner, type ObjectPlugin } from "../../coordinator/compose.ts";
import { defineObjectPlugin } from "../../coordinator/plugin.ts";
import type { KeyOwnerObject } from "../../platform/env.ts";
import { encodeReport } from "../../plugins/accuracy/logic/report.ts";
import { dashboardObjects } from "../../plugins/dashboard/object.ts";
import { decodeReceipt, parseReceipt } from "../../plugins/metrics/logic/report.ts";
import { metricsObjects } from "../../plugins/metrics/object.ts";
import { getCollectorName } from "../../plugins/usage/logic/collectors.ts";
import { toEpochHour } from "../../plugins/usage/logic/parts.ts";
import type { Region } from "../../shared/places/region.ts";
import { encodeAnnouncements } from "../../shared/protocol/announcements.ts";
import { decodeReply } from "../../shared/protocol/lease-codec.ts";
import { LEASE_SCHEMA } from "../../shared/protocol/schema.ts";
import { getAuditorName } from "../../shared/rules/ids/owner-name.ts";
import { durationMs, epochMs } from "../../shared/time.ts";
import { createLeaseRequest, encodeFrame, newOwner, type Owner, policy } from "./owners.ts";
import { buildReport } from "./reports.ts";

const CLIENT = "0123456789abcdef";

/** Runs a class with these plug-ins on the storage of an existing object, as a new deployment would. */
const runWith = <T>(
  plugins: readonly ObjectPlugin[],
  stub: Owner,
  run: (object: KeyOwnerObject, state: DurableObjectState) => T | Promise<T>,
): Promise<T> =>
  runInDurableObject(stub, (_, state) => run(new (createKeyOwner(plugins))(state, env), state));

/** Returns a function that lists the errors logged so far, each as its event and plug-in. */
function captureErrors(): () => string[] {
  const { mock } = vi.spyOn(console, "error");
  return () => mock.calls.map(([line]) => JSON.parse(line)).map(({ event, plugin }) => `${event} ${plugin}`);
}

const readStorage = ({ storage }: DurableObjectState): unknown => ({
  rows: [...storage.kv.list()],
  tables: storage.sql.exec("SELECT name FROM sqlite_master WHERE name LIKE 'usage%'").toArray(),
});

const buildObservations = (): Uint8Array =>
  encodeReport({
    source: "a",
    seq: 1,
    stepMs: durationMs(1_000),
    windows: [],
    rule: { ...policy, threshold: 4 },
  });

const buildUsage = (): string =>
  JSON.stringify([{ source: "a", seq: 1, hour: toEpochHour(epochMs(Date.now())), rows: [[CLIENT, 3, 0]] }]);

describe("an object without plug-ins", () => {
  it("acknowledges reports and observations, but not usage, and stores none of them", async () => {
    const listErrors = captureErrors();
    await runWith([], newOwner(), async (object, state) => {
      for (const seq of [1, 2]) {
        expect(decodeReceipt(object.report(buildReport(seq, 10)))).toMatchObject({
          value: { source: "isolate.1", seq },
        });
        expect(await object.observe(buildObservations())).toBe(true);
        expect(await object.usage("{}")).toBe("");
      }
      expect(decodeReceipt(object.report(new Uint8Array([1])))).toMatchObject({
        value: { error: "malformed" },
      });
      expect(readStorage(state)).toEqual({ rows: [], tables: [] });
    });
    expect(listErrors()).toEqual([
      "missing-plugin metrics",
      "missing-plugin accuracy",
      "missing-plugin usage",
    ]);
  });

  it("keeps an isolate's connection open when reports and usage arrive over it", async () => {
    await runWith([], newOwner(), async (object) => {
      const { 0: isolate, 1: hub } = new WebSocketPair();
      isolate.accept();
      hub.accept();
      const received = new Promise<string>((resolve) =>
        isolate.addEventListener("message", ({ data }) => resolve(String(data))),
      );
      object.webSocketMessage(hub, `{"rule":"api","parts":${buildUsage()}}`);
      object.webSocketMessage(hub, buildReport(1, 10).slice().buffer);
      expect(parseReceipt(await received)).toEqual({ source: "isolate.1", seq: 1 });
      expect(hub.readyState).toBe(WebSocket.OPEN);
      hub.close();
    });
  });

  it("names the missing import when it is queried", async () => {
    await runWith([], newOwner(), async (object) => {
      expect(() => object.metrics()).toThrow('{ metricsObjects } from "onecount/metrics"');
      expect(() => object.accuracy()).toThrow('{ accuracyObjects } from "onecount/accuracy"');
      expect(() => object.claims([], 1)).toThrow('{ apiObjects } from "onecount/api"');
      await expect(object.used(buildUsage())).rejects.toThrow('{ usageObjects } from "onecount/usage"');
      const live = await object.fetch(new Request("https://hub/live", { headers: { Upgrade: "websocket" } }));
      expect([live.status, await live.text()]).toEqual([501, expect.stringContaining("dashboardObjects")]);
    });
  });

  it.each(["hub", getAuditorName("empty"), getCollectorName("empty", "a")])(
    "erases a client in %s if no plug-in has stored anything",
    async (name) => {
      expect(await runWith([], env.KEY_OWNER.getByName(name), (object) => object.forget([CLIENT]))).toBe(0);
    },
  );

  const WRITES: [data: string, name: string, write: (stub: Owner) => Promise<unknown>][] = [
    ["an auditor", getAuditorName("with-data"), (stub) => stub.observe(buildObservations())],
    ["a collector", getCollectorName("with-data", "a"), (stub) => stub.used(buildUsage())],
  ];

  it.each(WRITES)("empties %s whose data has expired", async (_, name, write) => {
    const stub = env.KEY_OWNER.getByName(name);
    await write(stub);
    await evictDurableObject(stub);
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 1_000 * 86_400_000 });
    await runWith([], stub, async (object, state) => {
      await object.alarm();
      expect(readStorage(state)).toEqual({ rows: [], tables: [] });
    });
  });

  it("erases a client in an auditor and in a collector", async () => {
    const auditor = env.KEY_OWNER.getByName(getAuditorName("erased"));
    await auditor.observe(buildObservations());
    await runWith([], auditor, async (object, state) => {
      await object.forget([CLIENT], getAuditorName("erased"));
      expect(readStorage(state)).toEqual({ rows: [], tables: [] });
    });

    const collector = env.KEY_OWNER.getByName(getCollectorName("erased", "a"));
    await collector.used(buildUsage());
    await runWith([], collector, async (object, { storage }) => {
      const readJournal = (): string =>
        JSON.stringify(storage.sql.exec("SELECT parts FROM usage_journal").toArray());
      expect(readJournal()).toContain(CLIENT);
      await object.forget([CLIENT], getCollectorName("erased", "a"));
      expect(readJournal()).not.toContain(CLIENT);
    });
  });

  it("empties the storage of an owner whose accounts have expired", async () => {
    await runWith([], newOwner(), async (object, state) => {
      await object.ask(encodeFrame({ want: [1] }));
      expect([...state.storage.kv.list()]).toHaveLength(1);
      vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 1_000 * 86_400_000 });
      await object.alarm();
      expect([...state.storage.kv.list()]).toEqual([]);
    });
  });
});

describe("a hub without plug-ins", () => {
  /** Runs the hub of a region as if it had been woken without its name. No other test file uses these objects as hubs. */
  function runNameless(
    region: Region,
    run: (hub: KeyOwnerObject, state: DurableObjectState) => Promise<void>,
  ): Promise<void> {
    const { KEY_OWNER } = env;
    const stub = KEY_OWNER.get(KEY_OWNER.idFromString(KEY_OWNER.idFromName(region).toString()));
    return runInDurableObject(stub, async (_, state) => {
      expect(state.id.name).toBeUndefined();
      await run(new (createKeyOwner())(state, { ...env, REGION_HUB: KEY_OWNER as never }), state);
      await state.storage.deleteAll();
    });
  }

  it("recognizes its region by its id, and writes no row", () =>
    runNameless("afr", async (hub, { storage }) => {
      expect(hub.announce(encodeAnnouncements([]))).toBe(LEASE_SCHEMA);
      expect(hub.ruleChanges([])).toEqual([]);
      expect([...storage.kv.list()]).toEqual([]);
    }));

  it("stores its name with a rule change, so that its alarm does not take it for an empty owner", () =>
    runNameless("me", async (hub, { storage }) => {
      const until = epochMs(Date.now() + 60_000);
      const change = {
        ruleVersion: policy.version,
        rule: policy.name,
        by: "test",
        id: 1,
        until,
        keptUntil: until,
        limit: 5,
      };
      expect(hub.ruleChanges([change])).toEqual([change]);
      expect(storage.kv.get("name")).toBe("me");
    }));
});

const fail = (): never => {
  throw new Error("the plug-in is broken");
};

describe.each([
  ["when it is created", defineObjectPlugin({ name: "metrics", observeOwner: fail, extendHub: fail })],
  [
    "in its hooks",
    defineObjectPlugin({
      name: "metrics",
      observeOwner: () => ({ onAccountEvent: fail }),
      extendHub: () => ({ onAnnouncements: fail, onConnect: fail, onChange: fail, getWatchNotice: fail }),
    }),
  ],
])("a plug-in that throws %s", (_when, broken) => {
  it("does not fail a lease request", async () => {
    const listErrors = captureErrors();
    const request = { want: [1, 1, 1, 1, 1] };
    const reply = await runWith([broken], newOwner(), (object) => object.ask(encodeFrame(request)));
    expect(decodeReply(reply, [createLeaseRequest(request)])).toMatchObject({
      replies: [{ kind: "granted", credit: 5 }],
    });
    expect(listErrors()).toEqual(["plugin-failed metrics"]);
  });

  it("does not fail an announcement or an isolate's connection", async () => {
    const listErrors = captureErrors();
    await runWith([broken], newOwner(), async (object) => {
      expect(object.announce(encodeAnnouncements([]))).toBe(LEASE_SCHEMA);
      const { status, webSocket } = await object.fetch(
        new Request(`https://hub/watch?schema=${LEASE_SCHEMA}`, { headers: { Upgrade: "websocket" } }),
      );
      expect(status).toBe(101);
      webSocket?.accept();
      webSocket?.close();
    });
    expect(listErrors()).toEqual(["plugin-failed metrics"]);
  });
});

describe("createKeyOwner", () => {
  it("adds the plug-ins that a plug-in requires", async () => {
    await runWith([dashboardObjects], newOwner(), (object) => {
      object.report(buildReport(1, 10));
      expect([object.metrics().unlimited, object.claims([], 1)]).toEqual([10, []]);
    });
  });

  it("rejects anything but a list of Durable Object halves", () => {
    expect(() => createKeyOwner(metricsObjects as never)).toThrow("createKeyOwner: expected an array");
    for (const wrong of [{ name: "usage" }, undefined]) {
      expect(() => createKeyOwner([metricsObjects, wrong as never])).toThrow(
        "createKeyOwner: plugins[1]: expected the Durable Object half",
      );
    }
  });
});
